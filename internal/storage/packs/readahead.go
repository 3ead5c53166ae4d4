package packs

import (
	"slices"
	"sync"
	"time"
)

// A seek takes as long as reading a megabyte. So a slow read starts a stream, which reads the pack in order into the
// cache of the system. Later reads wait until it is well past their block, so that those of several files at
// once cause no seeks. The heads that it passes also spare them the seeks into the index.

const (
	missTime      = 2 * time.Millisecond // a read that takes longer has probably missed the cache of a spinning disk
	cachedByte    = time.Nanosecond      // no spinning disk delivers a byte so fast
	minStep       = 1 << 20              // bytes that a stream reads at once
	maxStep       = 4 << 20
	maxStepBlocks = 1 << 10
	maxLead       = 32 << 20
	maxLeadBlocks = 1 << 12
	maxNeighbours = 1 << 15
	maxStreams    = 16
)

// stream is a part of a pack that somebody reads in order.
type stream struct {
	pack     uint64
	from, to int64 // what it has read; both are the start of a section
	goal     int64

	bytes, blocks int64         // what the readers have taken
	stepped       chan struct{} // closed after the next step; nil unless the stream is reading
	hasEnded      bool
}

// lead returns how many bytes the stream stays ahead of its readers. That is little until they have shown that they go on.
func (st *stream) lead() int64 {
	return min(2*st.bytes, maxLead, st.bytes/max(st.blocks, 1)*maxLeadBlocks)
}

func (st *stream) covers(e entry) bool {
	reach := max(st.lead(), maxStep)
	if st.hasEnded {
		reach = 0
	}
	return e.pack == st.pack && e.start >= st.from && e.start < st.to+reach
}

type readAhead struct {
	diskMu sync.Mutex // held during a step, so that streams take turns
	buffer sync.Pool

	mu           sync.Mutex
	streams      []*stream        // the one that was used last is last
	young, older map[string]entry // the sections that the streams have passed, which can be dead
}

// neighbour returns the entry of a block without the index, if a stream has passed it. Only in a pack without
// dead bytes is each section sure to be alive.
func (s *Store) neighbour(hash string) (entry, bool) {
	s.ahead.mu.Lock()
	e, ok := s.ahead.young[hash]
	if !ok {
		e, ok = s.ahead.older[hash]
	}
	s.ahead.mu.Unlock()
	if !ok {
		return e, false
	}

	s.mu.RLock()
	defer s.mu.RUnlock()
	p := s.packs[e.pack]
	return e, p != nil && !p.HasDead && p.Damaged == 0 && p.Live+int64(len(header)) == p.Size
}

// followStream waits until a stream is well past a block, and reports whether there is one.
func (s *Store) followStream(e entry) bool {
	r := &s.ahead
	r.mu.Lock()
	defer r.mu.Unlock()
	var st *stream
	for _, other := range r.streams {
		if other.covers(e) && (st == nil || other.from < st.from) {
			st = other
		}
	}
	if st == nil {
		return false
	}

	until := e.end() + st.lead()
	s.advance(st, e)
	for st.stepped != nil && st.to < until {
		stepped := st.stepped
		r.mu.Unlock()
		<-stepped
		r.mu.Lock()
	}
	return true
}

// startStream reads what follows a block that has missed the cache. It reads more for each miss in the same
// pack, because a reader of many small files jumps around in it.
func (s *Store) startStream(e entry) {
	r := &s.ahead
	r.mu.Lock()
	defer r.mu.Unlock()
	st := &stream{pack: e.pack, from: e.start, to: e.end()}
	for _, other := range r.streams {
		if other.pack == e.pack && other.bytes >= st.bytes {
			st.bytes, st.blocks = min(other.bytes+minStep, maxLead), other.blocks
		}
	}

	// The system has dropped what these streams have read.
	r.streams = slices.DeleteFunc(r.streams, func(other *stream) bool { return other.stepped == nil && other.covers(e) })
	if !slices.ContainsFunc(r.streams, func(other *stream) bool { return other.covers(e) }) {
		s.advance(st, e)
	}
}

// use makes a stream the last one that is forgotten. r.mu must be held.
func (r *readAhead) use(st *stream) {
	r.streams = slices.DeleteFunc(r.streams, func(other *stream) bool { return other == st })
	r.streams = append(r.streams[max(0, len(r.streams)+1-maxStreams):], st)
}

// advance lets a stream read beyond a block that is asked for. s.ahead.mu must be held.
func (s *Store) advance(st *stream, e entry) {
	s.ahead.use(st)
	st.bytes += e.length()
	st.blocks++
	st.goal = max(st.goal, e.end()+st.lead()*3/2)
	if st.stepped == nil && !st.hasEnded && st.to < st.goal && s.spawn(func() { s.run(st) }) {
		st.stepped = make(chan struct{})
	}
}

// run reads until a stream has reached its goal. At the end of the pack, its readers will probably want the next one.
func (s *Store) run(st *stream) {
	r := &s.ahead
	r.mu.Lock()
	defer r.mu.Unlock()
	for st.to < st.goal && !st.hasEnded {
		from, size := st.to, min(max(st.lead(), minStep), maxStep)
		r.mu.Unlock()
		began := s.cfg.Now()
		passed := s.step(st.pack, from, size)
		took := s.cfg.Now().Sub(began)
		r.mu.Lock()

		if r.young == nil || len(r.young) > maxNeighbours {
			r.young, r.older = map[string]entry{}, r.young
		}
		for _, l := range passed {
			r.young[l.hash] = l.entry
			st.to = l.end()
		}
		st.hasEnded = len(passed) == 0
		close(st.stepped)
		read := st.to - from
		if len(passed) == maxStepBlocks { // it has read more than it has passed
			read = size
		}
		if read >= minStep/2 && took < time.Duration(read)*cachedByte {
			st.stepped = nil // nothing was gained: on a busy processor, any read can look like a miss
			r.streams = slices.DeleteFunc(r.streams, func(other *stream) bool { return other == st })
			return
		}
		st.stepped = make(chan struct{})
	}

	st.stepped = nil
	if st.hasEnded && st.bytes > maxStep {
		r.use(&stream{pack: st.pack + 1, from: int64(len(header)), to: int64(len(header)), bytes: st.bytes, blocks: st.blocks})
	}
}

// step reads some bytes of a pack, and returns the sections that begin in them. An error fails no block.
func (s *Store) step(number uint64, from, size int64) (passed []located) {
	s.ahead.diskMu.Lock()
	defer s.ahead.diskMu.Unlock()
	file, err := s.openPack(number)
	if err != nil {
		return nil
	}
	defer func() { _ = file.Close() }()

	buffer, ok := s.ahead.buffer.Get().(*[maxStep]byte)
	if !ok {
		buffer = new([maxStep]byte)
	}
	defer s.ahead.buffer.Put(buffer)

	n, _ := file.ReadAt(buffer[:size], from)
	for raw := buffer[:max(n, 0)]; len(passed) < maxStepBlocks; {
		found, hash, ok := parseHead(raw, from)
		if !ok || found.length() > int64(len(raw)) && len(passed) > 0 {
			break
		}

		length := min(found.length(), int64(len(raw)))
		found.isLeaf = length == found.length() && hasOnlyData(raw[found.head:length])
		passed = append(passed, located{string(hash), entry{section: found, pack: number}})
		raw, from = raw[length:], found.end()
	}
	return passed
}
