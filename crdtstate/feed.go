package crdtstate

import (
	"context"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/epoch"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Announcement is a new delta of this peer, which is already on disk.
type Announcement struct {
	Head  cid.Cid
	Block []byte
}

const maxAnnounced = 64

// Announcements returns a channel that delivers this peer's new deltas. If it is full,
// the oldest deltas are dropped. Other peers then request them as ancestors of newer
// deltas.
func (s *State) Announcements() <-chan Announcement { return s.announced }

func (s *State) announce(a Announcement) {
	for {
		select {
		case s.announced <- a:
			return
		default:
		}
		select {
		case <-s.announced:
		default:
		}
	}
}

// maxChanges is the number of changed CIDs above which a feed tells its reader to read
// all pins, unless it comes from SubscribeUpTo.
const maxChanges = 32768

// Feed reports changes after they are merged.
type Feed struct {
	feeds *feeds
	wake  chan struct{}

	ignoresPins bool          // see SubscribeRecords
	limit       int           // see SubscribeUpTo
	pause       time.Duration // see SubscribeBatches
	resume      time.Time     // end of the current pause; only Next uses it

	// feeds.mu guards the following fields.
	cids      map[cid.Cid]bool // changed CIDs; the value is true if only the size has changed (see changedCID)
	rescan    bool
	authority bool
	records   bool
	advanced  bool // a delta was merged, even if it has changed nothing
	closed    bool
}

// feeds contains all open feeds, and the latest merged delta of each author. One lock
// guards both, so that Feed.Next returns a delta's changes together with its number.
type feeds struct {
	mu     sync.Mutex
	open   map[*Feed]struct{}
	vector pinset.Vector
	late   uint64 // number of deltas that arrived after one with the same or a higher sequence number
}

// Subscribe opens a feed of all changes that are merged after this call.
func (s *State) Subscribe() *Feed { return s.feeds.subscribe(&Feed{}) }

// SubscribeUpTo is like Subscribe, for a reader that must know which pins have changed, even if they are many.
func (s *State) SubscribeUpTo(cids int) *Feed { return s.feeds.subscribe(&Feed{limit: cids}) }

// SubscribeRecords is like Subscribe, but the feed leaves out changes of pins and sizes.
func (s *State) SubscribeRecords() *Feed { return s.feeds.subscribe(&Feed{ignoresPins: true}) }

// SubscribeBatches is like Subscribe, but after each result the feed collects changes for the
// given time. It is for a single reader for which nobody waits.
func (s *State) SubscribeBatches(pause time.Duration) *Feed {
	return s.feeds.subscribe(&Feed{pause: pause})
}

func (fs *feeds) subscribe(f *Feed) *Feed {
	f.feeds = fs
	f.cids = map[cid.Cid]bool{}
	f.wake = make(chan struct{}, 1)
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.open[f] = struct{}{}
	return f
}

// Close closes the feed. A call of Next that is still waiting returns an error.
func (f *Feed) Close() {
	f.feeds.mu.Lock()
	defer f.feeds.mu.Unlock()
	delete(f.feeds.open, f)
	f.closed = true
	wait.Signal(f.wake)
}

// Next waits for changes, and returns all changes since the last call. The field Vector
// of the result maps each author to the sequence number of its latest merged delta.
func (f *Feed) Next(ctx context.Context) (pinset.Changes, error) {
	if f.pause == 0 {
		return f.next(ctx)
	}
	_ = wait.Sleep(ctx, time.Until(f.resume)) // a reader that stops still gets the last changes
	c, err := f.next(ctx)
	f.resume = time.Now().Add(f.pause)
	return c, err
}

// Pending is like Next, but never waits. The result is zero if nothing has changed.
func (f *Feed) Pending() pinset.Changes {
	c, _, _ := f.take()
	return c
}

func (f *Feed) next(ctx context.Context) (pinset.Changes, error) {
	for {
		c, changed, closed := f.take()
		if changed {
			return c, nil
		}
		if closed {
			return pinset.Changes{}, errClosed
		}
		select {
		case <-f.wake:
		case <-ctx.Done():
			return pinset.Changes{}, ctx.Err()
		}
	}
}

func (f *Feed) take() (c pinset.Changes, changed, closed bool) {
	f.feeds.mu.Lock()
	defer f.feeds.mu.Unlock()
	flagged := f.rescan || f.authority || f.records || f.advanced
	if !flagged && len(f.cids) == 0 {
		return c, false, f.closed
	}

	c = pinset.Changes{Vector: maps.Clone(f.feeds.vector), Rescan: f.rescan, Authority: f.authority, Records: f.records}
	for k, sized := range f.cids {
		if sized {
			c.Sized = append(c.Sized, k)
		} else {
			c.CIDs = append(c.CIDs, k)
		}
	}

	f.cids = map[cid.Cid]bool{} // a cleared map keeps its size, so one large batch would slow down all later ones
	f.rescan = false
	f.authority = false
	f.records = false
	f.advanced = false
	return c, true, f.closed
}

type changedCID struct {
	cid   cid.Cid
	sized bool // true if only the size has changed, and it has always been below pinset.LargeDAG
}

func changedCIDs(e *epoch.Epoch, r epoch.Result) []changedCID {
	out := make([]changedCID, 0, len(r.Changed))
	for _, c := range r.Changed {
		if id := blocklog.KeyCID(c.Key); id.Defined() {
			sized := strings.HasPrefix(c.Key, identity.SizePrefix) && isAlwaysSmall(e, id)
			out = append(out, changedCID{id, sized})
		} else if alias := pinset.AliasOfResolution(c.Key); alias.Defined() {
			out = append(out, changedCID{cid: alias})
		}
	}
	return out
}

func changesRecords(r epoch.Result) bool {
	for _, c := range r.Changed {
		if strings.HasPrefix(c.Key, pinset.RecordPrefix) && !pinset.AliasOfResolution(c.Key).Defined() {
			return true
		}
	}
	return false
}

func (fs *feeds) notify(authors []blocklog.Author, changed []changedCID, authority, records bool) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	before := fs.vector
	fs.vector = make(pinset.Vector, len(authors))
	late := uint64(0)
	for _, a := range authors {
		fs.vector[a.ID] = pinset.DeltaSet{Seq: a.Seq, Sum: a.Sum}
		late += a.Late.Count
	}

	// Report a late delta (see blocklog.Late) like a change of rights, which wakes every reader even
	// if the delta has changed nothing. This peer's status report needs the new vector, because other
	// peers cannot use one that lacks a late delta.
	authority, fs.late = authority || late > fs.late, late
	advanced := !maps.Equal(before, fs.vector) // a status report is current only if it has the whole vector
	for f := range fs.open {
		f.advanced = f.advanced || advanced && !f.ignoresPins
		f.add(changed, authority, records)
	}
}

