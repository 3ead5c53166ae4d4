package daemon

import (
	"os"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
)

// ownRecord tells package members what this peer's member record should contain.
type ownRecord struct{ *stateLayer }

func (r ownRecord) WithSettings(have identity.Record) identity.Record {
	if err := r.recallSettings(&have); err != nil {
		r.log.Warn("cannot restore the name and place of the old computer; set them with `pinfold config set`", "err", err)
	}
	have.Version = r.opts.Version
	return memberRecord(r.settings.config(), r.key, r.readingKeys.Describe(have.WithShareKeys()), have.IPFSPeer)
}

func (r ownRecord) Joining() bool     { return r.joining() }
func (r ownRecord) Replaces() peer.ID { return r.replaced() }

func (r ownRecord) Joined() error {
	if r.clusterDir.Has(replacedMember) {
		if err := os.Rename(r.clusterDir.Path(replacedMember), r.clusterDir.Path(placeTaken)); err != nil {
			return err
		}
	}
	return os.Remove(r.clusterDir.Path("joining"))
}

func (l *stateLayer) replaced() peer.ID {
	text, _ := os.ReadFile(l.clusterDir.Path(replacedMember)) // if the file does not exist, this peer joins as a new member
	old, err := peer.Decode(string(text))
	if err != nil || !l.joining() {
		return ""
	}
	return old
}

func (l *stateLayer) joining() bool { return l.clusterDir.Has("joining") }

// joinRecord returns the signed member record that this peer shows to members that do not
// know it yet. It is nil if this peer was removed from the cluster, so that the peer does
// not join again by itself.
func (l *stateLayer) joinRecord() ([]byte, error) {
	a := l.state.Authority()
	id := l.self
	isDropped := !a.IsEntitled(id) && !a.IsEvicted(id) && !a.HasLeft(id) // a guest that has lost its entitlement needs a new invite anyway
	if a.EverMember(id) && !a.IsMember(id) && !isDropped && !l.joining() {
		return nil, nil
	}
	return newJoinRecord(l.settings.config(), l.key, l.founding.ID())
}
