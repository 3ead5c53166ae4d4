package daemon

import (
	"os"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
)

// ownRecord tells package members what this peer's member record should contain.
type ownRecord struct{ *Daemon }

func (r ownRecord) WithSettings(have identity.Record) identity.Record {
	if err := r.recallSettings(&have); err != nil {
		r.log.Warn("cannot restore the name and place of the old computer; set them with `pinfold config set`", "err", err)
	}
	have.Version = r.opts.Version
	return memberRecord(r.settings.config(), r.key, have, have.IPFSPeer)
}

func (r ownRecord) Joining() bool     { return r.joining() }
func (r ownRecord) Replaces() peer.ID { return r.replaced() }

func (r ownRecord) Joined() error {
	if r.dir.Has(replacedMember) {
		if err := os.Rename(r.dir.Path(replacedMember), r.dir.Path(placeTaken)); err != nil {
			return err
		}
	}
	return os.Remove(r.dir.Path("joining"))
}

func (d *Daemon) replaced() peer.ID {
	text, _ := os.ReadFile(d.dir.Path(replacedMember)) // if the file does not exist, this peer joins as a new member
	old, err := peer.Decode(string(text))
	if err != nil || !d.joining() {
		return ""
	}
	return old
}

func (d *Daemon) joining() bool { return d.dir.Has("joining") }

// joinRecord returns the signed member record that this peer shows to members that do not
// know it yet. It is nil if this peer was removed from the cluster, so that the peer does
// not join again by itself.
func (d *Daemon) joinRecord() ([]byte, error) {
	a := d.state.Authority()
	id := d.key.ID()
	isDropped := !a.IsEntitled(id) && !a.IsEvicted(id) && !a.HasLeft(id) // a guest that has lost its entitlement needs a new invite anyway
	if a.EverMember(id) && !a.IsMember(id) && !isDropped && !d.joining() {
		return nil, nil
	}
	return newJoinRecord(d.settings.config(), d.key, d.founding.ID())
}
