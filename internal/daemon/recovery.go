package daemon

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/privacy/sheet"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// RestoreFurtherKey is like RestoreKey, for a cluster called o.ClusterName that the computer is
// not in yet. If the computer has other clusters, which may be running, the key goes to a further
// peer, which joins the next new cluster. It returns the directory that has got the key. The error has KindConflict if
// another peer has this key, or if another restored key still awaits its invite.
func RestoreFurtherKey(o Options, s sheet.Sheet) (_ datadir.Dir, err error) {
	if len(o.Dir.LocalClusters()) == 0 {
		return o.Dir, o.Dir.RestoreKey(s)
	}

	if err := o.Dir.CheckKeyUnused(s.Member); err != nil {
		return "", err
	}
	if dir := o.Dir.RestoredPeer(); dir != "" {
		if there, err := identity.ReadKeyCopy(dir.KeyFile()); err == nil && there.ID() != s.Member.ID() {
			return "", pinset.Errorf(pinset.KindConflict, "the key that you restored before has not joined its cluster yet").
				WithHint("first run: %s. If that was the wrong key, remove %s", pinset.DoJoin.With().At(o.Dir.Home().Command()), dir)
		}
		return dir, dir.RestoreKey(s)
	}

	if o, err = o.further(o.ClusterName, datadir.AwaitsInvite); err == nil {
		err = o.Dir.ForgetIdentity()
	}
	if err == nil {
		err = o.Dir.RestoreKey(s)
	}
	if err != nil && o.Dir != "" {
		o.Dir.Discard()
	}
	return o.Dir, err
}

// joinKey returns the key with which the peer joins a cluster.
func (o Options) joinKey(cfg config.Config) (identity.Key, error) {
	if o.savedKey != nil {
		return o.savedKey.Member, nil
	}
	return o.loadKey(cfg)
}

// downloadKey returns the text of the sheet, and notes that the user has a copy.
func (l *stateLayer) downloadKey() ([]byte, error) {
	var text bytes.Buffer
	err := l.clusterDir.WriteKey(&text)
	return text.Bytes(), err
}

// checkSteward tells the steward how its role can survive this computer. A founder without
// other members has nobody to appoint, and nobody to rejoin with the key.
func (l *networkLayer) checkSteward() (found []health.Finding) {
	a := l.state.Authority()
	if a.Steward() != l.self || len(a.Members()) < 2 {
		return nil
	}

	if !l.opts.keyOutlivesDisk(l.settings.config(), l.key) {
		found = append(found, kindKeyNotSaved.Found(nil))
	}
	if len(a.AllAdmins()) == 1 && !slices.ContainsFunc(l.members.IDs(), l.rights.KeySeed.SharesSeed) {
		found = append(found, kindOnlyAdmin.Found(nil))
	}
	return found
}

// placeTaken is a file that exists once this peer has taken the place of the member that it replaces.
const placeTaken = "place-taken"

// recallSettings gives a new computer the name, place and tags of the one that has died. A peer
// that joins with a restored key finds them in its own last record. A peer with a new key finds
// them in the record of the member whose place it asks for, and also takes the mirrors into have.
func (l *stateLayer) recallSettings(have *identity.Record) error {
	a := l.state.Authority()
	if own, ok := a.LastRecord(l.self); ok && l.joining() {
		return l.fillSettings(own)
	}

	if old, ok := a.LastRecord(l.replaced()); ok {
		have.Mirrors = old.Mirrors
		return l.fillSettings(old)
	}

	// An admin can also give it the place later. Under another name, it gets only the data.
	old, ok := a.LastRecord(membership.Predecessor(a, l.self))
	if !ok || old.Name != have.Name || l.clusterDir.Has(placeTaken) {
		return nil
	}
	if len(have.Mirrors) == 0 {
		have.Mirrors = old.Mirrors
	}
	if err := l.fillSettings(old); err != nil {
		return err
	}
	return disk.WriteFile(l.clusterDir.Path(placeTaken), nil)
}

// fillSettings copies the settings that the user has not chosen from an earlier record.
func (b *base) fillSettings(old identity.Record) error {
	cfg := b.settings.config()
	changes := map[string]string{}
	if cfg.Name == config.Defaults().Name && cfg.Name != old.Name {
		changes["name"] = old.Name
	}
	if cfg.Region == "" && cfg.Household == "" && old.Domains() != nil {
		changes["region"] = old.Region
		changes["household"] = old.Household
	}
	if len(cfg.Tags) == 0 && len(old.Tags) > 0 {
		changes["tags"] = strings.Join(old.Tags, ",")
	}
	if len(changes) == 0 {
		return nil
	}
	return b.settings.choose(changes)
}

func (l *featureLayer) openReplacer(ctx context.Context) (*rights.Replacer, error) {
	return rights.NewReplacer(ctx, l.rights, rights.ReplacerConfig{
		Replaces:     l.replaced(),
		PreviewLeave: l.tracker.PreviewLeave,
		Links:        l.late.adoptLinks,
	})
}

// savedKey is a sheet with which a running peer joins.
type savedKey struct {
	sheet.Typed
	isAway bool // whether its file outlives this computer
}

// withSavedKey returns the options and the invite for a request that has a key.
func (o Options) withSavedKey(in api.Join) (_ Options, invite string, _ error) {
	typed, err := sheet.ReadMember(in.Key)
	if err != nil {
		return o, "", err
	}

	invite = cmp.Or(strings.TrimSpace(in.Invite), typed.Directions.String())
	if invite == "" {
		return o, "", pinset.Invalid("this key does not say where its cluster is").WithHint("ask a member for any invite")
	}
	o.savedKey = &savedKey{typed, in.KeyIsAway}
	return o, invite, o.Dir.CheckSavedKey(typed.Member, invite)
}

// checkDirections returns an error unless a key may join without an invite. failure is that of asking the members.
func checkDirections(directions identity.Invite, w *gossip.Welcome, failure error) error {
	refusal := func(why string) error {
		return pinset.Errorf(pinset.KindUnavailable, "your sheet alone cannot join cluster %q: %s", directions.Name, why).WithHint("ask a member for any invite, and join with that")
	}

	switch {
	case errors.Is(failure, identity.ErrEvicted):
		return refusal("its key was evicted")
	case errors.Is(failure, gossip.ErrUnreachable):
		return refusal("no member answers at the addresses that it has")
	case failure != nil:
		return refusal("the members do not know its key")
	case !directions.Stewards.BeginsWith(w.Stewards): // only a person can tell her whom to obey
		return refusal("the cluster has another steward now")
	}
	return nil
}
