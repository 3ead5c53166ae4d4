//go:build unix

package crdtstate_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest/storetest"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

// While the disk is nearly full, writes are refused, but everything can be read. When
// space is free again, writes succeed.
func TestNearlyFullDisk(t *testing.T) {
	ctx := context.Background()
	c := crdtstatetest.New(t, 2)
	var free atomic.Uint64
	free.Store(1 << 40)
	db := storetest.NewMemory()
	s, err := crdtstate.OpenOver(c.Config(0), func() (store.DB, error) { return db, nil },
		func() (uint64, error) { return free.Load(), nil })
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	c.Enter(s, 0)
	c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(1)))
	other := c.Open(1)
	c.Pull(other, s)
	c.Enter(other, 1)

	free.Store(1 << 20)
	_, err = s.Commit(ctx, crdtstatetest.PinOp(crdtstatetest.Pin(2)))
	if pinset.KindOf(err) != pinset.KindRefused || !strings.Contains(err.Error(), "disk is full") || pinset.HintOf(err) == "" {
		t.Errorf("commit: %v", err)
	}
	if n, err := crdtstatetest.Deliver(ctx, s, other); n != 0 || pinset.KindOf(err) != pinset.KindRefused {
		t.Errorf("receive: %d, %v", n, err)
	}
	alarm := healthtest.Raised(t, "state-disk-full", s.Health())
	if h := s.Health(); len(h) != 1 || h[0].Code != "state-disk-full" {
		t.Errorf("health %+v", h)
	}
	if _, err := s.Pin(ctx, crdtstatetest.CID(1), ""); err != nil {
		t.Errorf("read: %v", err)
	}

	check(t, s)

	free.Store(1 << 40)
	alarm.Ended(s.Health())
	if h := s.Health(); len(h) != 0 {
		t.Errorf("health with free space, before the first write: %+v", h)
	}

	c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(2)))
	c.Pull(s, other)
	check(t, s)
}

// strictStore refuses all writes after a write has failed, as badger does.
type strictStore struct {
	store.DB
	isFull, failed bool
}

func (s *strictStore) Apply(b *store.Batch, durable bool) error {
	if s.failed = s.failed || s.isFull; s.failed {
		return syscall.ENOSPC
	}
	return s.DB.Apply(b, durable)
}

// The first change after the disk was full succeeds, although pinfold also writes by itself
// at times.
func TestChangeAfterAFullDisk(t *testing.T) {
	c := crdtstatetest.New(t, 1)
	db := &strictStore{DB: storetest.NewMemory()}
	s, err := crdtstate.OpenOver(c.Config(0), func() (store.DB, error) { return db, nil }, func() (uint64, error) {
		if db.isFull {
			return 0, nil
		}
		return 1 << 40, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	c.Enter(s, 0)
	db.isFull = true
	s.SaveHash()
	db.isFull = false
	c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(1)))
}

const squeezedEnv = "PINFOLD_TEST_SQUEEZED"

// squeezed simulates a full disk: it runs in a separate process, whose files cannot grow
// beyond a limit.
func squeezed(spec string) {
	store, dir, _ := strings.Cut(spec, ":")
	c := crdtstatetest.New(keyMaker{}, 1)
	cfg := c.Config(0)
	cfg.Store = store
	cfg.Dir = dir
	s, err := crdtstate.Open(context.Background(), cfg)
	if err != nil {
		fmt.Println("open:", err)
		os.Exit(1)
	}

	signal.Ignore(syscall.SIGXFSZ)
	limit(1 << 19)
	n := 0
	var failed error
	for failed == nil && n < 100_000 {
		_, failed = s.Commit(context.Background(), crdtstatetest.PinOp(crdtstatetest.Pin(n)))
		n++
	}

	if pinset.KindOf(failed) != pinset.KindUnavailable {
		fmt.Println("refused with:", failed)
	}
	if _, err := s.Pin(context.Background(), crdtstatetest.CID(0), ""); err != nil {
		fmt.Println("read while full:", err)
	}

	for range 3 {
		if _, err := s.Commit(context.Background(), crdtstatetest.PinOp(crdtstatetest.Pin(n))); err == nil {
			break // the write can succeed, because the store may have been opened again with a new, smaller file
		} else if pinset.KindOf(err) != pinset.KindUnavailable {
			fmt.Println("refused again with:", err)
		}
	}

	limit(1 << 40)
	for range 20 {
		if _, failed = s.Commit(context.Background(), crdtstatetest.PinOp(crdtstatetest.Pin(n))); failed == nil {
			break
		}
	}

	if failed != nil {
		fmt.Println("with room again:", failed)
	}
	if err := s.Close(); err != nil {
		fmt.Println("close:", err)
	}
	fmt.Println("acknowledged", n-1)
}

func limit(bytes uint64) {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &l); err != nil {
		panic(err)
	}
	l.Cur = min(bytes, l.Max)
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &l); err != nil {
		panic(err)
	}
}

// The disk refuses writes for some time. No acknowledged change is lost or damaged, and
// later writes succeed.
func TestFailedWrites(t *testing.T) {
	for _, store := range stores {
		t.Run(store, func(t *testing.T) {
			c := crdtstatetest.New(t, 1)
			cfg := onDisk(t, c, 0, store)
			s, err := crdtstate.Open(context.Background(), cfg)
			if err != nil {
				t.Fatal(err)
			}

			c.Enter(s, 0)
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}

			cmd := exec.Command(os.Args[0])
			cmd.Env = append(os.Environ(), squeezedEnv+"="+store+":"+cfg.Dir)
			var stderr bytes.Buffer // log messages of badger, or a stack trace
			cmd.Stderr = &stderr
			out, err := cmd.Output()
			var n int
			if _, scanErr := fmt.Sscanf(string(out), "acknowledged %d\n", &n); err != nil || scanErr != nil {
				t.Fatalf("the process has failed, or has not said what it acknowledged: %v\n%s\n%.3000s", err, out, stderr.String())
			}

			s = openOnDisk(t, cfg)
			check(t, s)
			for i := range n {
				if _, err := s.Pin(context.Background(), crdtstatetest.CID(i), ""); err != nil {
					t.Fatalf("acknowledged pin %d of %d: %v", i, n, err)
				}
			}
			t.Logf("%d acknowledged before the disk refused", n)
		})
	}
}
