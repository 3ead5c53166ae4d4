package tracker

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// A node that cannot write does not count as offline. Each item shows the reason, and the
// health finding says what to do. Once the node can write again, everything is pinned.
func TestReadOnlyNodeIsNotOffline(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	for _, tc := range []struct {
		code string
		err  error
	}{
		{"ipfs-disk-full", pinset.ErrDiskFull},
		{"ipfs-read-only", pinset.ErrReadOnly},
	} {
		t.Run(tc.code, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRig(t)
				r.node = r.world.Node()
				broken := ipfsclienttest.Fail(pinset.Errorf(pinset.KindUnavailable, "pin: %w", tc.err).WithHint("mend it"))
				r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(broken, ipfsclienttest.OpPin)})
				r.start()
				defer r.stop()

				c := testCID(1)
				for i := range uint64(5) {
					r.sets.pin(pinAt(testCID(i), "x"))
				}

				settle(time.Minute)
				if l := r.wantStatus(c, pinset.StatusPinError); !strings.Contains(l.Error, tc.err.Error()) || l.Attempts == 0 {
					t.Errorf("it does not say why: %+v", l)
				}

				h := r.Health()
				switch {
				case len(h) != 1:
					t.Errorf("findings = %+v, want one", h)
				case h[0].Code != tc.code:
					t.Errorf("Code = %v, want %v", h[0].Code, tc.code)
				case h[0].Advice != "mend it":
					t.Errorf("Advice = %q, want %q", h[0].Advice, "mend it")
				case h[0].Severity != health.Error:
					t.Errorf("Severity = %v, want %v", h[0].Severity, health.Error)
				}

				if told := r.Report().Refused; len(told) != 5 {
					t.Errorf("others take %d of the five for it", len(told))
				}

				settle(24 * time.Hour) // by now, the tracker retries each item once an hour
				r.node.Break(ipfsclienttest.Faults{})
				settle(time.Minute)
				for i := range uint64(5) {
					r.wantStatus(testCID(i), pinset.StatusPinned)
				}

				if h := r.Health(); len(h) != 0 {
					t.Errorf("health %+v, and all is well", h)
				}
				if told := r.Report().Refused; len(told) != 0 {
					t.Errorf("others hold %v for it, and it has them", told)
				}
			})
		})
	}
}

// A peer that has run before also starts with a disk that cannot be written. It can then
// serve its data, and the owner can use it to free space.
func TestAStartWritesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		r.stop()
		r.store.(*disk).strike = func(string) error { return syscall.ENOSPC }
		r.start()
		r.stop()
	})
}

// If other programs fill the disk, the health findings say so even when there is nothing
// to pin. Refused items are pinned as soon as there is space.
func TestHealthReportsDiskFilledByOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.world.SimulatedDAG = sized(1024, nil)
		r.node = r.world.NodeWith(ipfsclienttest.Config{Disk: 10 * gb})
		r.cfg.Reserve = gb
		r.start()
		defer r.stop()

		settle(time.Minute)
		r.node.Occupy(10 * gb)
		settle(time.Minute)
		alarm := healthtest.Raised(t, "disk-reserve", r.Health())
		if h := r.Health(); len(h) != 1 || h[0].Code != "disk-reserve" || !strings.Contains(h[0].Detail, "0 B are free") {
			t.Errorf("health %+v", h)
		}

		r.sets.pin(pinAt(testCID(1), "x"))
		settle(time.Second)
		if l := r.wantStatus(testCID(1), pinset.StatusRefused); l.Error != "the disk is full" {
			t.Errorf("reason %q", l.Error)
		}

		r.node.Occupy(0)
		settle(15 * time.Second)
		alarm.Ended(r.Health())
		r.wantStatus(testCID(1), pinset.StatusPinned)
		if h := r.Health(); len(h) != 0 {
			t.Errorf("health %+v, and there is room", h)
		}
	})
}

func TestHealthReportsFullDiskSoonAfterStart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.node = r.world.NodeWith(ipfsclienttest.Config{Disk: gb / 4})
		r.cfg.Reserve = gb
		r.start()
		defer r.stop()
		settle(time.Second)
		if h := r.Health(); len(h) != 1 || h[0].Code != "disk-reserve" {
			t.Errorf("health %+v", h)
		}
	})
}

func TestHealthDoesNotMentionAReserveOfZero(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.node = r.world.NodeWith(ipfsclienttest.Config{Disk: gb})
		r.cfg.Reserve = 0
		defer r.start().stop()
		settle(time.Minute)
		r.node.Occupy(gb)
		settle(time.Minute)
		if h := r.Health(); len(h) != 1 || h[0].Detail != "0 B are free" {
			t.Errorf("health %+v", h)
		}
	})
}

