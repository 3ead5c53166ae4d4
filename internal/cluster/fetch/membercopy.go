package fetch

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// A copy asks the holders of the DAG for its missing blocks, each as fast as it answers. A holder can name
// another member in place of a block; see send.go. Such a member only ever delays a block, which then goes back
// to the holders. A block is a hole when all members with the root block have said that they lack it.

const (
	// The bytes that one request asks for follow the speed of the line, so that its answer takes about batchTime.
	batchTime  = time.Second
	firstBatch = 512 << 10
	maxBatch   = 64 << 20

	maxNames = 3 // that a block follows

	reviewInterval = 250 * time.Millisecond // between two looks for blocks that wait too long
	maxSearchPause = 10 * time.Second       // between two searches for further holders
)

// memberCopy is the part of a copy that asks members. copier.mu guards the fields below workers.
type memberCopy struct {
	*copier
	asksOthers bool      // false if the only source is this peer's own
	widening   sync.Map  // see takeSlot
	widened    time.Time // guarded by that slot
	workers    sync.WaitGroup

	sources []*source
	flights map[*flight]bool
	trails  map[cid.Cid]trail // of the blocks that their first request has not brought
}

// source is a member from which a copy gets blocks.
type source struct {
	id       peer.ID
	isHolder bool // whether it is asked for any block, and not only for those for which it was named
	failed   bool
	named    []dagwalk.Ref // the oldest first
	passed   []dagwalk.Ref // blocks that another holder has not sent
}

func (s *source) takesAny() bool { return s.isHolder && !s.failed }

// trail is what has happened to a block.
type trail struct {
	names    int // maxNames if it follows no more
	namedAt  time.Time
	lackedBy []peer.ID // holders
}

// flight is a running request.
type flight struct {
	to         *source
	blocks     []dagwalk.Ref // those that have not been answered
	isNamed    bool
	takesNames bool
	began      time.Time
	received   atomic.Uint64
	cancel     context.CancelFunc
	heir       *source      // set if the request was cancelled because this holder is faster
	heard      atomic.Int64 // how long after began the latest bytes came
	isSilent   bool         // set if the request was cancelled because a named member sent nothing
}

// askMembers fetches the missing blocks from members, until end is called.
func (c *copier) askMembers(ctx context.Context, from []peer.ID) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	m := &memberCopy{copier: c, flights: map[*flight]bool{}, trails: map[cid.Cid]trail{}}
	m.asksOthers = slices.ContainsFunc(from, func(id peer.ID) bool { return id != c.ft.self })
	m.addHolders(ctx, from)
	if m.asksOthers {
		m.workers.Go(func() { m.findHolders(ctx) })
		m.workers.Go(func() { wait.Every(ctx, reviewInterval, func() { m.update(m.review) }) })
	}

	expectsNoMore := c.ft.blocks.arrivals.expect()
	return func() {
		cancel()
		m.update(func() {})
		m.workers.Wait()
		expectsNoMore()
	}
}

// sourceOf returns the source for a member, and starts its workers if it is new. c.mu must be held.
func (m *memberCopy) sourceOf(ctx context.Context, id peer.ID) *source {
	if i := slices.IndexFunc(m.sources, func(s *source) bool { return s.id == id }); i >= 0 {
		return m.sources[i]
	}
	s := &source{id: id}
	m.sources = append(m.sources, s)
	for range copyRequests {
		m.workers.Go(func() { m.fetchFrom(ctx, s) })
	}
	return s
}

func (m *memberCopy) addHolders(ctx context.Context, ids []peer.ID) {
	m.update(func() {
		for _, id := range ids {
			s := m.sourceOf(ctx, id)
			s.isHolder = true
			s.failed = false
		}
	})
}

// others returns the members that may have the DAG, and are not asked for it now.
func (m *memberCopy) others(ctx context.Context) []peer.ID {
	ids := m.ft.sources(ctx, m.root, m.ft.otherHolders(ctx, m.root))
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(ids, func(id peer.ID) bool {
		return slices.ContainsFunc(m.sources, func(s *source) bool { return s.id == id && s.takesAny() })
	})
}

// findHolders adds the members that connect, or finish their own copy, while this one runs.
func (m *memberCopy) findHolders(ctx context.Context) {
	pause := wait.Backoff{First: time.Second / 2, Max: maxSearchPause}
	for wait.Sleep(ctx, pause.Next()) == nil {
		m.addHolders(ctx, m.ft.whoHasWhole(ctx, m.root, m.others(ctx)))
	}
}

