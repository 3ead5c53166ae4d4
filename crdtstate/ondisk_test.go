package crdtstate_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/pinset"
)

var stores = []string{"badger", "pebble"}

func onDisk(b testing.TB, c *crdtstatetest.Cluster, i int, store string) crdtstate.Config {
	cfg := c.Config(i)
	cfg.Store = store
	cfg.Dir = b.TempDir()
	return cfg
}

// openOnDisk opens a state on disk. At the end of the test, it closes the state before
// the directory is removed.
func openOnDisk(t testing.TB, cfg crdtstate.Config) *crdtstate.State {
	t.Helper()
	s, err := crdtstate.Open(context.Background(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error("close state:", err)
		}
	})
	return s
}

// source returns a state with n pins, in deltas of the given size.
func source(b testing.TB, n, size int) (*crdtstatetest.Cluster, *crdtstate.State) {
	c := crdtstatetest.New(b, 2)
	s := c.Founded()
	for i := 0; i < n; i += size {
		var ops []pinset.Op
		for j := i; j < min(n, i+size); j++ {
			ops = append(ops, sixty(j))
		}
		c.Commit(s, ops...)
	}
	return c, s
}

// sixty returns a change that adds the n-th test pin. Its value has about 60 bytes.
func sixty(n int) pinset.Op {
	p := crdtstatetest.Pin(n)
	p.Name = fmt.Sprintf("an item of the collection %08d", n)
	return crdtstatetest.PinOp(p)
}