// If a full disk prevents unpinning, the node does not count as offline. The health
// finding disappears once there is nothing left to write.
func TestFullDiskKeepsPins(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.node = r.world.Node()
		r.start()
		defer r.stop()

		r.sets.pin(pinAt(testCID(1), "x"), pinAt(testCID(2), "x"))
		settle(time.Minute)
		full := ipfsclienttest.Fail(pinset.Errorf(pinset.KindUnavailable, "write: %w", pinset.ErrDiskFull).WithHint("mend it"))
		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(full, ipfsclienttest.OpPin, ipfsclienttest.OpUnpin)})
		r.sets.unpin(testCID(1), "")
		settle(time.Minute)
		if l := r.wantStatus(testCID(1), pinset.StatusUnpinError); !strings.Contains(l.Error, "full") {
			t.Errorf("it does not say why: %+v", l)
		}
		if h := r.Health(); len(h) != 1 || h[0].Code != "ipfs-disk-full" || h[0].Advice != "mend it" {
			t.Errorf("health %+v", h)
		}

		r.sets.pin(pinAt(testCID(1), "x")) // the pin is still on the node
		settle(2 * time.Hour)
		r.wantStatus(testCID(1), pinset.StatusPinned)
		if h := r.Health(); len(h) != 0 {
			t.Errorf("health %+v, and nobody wants to write", h)
		}
	})
}

// If another program answers at the node's address, the health findings say what is
// wrong.
func TestHealthExplainsWrongAPI(t *testing.T) {
	answer := func(status int, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprint(w, body)
		}
	}

	for _, tc := range []struct {
		name    string
		handler http.HandlerFunc
		detail  string
		do      string
	}{
		{"an old Kubo", answer(200, `{"Version":"0.30.0"}`), "want 0.40 or later", "update Kubo to 0.40 or later"},
		{"a web server", answer(200, "<html>It works!</html>"), "does not offer Kubo's RPC API", "the address of the RPC API"},
		{"another API", answer(404, "not found"), "does not offer Kubo's RPC API", "the address of the RPC API"},
		{"wrong secret", answer(403, "403 - Forbidden"), "access denied", "API.Authorizations"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			srv := httptest.NewServer(tc.handler)
			defer srv.Close()
			client, err := ipfsclient.New(ipfsclient.Config{API: srv.URL})
			if err != nil {
				t.Fatal(err)
			}

			r := newRig(t)
			r.store = mapStore()
			r.node = r.world.Node()
			r.deps = func(d *Deps) { d.Node = client }
			r.start()
			defer r.stop()

			c := testCID(1)
			r.sets.pin(pinAt(c, "x"))
			until(t, "health says it", func() bool { return len(r.Health()) > 0 })
			if h := r.Health()[0]; !strings.Contains(h.Detail, tc.detail) || !strings.Contains(h.Advice, tc.do) {
				t.Errorf("health %+v, want it to say %q and to do %q", h, tc.detail, tc.do)
			}

			until(t, "status says it", func() bool { return strings.Contains(r.status(c).Error, tc.detail) })
			until(t, "the item is in the queue", func() bool {
				q, err := r.Queue(t.Context(), 10)
				return err == nil && len(q.Running)+len(q.Ready)+len(q.Later) == 1
			})
		})
	}
}

// lossyNode is a node that has lost blocks of all pins, and knows it.
type lossyNode struct{ Node }

func (n lossyNode) PinOf(ctx context.Context, c cid.Cid) (pinset.NodePin, error) {
	p, err := n.Node.PinOf(ctx, c)
	p.Incomplete = err == nil
	return p, err
}

func (lossyNode) Pins(context.Context) iter.Seq2[pinset.NodePin, error] {
	return func(func(pinset.NodePin, error) bool) {}
}

func TestIncompletePinIsUnpinnedWhenItIsNoLongerNeeded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		c := testCID(1)
		r.sets.pin(pinAt(c, "x"))
		settle(time.Minute)
		r.wantStatus(c, pinset.StatusPinned)
		r.stop()

		r.deps = func(d *Deps) { d.Node = lossyNode{d.Node} }
		r.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Fail(errors.New("a block is missing")), ipfsclienttest.OpPin)})
		r.start()
		defer func() { r.stop() }()

		settle(time.Minute)
		r.wantStatus(c, pinset.StatusPinError)
		if r.pinned(c) == "" {
			t.Error("the node no longer protects the other blocks of an incomplete pin")
		}

		r.sets.unpin(c, "")
		settle(time.Minute)
		r.wantPinned(c, "")
	})
}

// After a full disk was freed, the health finding disappears even if there is nothing to pin.
func TestLedgerFindingDisappears(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		settle(time.Minute)
		r.store.(*disk).failWith(syscall.ENOSPC)
		r.Relayed(1000)
		settle(time.Minute)
		alarm := healthtest.Raised(t, "ledger", r.Health())
		if h := r.Health(); len(h) != 1 || h[0].Code != "ledger" {
			t.Errorf("health with a full disk: %+v", h)
		}

		r.store.(*disk).failWith(nil)
		settle(time.Minute)
		alarm.Ended(r.Health())
		if h := r.Health(); len(h) != 0 {
			t.Errorf("health after the disk was freed: %+v", h)
		}
	})
}