// widen makes holders of all members that have the root block, unless it has just done so.
func (m *memberCopy) widen(ctx context.Context) {
	defer m.keepActive()()
	release, err := takeSlot(ctx, &m.widening, "", 1)
	if err != nil {
		return
	}
	defer release()

	if m.asksOthers && time.Since(m.widened) > maxSearchPause {
		m.addHolders(ctx, m.ft.which(ctx, m.others(ctx), hasTimeout, m.ft.asks(HasRequest, m.root)))
		m.widened = time.Now()
	}
}

// fetchFrom asks a member for missing blocks, until the copy ends.
func (m *memberCopy) fetchFrom(ctx context.Context, s *source) {
	hasWork := func() bool { return len(s.named)+len(s.passed) > 0 || s.takesAny() && len(m.missing) > 0 }
	for {
		m.mu.Lock()
		more := m.await(ctx, hasWork)
		m.mu.Unlock()
		if !more {
			return
		}

		mayShare := m.opts.Shares && s.id != m.ft.self && !m.ft.blocks.lines.isNearby(ctx, s.id)
		release, ok := m.awaitTurn(ctx, s.id)
		if !ok {
			return
		}
		unsent := m.request(ctx, s, mayShare)
		release()

		if len(unsent) > 0 {
			m.widen(ctx)
			m.giveUp(ctx, unsent)
		}
	}
}

// giveUp makes holes of those blocks that no holder is left to be asked for.
func (m *memberCopy) giveUp(ctx context.Context, blocks []dagwalk.Ref) {
	var holes []dagwalk.Ref
	m.update(func() {
		holes = m.giveBack(blocks)
		for _, l := range holes {
			delete(m.trails, l.CID)
			m.incomplete = true
		}
	})
	for _, l := range holes {
		m.finished(ctx, l, nil)
	}
}

// giveBack queues blocks for the holders, each of which is asked for a block until it says that it lacks it.
// It returns the blocks for which none is left. c.mu must be held.
func (m *memberCopy) giveBack(blocks []dagwalk.Ref) (unsent []dagwalk.Ref) {
	for _, l := range blocks {
		next := slices.IndexFunc(m.sources, func(s *source) bool { return s.takesAny() && !m.lacks(s, l) })
		switch {
		case len(m.trails[l.CID].lackedBy) == 0:
			m.missing = append(m.missing, l)
		case next >= 0:
			m.sources[next].passed = append(m.sources[next].passed, l)
		default:
			unsent = append(unsent, l)
		}
	}
	return unsent
}

func sizeOf(l dagwalk.Ref) uint64 {
	if l.Size == 0 || l.Size > pinset.MaxBlock {
		return usualBlock
	}
	return l.Size
}

