package daemon

import (
	"context"
	"os"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// wantedRecord returns this peer's member record with its current settings, and whether
// to write it now. A peer that has left or was evicted writes none until it joins with a
// new invite.
func (d *Daemon) wantedRecord(ctx context.Context, joining bool) (identity.Record, bool) {
	a := d.state.Authority()
	id := d.key.ID()
	have, member := a.Member(id)
	r := memberRecord(d.settings.config(), d.key, d.secret, d.founding.ID(), have, have.IPFSPeer)
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if node, err := d.node.Identity(ctx); err == nil {
		r.IPFSPeer = node.Peer
		if cluster := d.founding.ID(); !r.HasValidIPFSProof(cluster) {
			r.IPFSProof, err = d.node.Sign(ctx, identity.IPFSProofMessage(cluster, id))
			if err != nil {
				d.log.Debug("the IPFS node did not sign that it belongs to this peer. This only matters if several members use the same node", "err", err) // for example, because the login for Kubo's API does not allow key/sign
			}
			if !r.HasValidIPFSProof(cluster) {
				r.IPFSProof = nil
			}
		}
	}
	r.Seq = a.NextSeq(id)
	if member {
		return r, !have.Same(r)
	}
	r.Incarnation = a.NextIncarnation(id)
	if old := d.replaced(); joining && old != "" {
		r.Replaces = old
	}
	return r, joining || a.MayReturn(id) || d.founding.Founder() == id && !a.EverMember(id)
}

func (d *Daemon) replaced() peer.ID {
	text, _ := os.ReadFile(d.dir.path(replacedMember)) // if the file does not exist, this peer joins as a new member
	old, err := peer.Decode(string(text))
	if err != nil {
		return ""
	}
	if m, ok := d.state.Authority().Member(old); ok && m.Replaces != "" {
		return m.Replaces // in a chain of replacements, return the first member
	}
	return old
}

func (d *Daemon) joining() bool { return exists(d.dir.path("joining")) }

// syncRecord writes this peer's member record if it has changed. A joining peer first
// waits for the whole history.
func (d *Daemon) syncRecord(ctx context.Context) error {
	d.recordLock.Lock()
	defer d.recordLock.Unlock()
	d.resumeSigning(ctx)
	joining, paused := d.joining(), d.state.SigningPaused() != nil
	if !paused { // signing is paused until the pinset is complete
		defer d.setSynced() // deferred until the record is written; otherwise a new member's tracker evaluates all pins once more
	} else if joining {
		return nil
	}
	if r, write := d.wantedRecord(ctx, joining); write {
		value, err := r.Seal(d.key, d.founding.ID())
		if err != nil {
			return err
		}
		if _, err := d.state.Commit(ctx, pinset.Op{Key: identity.MemberKey(r.Peer), Value: value}); err != nil {
			return err
		}
		d.log.Info("member record written", "seq", r.Seq)
	}
	if !joining || !d.state.Authority().IsMember(d.key.ID()) {
		return nil
	}
	return os.Remove(d.dir.path("joining"))
}

// joinRecord returns the signed member record that this peer shows to members that do not
// know it yet. It is nil if this peer was removed from the cluster, so that the peer does
// not join again by itself.
func (d *Daemon) joinRecord() ([]byte, error) {
	a := d.state.Authority()
	if id := d.key.ID(); a.EverMember(id) && !a.IsMember(id) && !d.joining() {
		return nil, nil
	}
	return newJoinRecord(d.settings.config(), d.key, d.secret, d.founding.ID())
}

// How often to check the member record, in general and while the peer is joining.
const (
	recordEvery = 20 * time.Second
	joinEvery   = 200 * time.Millisecond
)

func (d *Daemon) keepRecord(ctx context.Context) error {
	feed := d.state.Subscribe()
	defer feed.Close()
	for {
		every := recordEvery
		if err := d.syncRecord(ctx); err != nil && ctx.Err() == nil {
			d.log.Warn("cannot write the member record, will try again", "err", err)
		} else if d.joining() || d.state.SigningPaused() != nil {
			every = joinEvery
		}
		wait, cancel := context.WithTimeout(ctx, every)
		for {
			ch, err := feed.Next(wait)
			if err != nil || ch.Authority || ch.Rescan {
				break
			}
		}
		cancel()
		if ctx.Err() != nil {
			return nil
		}
	}
}
