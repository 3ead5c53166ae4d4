package members

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/pinset"
)

// RecordConfig contains the components that a Record uses.
type RecordConfig struct {
	Key   identity.Key
	State RecordState
	Node  RecordNode
	Peer  RecordSource
	Log   *slog.Logger
}

// RecordState is the part of the replicated state that a Record needs.
type RecordState interface {
	Authority() *identity.Authority
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
	// SigningPaused returns an error while this peer may lack some of its own changes.
	SigningPaused() error
	// ResumeSigning ends this pause if this peer has the given heads.
	ResumeSigning(ctx context.Context, heads []cid.Cid) error
}

// RecordNode is this peer's IPFS node, which the record names.
type RecordNode interface {
	Identity(ctx context.Context) (pinset.NodeID, error)
	Sign(ctx context.Context, message []byte) ([]byte, error)
}

// RecordSource knows the settings of this peer, and how far it has got with joining.
type RecordSource interface {
	WithSettings(have identity.Record) identity.Record // returns the record with the current settings
	Joining() bool                                     // reports whether this peer has used an invite, and is not a member yet
	Replaces() peer.ID                                 // returns the member whose place a joining peer takes, or ""
	Joined() error                                     // makes Joining return false
}

// Record writes this peer's member record. A founder writes its record before the network
// starts, so a Record is created before Members. It is safe for concurrent use.
type Record struct {
	cfg      RecordConfig
	founding *identity.Founding
	mu       sync.Mutex // locked while the member record is compared and written

	synced    context.Context // cancelled once this peer has the complete pinset
	setSynced context.CancelFunc

	comparing logs.Retry // logs the results of resumeSigning
}

// NewRecord returns a Record. It writes nothing yet.
func NewRecord(cfg RecordConfig) *Record {
	rc := &Record{cfg: cfg, founding: cfg.State.Authority().Founding()}
	rc.synced, rc.setSynced = context.WithCancel(context.Background())
	return rc
}

// CaughtUp returns a channel that is closed once this peer has the complete pinset.
func (rc *Record) CaughtUp() <-chan struct{} { return rc.synced.Done() }

// Change publishes a new version of this peer's member record. The given function
// must replace the record's slices, not change their elements.
func (rc *Record) Change(ctx context.Context, change func(*identity.Record) error) error {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	a := rc.cfg.State.Authority()
	old, ok := a.Member(rc.cfg.Key.ID())
	if !ok {
		return pinset.Errorf(pinset.KindConflict, "this computer is not a member of the cluster").WithHint("to see why: %s", pinset.DoHealth)
	}

	r := old
	if err := change(&r); err != nil || old.Same(r) {
		return err
	}

	r.Seq = a.NextSeq(r.Peer)
	return rc.write(ctx, r)
}

// write signs and commits a record. rc.mu must be held.
func (rc *Record) write(ctx context.Context, r identity.Record) error {
	value, err := r.Seal(rc.cfg.Key, rc.founding.ID())
	if err != nil {
		return pinset.Wrap(pinset.KindInvalid, err, "change this computer's record")
	}
	_, err = rc.cfg.State.Commit(ctx, pinset.Op{Key: identity.MemberKey(r.Peer), Value: value})
	return err
}

// wantedRecord returns this peer's member record with its current settings, and whether
// to write it now. A peer that has left or was evicted writes none until it joins with a
// new invite.
func (rc *Record) wantedRecord(ctx context.Context, joining bool) (identity.Record, bool) {
	a := rc.cfg.State.Authority()
	if a.Level() > identity.OwnLevel { // a peer that is too old can write nothing, but must still start and serve its data
		return identity.Record{}, false
	}

	id := rc.cfg.Key.ID()
	have, member := a.Member(id)
	if a.MayReturn(id) { // an absence ends nothing that the user has asked for
		have, _ = a.LastRecord(id)
	}
	r := rc.cfg.Peer.WithSettings(have)
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	if node, err := rc.cfg.Node.Identity(ctx); err == nil {
		r.IPFSPeer = node.Peer
		if cluster := rc.founding.ID(); !r.HasValidIPFSProof(cluster) {
			r.IPFSProof, err = rc.cfg.Node.Sign(ctx, identity.IPFSProofMessage(cluster, id))
			if err != nil {
				rc.cfg.Log.Debug("the IPFS node did not sign that it belongs to this computer. This only matters if several members use the same node", "err", err) // for example, because the login for Kubo's API does not allow key/sign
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
	if old := rc.cfg.Peer.Replaces(); joining && a.EverMember(old) && !a.EverMember(id) {
		r.Replaces = a.Original(old)
	}
	return r, joining || a.MayReturn(id) || rc.founding.Founder() == id && !a.EverMember(id)
}

// Sync writes this peer's member record if it has changed. A joining peer first
// waits for the whole history. peers is what the network knows about the others, or nil.
func (rc *Record) Sync(ctx context.Context, peers []pinset.PeerState) error {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	rc.resumeSigning(ctx, peers)
	if rc.cfg.State.SigningPaused() != nil { // signing is paused until the pinset is complete
		return nil
	}
	defer rc.setSynced() // deferred until the record is written; otherwise a new member's tracker evaluates all pins once more

	joining := rc.cfg.Peer.Joining()
	founds := rc.founding.Founder() == rc.cfg.Key.ID() && !rc.cfg.State.Authority().EverMember(rc.cfg.Key.ID())
	if r, write := rc.wantedRecord(ctx, joining); write {
		if err := rc.write(ctx, r); err != nil {
			return err
		}
		rc.cfg.Log.Debug("member record written", "seq", r.Seq)
	}
	if founds { // before anybody can join
		e := identity.LevelChange(identity.ConvergeLevel)
		if _, err := rc.cfg.State.Commit(ctx, pinset.Op{Key: e.Key, Value: e.Value}); err != nil {
			return err
		}
	}

	if !joining || !rc.cfg.State.Authority().IsMember(rc.cfg.Key.ID()) {
		return nil
	}
	return rc.cfg.Peer.Joined()
}

// How often to check the member record, in general and while the peer is joining.
const (
	recordEvery = 20 * time.Second
	joinEvery   = 200 * time.Millisecond
)

// resumeSigning lets this peer sign changes again if it now has all changes that a
// connected member has. Signing is paused at the start if the peer may have lost some of
// its own changes, for example because it was restored from a backup. A member that waits
// for the pinset itself proves nothing.
func (rc *Record) resumeSigning(ctx context.Context, peers []pinset.PeerState) {
	if rc.cfg.State.SigningPaused() == nil {
		return
	}
	for _, s := range peers {
		if s.LastSeen.IsZero() || s.LacksPinset || !rc.cfg.State.Authority().IsMember(s.ID) {
			continue
		}
		rc.comparing.Note(ctx, rc.cfg.Log, "compare the state with another member", rc.cfg.State.ResumeSigning(ctx, s.Heads))
	}
}

// Feed reports changes of the replicated state.
type Feed interface {
	Next(ctx context.Context) (pinset.Changes, error)
}

// Run calls Sync regularly, and when the members have changed, until ctx ends.
func (rc *Record) Run(ctx context.Context, feed Feed, peers func() []pinset.PeerState) error {
	note := logs.Retrying(rc.cfg.Log, "write the member record")
	for {
		err := rc.Sync(ctx, peers())
		note(ctx, err)

		every := recordEvery
		if err == nil && (rc.cfg.Peer.Joining() || rc.cfg.State.SigningPaused() != nil) {
			every = joinEvery
		}

		limited, cancel := context.WithTimeout(ctx, every)
		for {
			ch, err := feed.Next(limited)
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