// add records changes that the next call of Feed.Next returns. feeds.mu must be held.
func (f *Feed) add(changed []changedCID, authority, records bool) {
	if f.ignoresPins {
		changed = nil
	}
	f.authority = f.authority || authority
	f.records = f.records || records
	for _, c := range changed {
		if sized, found := f.cids[c.cid]; !f.rescan && (!found || sized) {
			f.cids[c.cid] = c.sized
		}
	}

	if len(f.cids) > max(f.limit, maxChanges) {
		f.rescan = true
		f.cids = map[cid.Cid]bool{}
	}
	if authority || records || f.advanced || len(changed) > 0 {
		wait.Signal(f.wake)
	}
}

func (fs *feeds) rescan() {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for f := range fs.open {
		f.rescan = true
		f.authority = true
		f.records = true
		clear(f.cids)
		wait.Signal(f.wake)
	}
}

func (fs *feeds) close() {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for f := range fs.open {
		f.closed = true
		wait.Signal(f.wake)
	}
	clear(fs.open)
}

// Authority returns the current members and their permissions.
func (s *State) Authority() *identity.Authority { return s.view.Load().authority }

// Summary returns the heads, a digest of the state, and the number of pins and deltas.
func (s *State) Summary() pinset.StateSummary { return s.view.Load().StateSummary }

// Vector returns which deltas of each author are merged.
func (s *State) Vector() pinset.Vector {
	s.feeds.mu.Lock()
	defer s.feeds.mu.Unlock()
	return maps.Clone(s.feeds.vector)
}

// KnownUpTo returns a sequence number up to which a peer with the vector v has every delta
// of an author that this peer has. This holds even if the author has used numbers twice.
// The result is 0 if this peer cannot tell, for example because v contains deltas that
// have not arrived here. To check a delta, call Origin first.
func (s *State) KnownUpTo(v pinset.Vector, author peer.ID) (seq uint64) {
	err := s.read(func(e *epoch.Epoch) (err error) {
		seq, err = e.KnownUpTo(author, v[author])
		return err
	})
	if err != nil {
		s.log.Debug("cannot tell which changes a status report covers, so it covers none", "err", err)
	}
	return seq
}
