package copier

import (
	"context"
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// collectingNode is an IPFS node that collects garbage by itself when it is nearly full.
type collectingNode interface {
	Keep() (keep func(cid.Cid), end func())
}

// Node is this peer's IPFS node; see package ipfsclient.
type Node interface {
	LocalLinks(ctx context.Context, c cid.Cid) (links []pinset.Link, size uint64, err error)
	ImportBlocks(ctx context.Context, source batch.Source, opts ipfsclient.ImportOptions) error
}

// Copier makes the copies to one node. It is safe for concurrent use.
type Copier struct {
	node Node

	mu     sync.Mutex
	byRoot map[cid.Cid]*keptDAG // the DAGs whose copied blocks the node must not collect; the keys are CIDv1
}

// New returns a Copier for a node.
func New(node Node) *Copier { return &Copier{node: node, byRoot: map[cid.Cid]*keptDAG{}} }

type keptDAG struct {
	keep  func(cid.Cid)
	end   func()
	users int
}

// KeepCopies protects all blocks that a Copy finds or stores of a DAG from the embedded node's garbage
// collection, until the caller calls end.
func (cp *Copier) KeepCopies(root cid.Cid) (end func()) {
	root = pinset.V1(root)
	cp.mu.Lock()
	defer cp.mu.Unlock()

	dag := cp.byRoot[root]
	if dag == nil {
		dag = &keptDAG{keep: func(cid.Cid) {}, end: func() {}}
		if node, ok := cp.node.(collectingNode); ok {
			dag.keep, dag.end = node.Keep()
		}
		cp.byRoot[root] = dag
	}

	dag.users++
	return func() { cp.release(root) }
}

// keeperOf returns the function that protects a block. The caller must have called KeepCopies.
func (cp *Copier) keeperOf(root cid.Cid) func(cid.Cid) {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	return cp.byRoot[pinset.V1(root)].keep
}

func (cp *Copier) release(root cid.Cid) {
	cp.mu.Lock()
	dag := cp.byRoot[root]
	dag.users--
	isLast := dag.users == 0
	if isLast {
		delete(cp.byRoot, root)
	}
	cp.mu.Unlock()

	if isLast {
		dag.end()
	}
}
