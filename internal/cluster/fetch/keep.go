package fetch

import (
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// collectingNode is an IPFS node that collects garbage by itself when it is nearly full.
type collectingNode interface {
	Keep() (keep func(cid.Cid), end func())
}

// keptDAGs are the DAGs whose copied blocks the node must not collect.
type keptDAGs struct {
	mu     sync.Mutex
	byRoot map[cid.Cid]*keptDAG // the keys are CIDv1
}

type keptDAG struct {
	keep  func(cid.Cid)
	end   func()
	users int
}

// KeepCopies protects all blocks that Copy finds or stores of a DAG from the embedded node's garbage
// collection, until the caller calls end.
func (ft *Fetcher) KeepCopies(root cid.Cid) (end func()) {
	k := &ft.kept
	root = pinset.V1(root)
	k.mu.Lock()
	defer k.mu.Unlock()

	dag := k.byRoot[root]
	if dag == nil {
		dag = &keptDAG{keep: func(cid.Cid) {}, end: func() {}}
		if node, ok := ft.node.(collectingNode); ok {
			dag.keep, dag.end = node.Keep()
		}
		k.byRoot[root] = dag
	}

	dag.users++
	return func() { k.release(root) }
}

// of returns the function that protects a block. The caller must have called KeepCopies.
func (k *keptDAGs) of(root cid.Cid) func(cid.Cid) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.byRoot[pinset.V1(root)].keep
}

func (k *keptDAGs) release(root cid.Cid) {
	k.mu.Lock()
	dag := k.byRoot[root]
	dag.users--
	isLast := dag.users == 0
	if isLast {
		delete(k.byRoot, root)
	}
	k.mu.Unlock()

	if isLast {
		dag.end()
	}
}