// takeOff takes the blocks for a request to a member. They all take names, or none does.
func (m *memberCopy) takeOff(s *source, mayShare bool, cancel context.CancelFunc) *flight {
	budget := uint64(firstBatch)
	if rate := m.ft.blocks.lines.of(s.id).rate; rate > 0 {
		budget = min(max(uint64(rate*batchTime.Seconds()), usualBlock), maxBatch)
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	f := &flight{to: s, isNamed: len(s.named) > 0, began: time.Now(), cancel: cancel}
	m.flights[f] = true

	var bytes uint64
	var cids int
	take := func(l dagwalk.Ref) bool {
		takesNames := mayShare && m.trails[l.CID].names < maxNames
		if len(f.blocks) > 0 && (takesNames != f.takesNames || bytes >= budget || cids+sizeInRequest(l.CID) > maxCIDs) {
			return false
		}
		f.takesNames = takesNames
		f.blocks = append(f.blocks, l)
		bytes += sizeOf(l)
		cids += sizeInRequest(l.CID)
		return true
	}

	switch {
	case f.isNamed: // the member gets the blocks in this order
		s.named = slices.DeleteFunc(s.named, take)
	case len(s.passed) > 0:
		s.passed = takeLatest(s.passed, take)
	case s.takesAny():
		m.missing = takeLatest(m.missing, take)
	}
	return f
}

func takeLatest(list []dagwalk.Ref, take func(dagwalk.Ref) bool) (rest []dagwalk.Ref) {
	for len(list) > 0 && take(list[len(list)-1]) {
		list = list[:len(list)-1]
	}
	return list
}

// request asks a member for some blocks, and stores them. It returns those for which no holder is left.
func (m *memberCopy) request(ctx context.Context, s *source, mayShare bool) (unsent []dagwalk.Ref) {
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	f := m.takeOff(s, mayShare, cancel)
	if f.isNamed { // the member may wait for the blocks itself
		defer m.keepActive()()
	}

	var lacking []dagwalk.Ref
	var err error
	if len(f.blocks) > 0 {
		lacking, err = m.receive(ctx, asking, f)
		m.ft.blocks.lines.noteAnswer(s.id, f.received.Load(), time.Since(f.began))
	}
	if err != nil {
		m.ft.log.Debug("cannot copy data from a member", "cid", m.root, "peer", s.id, "err", err)
	}

	m.update(func() { unsent = m.land(f, lacking, err) })
	return unsent
}

// receive reads the answer to a request, and returns the blocks that the member lacks. The end of
// asking stops only the request, and never the storing of a block.
func (m *memberCopy) receive(ctx, asking context.Context, f *flight) (lacking []dagwalk.Ref, err error) {
	read, end := m.open(asking, f)
	defer end()
	for _, l := range f.blocks {
		data, found, named, err := read(l.CID)
		if err == nil && found && !m.ft.blocks.isRight(l.CID, data) {
			err = pinset.ErrDamaged
		}
		if err != nil {
			return lacking, err
		}

		m.mu.Lock()
		f.blocks = f.blocks[1:]
		if found {
			delete(m.trails, l.CID)
		}
		m.mu.Unlock()

		switch {
		case named != "":
			m.update(func() { m.follow(ctx, l, named) })
		case !found:
			lacking = append(lacking, l)
		default:
			if f.takesNames {
				m.ft.blocks.arrivals.add(l.CID, data)
			}
			if err := m.store(ctx, l, data); err != nil {
				m.stop(err)
				return nil, err
			}
		}
	}
	return lacking, nil
}

// open sends a request, and returns a function that reads the answer for each of its blocks in turn.
func (m *memberCopy) open(ctx context.Context, f *flight) (read func(cid.Cid) (data []byte, found bool, named peer.ID, err error), end func()) {
	b := m.ft.blocks
	if f.to.id == m.ft.self {
		return func(k cid.Cid) ([]byte, bool, peer.ID, error) {
			if data, ok := m.rebuilt[k]; ok {
				return data, true, "", nil
			}
			data, err := b.stored(ctx, cid.Undef, k)
			if err != nil {
				return nil, false, "", ctx.Err()
			}
			f.received.Add(uint64(len(data)))
			return data, true, "", nil
		}, func() {}
	}

	args := blocksArgs{Root: m.root, IsNamed: f.isNamed}
	for _, l := range f.blocks {
		args.CIDs = append(args.CIDs, l.CID)
	}
	if f.takesNames {
		args.Reach = b.lines.reach(f.to.id)
	}
	answer, end := b.ask(ctx, f.to.id, args, func(bytes int) {
		f.received.Add(uint64(bytes))
		f.heard.Store(int64(time.Since(f.began)))
		m.active()
	})

	return func(cid.Cid) ([]byte, bool, peer.ID, error) {
		named, err := readName(answer)
		if named != "" && (named == f.to.id || !slices.Contains(args.Reach, named)) {
			err = errWrongName
		}
		if named != "" || err != nil {
			return nil, false, named, err
		}
		data, found, err := readBlock(answer)
		return data, found, "", err
	}, end
}

var errWrongName = errors.New("the member has named somebody whom it may not name")

// follow queues a block for the member that its sender has named. c.mu must be held.
func (m *memberCopy) follow(ctx context.Context, l dagwalk.Ref, named peer.ID) {
	t := m.trails[l.CID]
	t.names++
	t.namedAt = time.Now()
	m.trails[l.CID] = t

	s := m.sourceOf(ctx, named)
	s.named = append(s.named, l)
}

// land ends a request, and queues what it has not brought. c.mu must be held.
func (m *memberCopy) land(f *flight, lacking []dagwalk.Ref, err error) (unsent []dagwalk.Ref) {
	s := f.to
	delete(m.flights, f)

	// A block follows no further name after one has failed.
	failed := lacking
	if f.isNamed {
		failed = slices.Concat(lacking, f.blocks)
	}
	for _, l := range failed {
		t := m.trails[l.CID]
		if f.isNamed {
			t.names = maxNames
		} else {
			t.lackedBy = append(t.lackedBy, s.id)
		}
		m.trails[l.CID] = t
	}
	if f.isNamed && len(failed) > 0 {
		m.ft.blocks.lines.noteLate(s.id)
	}

	back := lacking
	switch {
	case f.heir != nil && f.heir.takesAny():
		f.heir.passed = append(f.heir.passed, f.blocks...)
	case err != nil && f.heir == nil && !f.isSilent:
		back = slices.Concat(back, f.blocks, s.named, s.passed)
		s.named = nil
		s.passed = nil
		s.failed = true
	default:
		back = append(back, f.blocks...)
	}

	if !slices.ContainsFunc(m.sources, (*source).takesAny) {
		m.stop(errNoSource)
		return nil
	}
	return m.giveBack(back)
}

// review takes blocks away from members that keep them waiting. c.mu must be held.
func (m *memberCopy) review() {
	for _, s := range m.sources {
		isInTime := func(l dagwalk.Ref) bool { return time.Since(m.trails[l.CID].namedAt) < arrivalTime }
		late := slices.IndexFunc(s.named, isInTime)
		if late < 0 {
			late = len(s.named)
		}
		if late > 0 { // the member was not asked for these, so another name can follow
			m.ft.blocks.lines.noteLate(s.id)
			m.missing = append(m.missing, s.named[:late]...)
			s.named = s.named[late:]
		}
	}

	// A named member that runs says after arrivalTime that it lacks a block.
	flights := slices.Collect(maps.Keys(m.flights))
	for _, f := range flights {
		if silence := time.Since(f.began) - time.Duration(f.heard.Load()); f.isNamed && silence > arrivalTime+batchTime {
			f.isSilent = true
			f.cancel()
		}
	}

	// The last blocks do not wait for the slowest member.
	for _, s := range m.sources {
		isBusy := slices.ContainsFunc(flights, func(f *flight) bool { return f.to == s || f.heir == s })
		if isBusy || !s.takesAny() || s.id == m.ft.self || len(m.missing)+len(s.named)+len(s.passed) > 0 {
			continue
		}
		if m.takeOver(s) {
			continue
		}
		if i := slices.IndexFunc(flights, func(f *flight) bool { return m.isSlower(f, s) }); i >= 0 {
			flights[i].heir = s
			flights[i].cancel()
		}
	}
}

// takeOver gives an idle holder half of the next blocks that wait for each other one, and reports whether it got any.
func (m *memberCopy) takeOver(idle *source) bool {
	const most = 1024 // the lists can be long, and an idle holder may lack all of them
	var taken []dagwalk.Ref
	for _, s := range m.sources {
		from := len(s.passed) - min(most, (len(s.passed)+1)/2)
		kept := slices.DeleteFunc(s.passed[from:], func(l dagwalk.Ref) bool {
			if !m.lacks(idle, l) {
				taken = append(taken, l)
			}
			return !m.lacks(idle, l)
		})
		s.passed = s.passed[:from+len(kept)]
	}
	idle.passed = taken
	return len(taken) > 0
}

func (m *memberCopy) lacks(s *source, l dagwalk.Ref) bool {
	return slices.Contains(m.trails[l.CID].lackedBy, s.id)
}

// isSlower reports whether an idle holder would bring the rest of a request much sooner.
func (m *memberCopy) isSlower(f *flight, idle *source) bool {
	rate := cmp.Or(m.ft.blocks.lines.of(idle.id).rate, usualBlock)
	var left float64
	for _, l := range f.blocks {
		if m.lacks(idle, l) {
			return false
		}
		left += float64(sizeOf(l))
	}

	// A request has had its chance when the other holder could have answered it twice. That keeps two slow
	// ones from taking a block from each other for ever.
	patience := 2 * batchTime
	if f.isNamed {
		patience += arrivalTime
	}
	age := time.Since(f.began)
	hasHadTime := age > patience && age.Seconds() > 2*left/rate
	return f.heir == nil && left > 0 && hasHadTime && float64(f.received.Load())/age.Seconds() < rate/2
}
