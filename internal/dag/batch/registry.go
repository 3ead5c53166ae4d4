package batch

import (
	"context"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Node is the IPFS node that has the batches.
type Node interface {
	Unpin(ctx context.Context, c cid.Cid, mode pinset.Mode) error
}

// Account counts batches against the space that the peer lends. All sizes are in bytes.
type Account interface {
	// CountBatches changes the space that batches use.
	CountBatches(was, now uint64)
	// CountGarbage adds space that stays used until the node collects garbage.
	CountGarbage(bytes uint64)
}

// Registry knows this peer's batches, and the jobs that need them. Any other batch of this peer is an
// orphan. It is safe for concurrent use.
type Registry struct {
	node    Node
	account Account
	peer    tag

	mu   sync.Mutex // also guards the jobs
	jobs map[tag]*Job
}

// NewRegistry returns the Registry of the peer with the given name.
func NewRegistry(peer string, node Node, account Account) *Registry {
	return &Registry{node: node, account: account, peer: tagOf(peer), jobs: map[tag]*Job{}}
}

// Job is one import. It can take several attempts, with restarts between them.
type Job struct {
	// Pinned is called after each batch, with the number of blocks that the stream has had so far. It can be nil.
	Pinned func(root cid.Cid, blocks int)

	registry *Registry
	tag      tag
	batches  map[cid.Cid]uint64 // with their sizes
	counted  uint64             // bytes in the Account; those of a running attempt count as its upload instead
}

// Job returns the job with a name. Its batches stay until it ends, also those from before a restart.
func (r *Registry) Job(name string) *Job {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := tagOf(name)
	if r.jobs[t] == nil {
		r.jobs[t] = &Job{registry: r, tag: t, batches: map[cid.Cid]uint64{}}
	}
	return r.jobs[t]
}

// EndJob ends the job with a name, if there is one.
func (r *Registry) EndJob(ctx context.Context, name string) {
	r.mu.Lock()
	j := r.jobs[tagOf(name)]
	r.mu.Unlock()
	if j != nil {
		j.End(ctx)
	}
}

// IsOrphan reports whether Found would unpin a pin of the node.
func (r *Registry) IsOrphan(pin pinset.NodePin) bool {
	content, _ := parseRoot(pin.CID)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.Owns(pin) && r.jobs[content.job] == nil
}

// Abandon makes all batches orphans, because the peer has left its cluster.
func (r *Registry) Abandon() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.jobs)
}

// Owns reports whether a pin of the node is a batch of this peer.
func (r *Registry) Owns(pin pinset.NodePin) bool {
	content, ok := parsePin(pin)
	return ok && content.peer == r.peer
}

// Found gives a batch on the node to its job, or unpins it if it is an orphan. It ignores other pins.
func (r *Registry) Found(ctx context.Context, pin pinset.NodePin) error {
	content, _ := parseRoot(pin.CID)
	if !r.Owns(pin) || r.claim(pin.CID, content) {
		return nil
	}
	if err := r.node.Unpin(ctx, pin.CID, pinset.Recursive); err != nil {
		return err
	}
	r.account.CountGarbage(content.bytes)
	return nil
}

func (r *Registry) claim(k cid.Cid, content root) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	j := r.jobs[content.job]
	if j == nil {
		return false
	}
	if _, isKnown := j.batches[k]; !isKnown {
		j.batches[k] = content.bytes
		j.count(j.counted + content.bytes)
	}
	return true
}

func (j *Job) add(list cid.Cid, bytes uint64) cid.Cid {
	j.registry.mu.Lock()
	defer j.registry.mu.Unlock()
	k := root{peer: j.registry.peer, job: j.tag, bytes: bytes, list: list}.cid()
	j.batches[k] = bytes
	return k
}

// count and size need Registry.mu.
func (j *Job) count(bytes uint64) {
	j.registry.account.CountBatches(j.counted, bytes)
	j.counted = bytes
}

func (j *Job) size() (sum uint64) {
	for _, bytes := range j.batches {
		sum += bytes
	}
	return sum
}

// HasBatches reports whether an earlier attempt has left blocks on the node.
func (j *Job) HasBatches() bool {
	j.registry.mu.Lock()
	defer j.registry.mu.Unlock()
	return len(j.batches) > 0
}

// Pause counts all batches as used space. Call it when an attempt has failed.
func (j *Job) Pause() {
	j.registry.mu.Lock()
	defer j.registry.mu.Unlock()
	j.count(j.size())
}

// Complete stops counting the batches. Call it before the real pin, which counts the same blocks.
func (j *Job) Complete() {
	j.registry.mu.Lock()
	defer j.registry.mu.Unlock()
	j.count(0)
}

// lateTime is how long End goes on after its context has ended.
const lateTime = time.Second

// End unpins the batches. Those that were counted go on to count as garbage. What End cannot unpin is
// an orphan for the next call of Registry.Found.
func (j *Job) End(ctx context.Context) {
	r := j.registry
	r.mu.Lock()
	batches := j.batches
	j.batches = map[cid.Cid]uint64{}
	r.account.CountGarbage(j.counted)
	j.count(0)
	delete(r.jobs, j.tag)
	r.mu.Unlock()

	late, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(lateTime, cancel) })()
	for k := range batches {
		if r.node.Unpin(late, k, pinset.Recursive) != nil {
			return
		}
	}
}
