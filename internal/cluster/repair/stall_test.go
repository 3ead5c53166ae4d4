package repair_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
)

func TestCheckThatHangsIsAFinding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		n := r.open()
		r.fake.Break(ipfsclienttest.Faults{Before: ipfsclienttest.Hang})
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _, _ = n.Condition(ctx, r.root) }()
		time.Sleep(31 * time.Minute)
		if h := n.Health(); len(h) != 1 || h[0].Code != "check-stalled" {
			t.Errorf("while it hangs: %+v", h)
		}

		cancel()
		synctest.Wait()
		if h := n.Health(); len(h) != 0 {
			t.Errorf("after it has ended: %+v", h)
		}
	})
}
