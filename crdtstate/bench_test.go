//go:build secondtier

package crdtstate_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/pinset"
)

// BenchmarkCommit measures how fast concurrent callers can pin one CID per call.
func BenchmarkCommit(b *testing.B) {
	for _, store := range stores {
		for _, callers := range []int{1, 16, 256} {
			b.Run(fmt.Sprintf("%s/%d", store, callers), func(b *testing.B) {
				ctx := context.Background()
				c := crdtstatetest.New(b, 1)
				s := openOnDisk(b, onDisk(b, c, 0, store))
				c.Enter(s, 0)
				ops := make([]pinset.Op, b.N)
				for i := range ops {
					ops[i] = crdtstatetest.PinOp(crdtstatetest.Pin(i))
				}

				var at atomic.Int64
				done := make(chan error, callers)
				b.ResetTimer()
				for range callers {
					go func() {
						for {
							i := at.Add(1) - 1
							if i >= int64(b.N) {
								done <- nil
								return
							}
							if _, err := s.Commit(ctx, ops[i]); err != nil {
								done <- err
								return
							}
						}
					}()
				}

				for range callers {
					if err := <-done; err != nil {
						b.Fatal(err)
					}
				}

				b.StopTimer()
				b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "pins/s")
			})
		}
	}
}

// BenchmarkReceive measures how long a new peer takes to receive 100,000 pins.
func BenchmarkReceive(b *testing.B) {
	for _, size := range []int{1, 500} {
		n := 100_000
		if size == 1 {
			n = 10_000
		}

		c, from := source(b, n, size)
		for _, store := range stores {
			b.Run(fmt.Sprintf("%s/%d", store, size), func(b *testing.B) {
				for b.Loop() {
					cfg := onDisk(b, c, 1, store)
					s, err := crdtstate.Open(context.Background(), cfg)
					if err != nil {
						b.Fatal(err)
					}
					if _, err := crdtstatetest.Deliver(context.Background(), s, from); err != nil {
						b.Fatal(err)
					}
					if err := s.Close(); err != nil {
						b.Fatal(err)
					}
					b.ReportMetric(float64(diskUsed(b, cfg.Dir))/float64(n), "disk-B/pin")
				}
				b.ReportMetric(float64(n)*float64(b.N)/b.Elapsed().Seconds(), "pins/s")
			})
		}
	}
}

func diskUsed(b testing.TB, dir string) (n int64) {
	err := filepath.Walk(dir, func(_ string, fi os.FileInfo, err error) error {
		if err == nil && !fi.IsDir() {
			n += fi.Size()
		}
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	return n
}

// BenchmarkOpen measures how long it takes to open a state with 100,000 pins, after a
// clean stop and after a crash.
func BenchmarkOpen(b *testing.B) {
	c, from := source(b, 100_000, 500)
	for _, store := range stores {
		cfg := filled(b, c, from, store)
		b.Run(store+"/clean", func(b *testing.B) {
			for b.Loop() {
				openClose(b, cfg)
			}
		})

		b.Run(store+"/killed", func(b *testing.B) {
			live := onDisk(b, c, 1, store)
			s := openOnDisk(b, live)
			if _, err := crdtstatetest.Deliver(context.Background(), s, from); err != nil {
				b.Fatal(err)
			}

			copies := make([]crdtstate.Config, 20)
			for i := range copies {
				copies[i] = live
				copies[i].Dir = b.TempDir()
				if err := os.CopyFS(copies[i].Dir, os.DirFS(live.Dir)); err != nil {
					b.Fatal(err)
				}
			}

			i := 0
			for b.Loop() {
				openClose(b, copies[i%len(copies)])
				i++
			}
		})
	}
}

// openClose opens and closes a state. Only the time for opening counts.
func openClose(b *testing.B, cfg crdtstate.Config) {
	s, err := crdtstate.Open(context.Background(), cfg)
	if err != nil {
		b.Fatal(err)
	}
	b.StopTimer()
	if s.Summary().Count != 100_000 {
		b.Fatalf("the state has %d pins, want 100,000", s.Summary().Count)
	}
	if err := s.Close(); err != nil {
		b.Fatal(err)
	}
	b.StartTimer()
}

func filled(b testing.TB, c *crdtstatetest.Cluster, from *crdtstate.State, store string) crdtstate.Config {
	cfg := onDisk(b, c, 1, store)
	s, err := crdtstate.Open(context.Background(), cfg)
	if err != nil {
		b.Fatal(err)
	}
	if _, err := crdtstatetest.Deliver(context.Background(), s, from); err != nil {
		b.Fatal(err)
	}
	if err := s.Close(); err != nil {
		b.Fatal(err)
	}
	return cfg
}

func BenchmarkPins(b *testing.B) {
	c, from := source(b, 100_000, 500)
	for _, store := range stores {
		b.Run(store, func(b *testing.B) {
			s := openOnDisk(b, filled(b, c, from, store))
			var last pinset.Pin
			for b.Loop() {
				n := 0
				for p, err := range s.Pins(context.Background(), "") {
					if err != nil {
						b.Fatal(err)
					}
					last = p
					n++
				}
				if n != 100_000 {
					b.Fatalf("listed %d pins, want 100,000", n)
				}
			}

			_ = last
			b.ReportMetric(100_000*float64(b.N)/b.Elapsed().Seconds(), "pins/s")
		})
	}
}
