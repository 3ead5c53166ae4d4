package ipfsclienttest

import (
	"sync"
	"testing"

	"github.com/pinfold/pinfold/pinset"
)

// suiteRoom checks that a pin stops when PinOptions.Reserve returns false.
func suiteRoom(t *testing.T, s suite) {
	const size = 8 << 20
	added := add(t, s.Other, oneFile(t, "f", size), pinset.AddOptions{CIDVersion: 1}, "there")
	s.connect(t)
	before := used(t, s)
	var mu sync.Mutex
	var most, declared uint64
	limit := uint64(5 << 20)
	opts := pinset.PinOptions{Name: "room", Reserve: func(n uint64) bool {
		mu.Lock()
		defer mu.Unlock()
		if n <= limit {
			most = max(most, n)
		}
		return n <= limit
	}, Announced: func(n uint64) bool {
		declared = n
		return true
	}}

	err := s.Node.Pin(within(t, testTimeout), added.CID, opts)
	wantKind(t, "pin with too small a quota", err, pinset.KindRefused)
	wantNoPin(t, s.Node, added.CID)
	if here := used(t, s) - before; most < limit/2 || here > limit+limit/8 { // allow a little more than the limit, because the repository itself needs some space
		t.Errorf("Reserve allowed %d bytes, and the node stores %d bytes, but the limit is %d", most, here, limit)
	}
	if declared < size || declared > size+size/100 {
		t.Errorf("the root block declares a size of %d bytes, but the DAG has %d", declared, size)
	}

	limit = size + 20<<20
	var last pinset.Progress
	opts.Progress = func(p pinset.Progress) { last = p }
	pin(t, s.Node, added.CID, opts)
	wantPin(t, s.Node, pinset.NodePin{CID: added.CID, Name: "room"})
	if whole, err := s.Node.DAGSize(within(t, testTimeout), added.CID, pinset.Recursive); err != nil || last != whole {
		t.Errorf("the last progress report is %+v, but the size of the DAG is %+v, %v", last, whole, err)
	}

	second := add(t, s.Other, oneFile(t, "g", size), pinset.AddOptions{}, "there")
	before = used(t, s)
	err = s.Node.Pin(within(t, testTimeout), second.CID, pinset.PinOptions{Announced: func(n uint64) bool { return n < size/2 }})
	wantKind(t, "pin of a DAG that declares too large a size", err, pinset.KindRefused)
	if here := used(t, s) - before; here > size/2 {
		t.Errorf("%d bytes of a DAG were fetched, although the DAG is too large", here)
	}
	wantNoPin(t, s.Node, second.CID)
}

func used(t *testing.T, s suite) uint64 {
	t.Helper()
	stat, err := s.Node.RepoStat(within(t, testTimeout))
	if err != nil {
		t.Fatalf("repo stat: %v", err)
	}
	return stat.Used
}
