package ipfsnode

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

// The limit applies to the whole process, so this test must not be parallel.
func TestRunOutlastsALackOfFileDescriptors(t *testing.T) {
	var usual syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &usual); err != nil {
		t.Fatal(err)
	}
	limit := func(n uint64) {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: n, Max: usual.Max}); err != nil {
			t.Fatal(err)
		}
	}
	defer limit(usual.Cur)

	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // some goroutines of libp2p end later
		n := testNode(t, func(c *Config) { c.Listen = nil })
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		done := make(chan error, 1)
		go func() { done <- n.Run(ctx) }()
		synctest.Wait()
		add(t, n, file(noise(1, 100)), pinset.AddOptions{}, "before")

		limit(0)
		time.Sleep(time.Minute)
		limit(usual.Cur)
		time.Sleep(time.Minute)
		if len(done) > 0 {
			t.Fatalf("Run has ended: %v", <-done)
		}

		add(t, n, file(noise(2, 100)), pinset.AddOptions{}, "afterwards")
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
