package crdtstate_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// later creates a state with 30 pins, compacts it once, and closes it. It returns the
// configuration of the state.
func later(t *testing.T, store string) crdtstate.Config {
	t.Helper()
	c := crdtstatetest.New(t, 1)
	cfg := onDisk(t, c, 0, store)
	s, err := crdtstate.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}

	c.Enter(s, 0)
	for n := range 30 {
		c.Commit(s, sixty(n))
	}

	if err := s.Compact(); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Minute)
	if s.Epoch() != 1 {
		t.Fatal("no epoch began")
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return cfg
}

// Files in the state directory were removed or damaged. Opening the state fails with a
// hint, and changes nothing. After the files are restored, the state is complete.
func TestRemovedFiles(t *testing.T) {
	for name, do := range map[string]struct {
		file string
		harm func(path string) error
	}{
		"the epoch":       {"epoch-1", os.RemoveAll},
		"its form":        {"epoch-1/FORMAT", os.Remove},
		"CURRENT":         {"CURRENT", os.Remove},
		"CURRENT emptied": {"CURRENT", func(path string) error { return os.Truncate(path, 0) }},
		"another CURRENT": {"CURRENT", func(path string) error { return os.WriteFile(path, []byte("7\n"), 0o600) }},
		"an older one":    {"CURRENT", func(path string) error { return os.WriteFile(path, []byte("0\n"), 0o600) }},
	} {
		for _, store := range stores {
			if !tiertest.All(t) && store != "pebble" {
				continue // this test is about the files around the store
			}
			t.Run(name+"/"+store, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					cfg := later(t, store)
					path := filepath.Join(cfg.Dir, do.file)
					keep := filepath.Join(t.TempDir(), "kept")
					if err := os.Rename(path, keep); err != nil {
						t.Fatal(err)
					}

					copied := os.CopyFS(path, os.DirFS(keep))
					if raw, err := os.ReadFile(keep); err == nil {
						copied = os.WriteFile(path, raw, 0o600)
					}
					if err := errors.Join(copied, do.harm(path)); err != nil {
						t.Fatal(err)
					}

					for range 2 {
						s, err := crdtstate.Open(t.Context(), cfg)
						if err == nil {
							t.Errorf("it opens: %v", s.Summary())
							_ = s.Close()
						} else if pinset.HintOf(err) == "" || !strings.Contains(err.Error(), cfg.Dir) {
							t.Errorf("refused, without the place or without what to do: %v", err)
						}
					}

					if err := errors.Join(os.RemoveAll(path), os.Rename(keep, path)); err != nil {
						t.Fatal(err)
					}
					s := openOnDisk(t, cfg)
					if n := s.Summary().Count; n != 30 || s.Epoch() != 1 {
						t.Errorf("with the file back: %d pins in epoch %d", n, s.Epoch())
					}
				})
			})
		}
	}
}

// The store was removed before the first compaction. The peer detects this, and signs
// nothing until it has received its own deltas again.
func TestRemovedFirstEpoch(t *testing.T) {
	for _, store := range stores {
		t.Run(store, func(t *testing.T) {
			p := newPair(t, store, false)
			if err := os.RemoveAll(filepath.Join(p.cfg.Dir, "epoch-0")); err != nil {
				t.Fatal(err)
			}
			s := p.open(t)
			defer s.Close()
			if s.SigningPaused() == nil {
				t.Error("signing is not paused")
			}
			p.recovers(t, s)
		})
	}
}

func TestRestartDoesNotEndTheFirstSync(t *testing.T) {
	p := newPair(t, "pebble", false)
	p.cfg.Dir = t.TempDir()
	p.cfg.PauseSigning = true
	s := p.open(t)
	p.Pull(s, p.other) // the peer cannot know that this is all
	p.cfg.PauseSigning = false
	restart := func() {
		t.Helper()
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		s = p.open(t)
	}

	restart()
	defer func() { s.Close() }()
	if err := s.CheckPinset(); pinset.KindOf(err) != pinset.KindUnavailable {
		t.Errorf("before the first sync: CheckPinset() = %v, want not available", err)
	}

	p.recovers(t, s)
	if err := s.CheckPinset(); err != nil {
		t.Errorf("after the first sync: %v", err)
	}
	restart()
	if err := s.CheckPinset(); err != nil {
		t.Errorf("after the next restart: %v", err)
	}
}

// If PauseSigning is set, a peer signs nothing until it has received all deltas of
// another member.
func TestPauseSigning(t *testing.T) {
	for name, empty := range map[string]bool{"with its directory": false, "with nothing": true} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, "pebble", false)
			if empty {
				p.cfg.Dir = t.TempDir()
			}

			p.cfg.PauseSigning = true
			s := p.open(t)
			defer s.Close()
			if s.SigningPaused() == nil {
				t.Error("signing is not paused")
			}
			if h := s.Health(); len(h) != 1 || h[0].Severity != health.Info {
				t.Errorf("an error right after joining: %+v", h)
			}

			s.PausedSince(time.Now().Add(-time.Hour))
			if h := s.Health(); len(h) != 1 || h[0].Severity != health.Error {
				t.Errorf("after an hour without a member: %+v", h)
			}
			p.recovers(t, s)
		})
	}
}
