package rights

import (
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// KeySeed knows which members derive their keys from the same seed as this peer.
type KeySeed struct {
	thisPeer
	secret *identity.Secret // nil if the settings have no key seed
}

// SharesSeed reports whether the key of another current or former member follows from this peer's key
// seed. Each of the two can then act as the other.
func (ks *KeySeed) SharesSeed(id peer.ID) bool {
	return id != ks.self && ks.isFromSeed(id)
}

func (ks *KeySeed) isFromSeed(id peer.ID) bool {
	r, isKnown := ks.state.Authority().LastRecord(id)
	return isKnown && ks.secret != nil && ks.secret.HostKey(r.Name).ID() == id
}

// withSeedAdvice adds to a finding that the key seed may be mistyped, if this peer derives its key
// from one and has the name of old. With the right seed, it would have that member's key, too.
func (ks *KeySeed) withSeedAdvice(f health.Finding, old peer.ID) health.Finding {
	a := ks.state.Authority()
	before, _ := a.LastRecord(old)
	own, _ := a.Member(ks.self)
	if before.Name != own.Name || !ks.isFromSeed(ks.self) {
		return f
	}

	f.Todo = pinset.Advise("the key seed of this host may be mistyped: with the right one, it would be the old member. "+
		"If so, wait until all items are safe, and start it with the right seed and an empty data directory.\nOtherwise, %s", f.Todo)
	return f
}

// seedCosts says what an eviction cannot take away from hosts that have this peer's key seed.
func (ks *KeySeed) seedCosts(leaving []Leaver) (costs []string) {
	if ks.secret == nil {
		return nil
	}

	recipe := pinset.Document("guide/shared-secret.md#the-secret-has-leaked")
	for _, l := range leaving {
		cause := "if " + l.Name + " has ever had the key seed of this computer, it"
		if ks.SharesSeed(l.ID) {
			cause = l.Name + " has the key seed of this computer, so it"
		}
		costs = append(costs, cause+" can still act as every host with that seed, and has their roles. To lock it out, see "+recipe)
	}
	return costs
}
