package batch

import (
	"cmp"
	"errors"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

const (
	maxTime   = 10 * time.Second // for this long, a batch can hold up Kubo's collector, and all pins behind that
	maxBlocks = 5_000            // their list must fit into a block
	queued    = 8                // number of blocks that are made while the node stores earlier ones
)

// Source makes blocks, and passes each to put until that fails. It must have computed or checked their hashes.
type Source func(put func(blocks.Block) error) error

// Of returns a Source of the given blocks.
func Of[B blocks.Block](all ...B) Source {
	return func(put func(blocks.Block) error) error {
		for _, b := range all {
			if err := put(b); err != nil {
				return err
			}
		}
		return nil
	}
}

// Stream is the blocks of a Source on their way to a node. It is not safe for concurrent use.
type Stream struct {
	incoming <-chan blocks.Block
	ahead    []blocks.Block // received, but not taken yet
	taken    int
	isClosed bool // whether the source has ended
}

var errNotStored = errors.New("the IPFS node takes no more blocks")

// Feed runs a source in the caller's goroutine, and store in another one. If the source fails, its
// stream just ends, so that the node keeps what it has got. Feed returns the first error of the two.
func Feed(source Source, store func(*Stream) error) error {
	incoming := make(chan blocks.Block, queued)
	ended := make(chan struct{})
	var storeErr error
	go func() {
		defer close(ended)
		storeErr = store(&Stream{incoming: incoming})
	}()

	var refusal error
	err := func() error {
		defer close(incoming)
		return source(func(b blocks.Block) error {
			select {
			case incoming <- b:
			case <-ended:
				refusal = cmp.Or(storeErr, errNotStored)
			}
			return refusal
		})
	}()

	<-ended
	return cmp.Or(refusal, err, storeErr)
}

// receive waits for a further block. It returns false if the source ends or the timer fires first.
func (s *Stream) receive(timer <-chan time.Time) bool {
	select {
	case b, ok := <-s.incoming:
		if ok {
			s.ahead = append(s.ahead, b)
		}
		s.isClosed = !ok
		return ok
	case <-timer:
		return false
	}
}

// take returns the next block, or nil in the cases in which receive returns false.
func (s *Stream) take(timer <-chan time.Time) blocks.Block {
	if len(s.ahead) == 0 && !s.receive(timer) {
		return nil
	}
	b := s.ahead[0]
	s.ahead = s.ahead[1:]
	s.taken++
	return b
}

// Peek returns all blocks if they have less than the given number of bytes together, and otherwise nil.
// They stay in the stream.
func (s *Stream) Peek(bytes int) []blocks.Block {
	for bytes > 0 && s.receive(nil) {
		bytes -= len(s.ahead[len(s.ahead)-1].RawData())
	}
	if !s.isClosed {
		return nil
	}
	return s.ahead
}

// All yields the remaining blocks.
func (s *Stream) All(yield func(blocks.Block) bool) {
	for b := s.take(nil); b != nil && yield(b); b = s.take(nil) {
	}
}

// InBatches calls store for each batch of the remaining blocks. store must read Batch.Blocks, and then
// store and pin the results of Batch.Seal. It may leave the last batch unsealed.
func (s *Stream) InBatches(job *Job, store func(*Batch) error) error {
	for len(s.ahead) > 0 || s.receive(nil) {
		b := &Batch{stream: s, job: job}
		if err := store(b); err != nil {
			return err
		}
		if b.root.Defined() && job.Pinned != nil {
			job.Pinned(b.root, s.taken)
		}
	}
	return nil
}

// Batch is the next blocks of a stream.
type Batch struct {
	stream *Stream
	job    *Job
	links  []ipld.Link
	root   cid.Cid
}

// Blocks yields the blocks as they come. It can be used once.
func (b *Batch) Blocks(yield func(blocks.Block) bool) {
	timer := time.NewTimer(maxTime)
	defer timer.Stop()
	for len(b.links) < maxBlocks {
		next := b.stream.take(timer.C)
		if next == nil || !yield(next) {
			return
		}
		if k := next.Cid(); k.Prefix().MhType != multihash.IDENTITY { // no node stores those
			b.links = append(b.links, ipld.Link{Cid: pinset.BlockCID(k)}) // as a raw block, a folder leads into no earlier batch
		}
	}
}

// IsLast reports whether Blocks has seen the end of the stream.
func (b *Batch) IsLast() bool { return b.stream.isClosed && len(b.stream.ahead) == 0 }

// Seal returns the list of the blocks, and the CID to pin. bytes is the space that they have added to
// the node. The job unpins that CID later, because even a request that fails can have pinned it.
func (b *Batch) Seal(bytes uint64) (list blocks.Block, pin cid.Cid) {
	list = newBlock(b.links, []byte(magic), multihash.SHA2_256)
	b.root = b.job.add(list.Cid(), bytes)
	return list, b.root
}
