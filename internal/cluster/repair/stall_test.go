package repair_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/health/healthtest"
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
		alarm := healthtest.Raised(t, "check-stalled", n.Health())
		if h := n.Health(); len(h) != 1 || h[0].Code != "check-stalled" {
			t.Errorf("while it hangs: %+v", h)
		}

		cancel()
		synctest.Wait()
		alarm.Ended(n.Health())
		if h := n.Health(); len(h) != 0 {
			t.Errorf("after it has ended: %+v", h)
		}
	})
}
