package crdtstate_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// pair is a peer with a state on disk, and another peer that has received all of its
// deltas.
type pair struct {
	*crdtstatetest.Cluster
	cfg   crdtstate.Config
	other *crdtstate.State
	heads map[uint64]string // head of every delta that the first peer has signed, by sequence number
}

// newPair creates a pair whose first peer is closed. If killed is set, its files are as
// if the process had been killed.
func newPair(t *testing.T, store string, killed bool) *pair {
	t.Helper()
	p := &pair{Cluster: crdtstatetest.New(t, 2), heads: map[uint64]string{}}
	p.cfg = onDisk(t, p.Cluster, 0, store)
	p.other = p.Open(1)
	s := p.open(t)
	p.Enter(s, 0)
	p.Pull(p.other, s)
	p.Enter(p.other, 1)
	p.Pull(s, p.other)
	p.write(t, s, 0, 40)
	keep := filepath.Join(t.TempDir(), "keep")
	if err := os.CopyFS(keep, os.DirFS(p.cfg.Dir)); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if killed {
		p.putBack(t, keep)
	} else if err := p.open(t).Close(); err != nil { // pebble writes its first table when it opens the store again
		t.Fatal(err)
	}
	return p
}

// putBack replaces the current epoch by an older copy. The state directory itself stays
// the same.
func (p *pair) putBack(t *testing.T, keep string) {
	t.Helper()
	dir := filepath.Join(p.cfg.Dir, "epoch-0")
	if err := errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(filepath.Join(keep, "epoch-0")))); err != nil {
		t.Fatal(err)
	}
}

func (p *pair) open(t *testing.T) *crdtstate.State {
	t.Helper()
	s, err := crdtstate.Open(context.Background(), p.cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// write pins some CIDs, and sends them to the other peer.
func (p *pair) write(t *testing.T, s *crdtstate.State, from, to int) {
	t.Helper()
	for n := from; n < to; n++ {
		p.note(t, p.Commit(s, sixty(n)))
	}
	p.Pull(p.other, s)
}

func (p *pair) note(t *testing.T, r pinset.ChangeID) {
	t.Helper()
	if before, used := p.heads[r.Seq]; used && before != r.Head.String() {
		t.Errorf("number %d was signed twice", r.Seq)
	}
	p.heads[r.Seq] = r.Head.String()
}

// recovers checks that a peer signs nothing until it has received its deltas from the
// other peer, and that it can write after that.
func (p *pair) recovers(t *testing.T, s *crdtstate.State) {
	t.Helper()
	ctx := context.Background()
	if s.SigningPaused() != nil {
		_, err := s.Commit(ctx, sixty(1000))
		if pinset.KindOf(err) != pinset.KindUnavailable {
			t.Errorf("it signs while signing is paused: %v", err)
		}
		if h := s.Health(); len(h) != 1 || h[0].Code != "state-incomplete" {
			t.Errorf("health %+v", h)
		}
		if err := s.ResumeSigning(ctx, p.other.Summary().Heads); err != nil {
			t.Fatal(err)
		}
		if before, all := s.Summary().Blocks, p.other.Summary().Blocks; before < all && s.SigningPaused() == nil {
			t.Errorf("it signs with %d of %d deltas", before, all)
		}

		p.Pull(s, p.other)
		if err := s.ResumeSigning(ctx, p.other.Summary().Heads); err != nil {
			t.Fatal(err)
		}
		if err := s.SigningPaused(); err != nil {
			t.Errorf("with everything that the other has: %v", err)
		}
	}

	p.Pull(s, p.other)
	p.note(t, p.Commit(s, sixty(1001)))
	p.Pull(p.other, s)
	agree(t, s, p.other)
	for _, x := range []*crdtstate.State{s, p.other} {
		if h := x.Health(); len(h) != 0 {
			t.Errorf("health %+v", h)
		}
	}
}

// A peer was restored from a backup. It signs nothing until it has received its later
// deltas from another member.
func TestRestoredBackupReusesNoNumber(t *testing.T) {
	for _, store := range stores {
		t.Run(store, func(t *testing.T) {
			p := newPair(t, store, false)
			backup := filepath.Join(t.TempDir(), "backup")
			if err := os.CopyFS(backup, os.DirFS(p.cfg.Dir)); err != nil {
				t.Fatal(err)
			}

			s := p.open(t)
			if err := s.SigningPaused(); err != nil {
				t.Errorf("its own directory: %v", err)
			}

			p.write(t, s, 40, 60)
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}

			p.cfg.Dir = backup
			for range 2 { // signing stays paused after a restart
				s = p.open(t)
				if s.SigningPaused() == nil {
					t.Fatal("it trusts a copy")
				}
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
			}

			s = p.open(t)
			p.recovers(t, s)
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}

			s = p.open(t)
			defer s.Close()
			if err := s.SigningPaused(); err != nil {
				t.Errorf("after it has met the other peer: %v", err)
			}
		})
	}
}

// The store has lost deltas that no other peer has. Their sequence numbers are not used
// again.
func TestLostDeltasReuseNoNumber(t *testing.T) {
	for _, store := range stores {
		t.Run(store, func(t *testing.T) {
			p := newPair(t, store, false)
			keep := t.TempDir()
			if err := os.CopyFS(filepath.Join(keep, "epoch-0"), os.DirFS(filepath.Join(p.cfg.Dir, "epoch-0"))); err != nil {
				t.Fatal(err)
			}

			s := p.open(t)
			for n := 40; n < 43; n++ {
				p.note(t, p.Commit(s, sixty(n)))
			}

			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			p.putBack(t, keep)
			s = p.open(t)
			defer s.Close()

			if s.SigningPaused() == nil {
				t.Error("signing is not paused")
			}
			p.recovers(t, s)
		})
	}
}

// After a restore from a backup, a peer can continue to write if it is the only member of
// its cluster.
func TestRestoredBackupOfSinglePeer(t *testing.T) {
	c := crdtstatetest.New(t, 1)
	cfg := onDisk(t, c, 0, "pebble")
	s, err := crdtstate.Open(context.Background(), cfg)
	if err != nil {
		t.Fatal(err)
	}

	c.Enter(s, 0)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	backup := filepath.Join(t.TempDir(), "backup")
	if err := os.CopyFS(backup, os.DirFS(cfg.Dir)); err != nil {
		t.Fatal(err)
	}

	cfg.Dir = backup
	s = openOnDisk(t, cfg)
	c.Commit(s, sixty(1))
}

// damages returns the kinds of damage to test. Each one changes the largest file of the
// store that matches a pattern.
func damages() []damage {
	cut := func(part float64) func(string) error {
		return func(path string) error {
			st, err := os.Stat(path)
			if err != nil {
				return err
			}
			return os.Truncate(path, int64(float64(st.Size())*part))
		}
	}

	spoil := func(path string) error {
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		for i := len(b) / 3; i < len(b)/3+min(200, len(b)/3); i++ {
			b[i] ^= 0x5a
		}
		return os.WriteFile(path, b, 0o600)
	}

	var out []damage
	for _, file := range []string{"badger *.vlog", "badger *.sst", "badger MANIFEST", "pebble *.sst", "pebble *.log", "pebble MANIFEST-*", "pebble OPTIONS-*", "pebble marker.manifest.*"} {
		store, pattern, _ := strings.Cut(file, " ")
		for name, do := range map[string]func(string) error{"cut in half": cut(0.5), "emptied": cut(0), "spoilt": spoil, "removed": os.Remove} {
			out = append(out, damage{store, pattern, name, do})
		}
	}
	return out
}

type damage struct {
	store, pattern, name string
	do                   func(path string) error
}

// Files of a store are truncated, damaged or missing. There are three valid results:
// opening fails with a hint, nothing is missing, or signing is paused until the lost
// deltas are back. In all cases, no sequence number is used twice.
func TestDamagedStores(t *testing.T) {
	for _, store := range stores {
		for _, killed := range []bool{false, true} {
			if killed && !tiertest.All(t) {
				continue
			}
			p := newPair(t, store, killed)
			for _, d := range damages() {
				if killed && d.pattern == "*.sst" {
					continue // the store has no table files yet
				}
				if d.store == store {
					t.Run(fmt.Sprintf("%s/%s/%s/killed=%v", store, d.pattern, d.name, killed), func(t *testing.T) { d.happens(t, p) })
				}
			}
		}
	}
}

func (d damage) happens(t *testing.T, p *pair) {
	// The files are restored in place, so that the directory keeps its inode number and does
	// not look like a copy.
	keep := filepath.Join(t.TempDir(), "keep")
	if err := os.CopyFS(keep, os.DirFS(p.cfg.Dir)); err != nil {
		t.Fatal(err)
	}

	path := largest(t, filepath.Join(p.cfg.Dir, "epoch-0", "store", d.pattern))
	if path == "" {
		t.Fatalf("no file is like %s: nothing was damaged", d.pattern)
	}
	if err := d.do(path); err != nil {
		t.Fatal(err)
	}
	defer p.putBack(t, keep)

	s, err := crdtstate.Open(context.Background(), p.cfg)
	if err != nil {
		if pinset.HintOf(err) == "" || !strings.Contains(err.Error(), p.cfg.Dir) {
			t.Errorf("refused, without the place or without what to do: %v", err)
		}
		t.Logf("refused: %v", err)
		return
	}
	defer s.Close()

	want, err := namesOf(p.other)
	if err != nil {
		t.Fatal(err)
	}

	have, err := namesOf(s)
	t.Logf("opened: %v; signing paused: %v; read: %v", s.Summary(), s.SigningPaused(), err)
	differs := len(have) != len(want) || s.Summary().Digest != p.other.Summary().Digest
	noticed := s.SigningPaused() != nil || err != nil
	if differs && !noticed {
		t.Errorf("it opens with another state, and signing is not paused: %v, the other peer has %v", s.Summary(), p.other.Summary())
	}
	if s.SigningPaused() != nil && err == nil {
		p.recovers(t, s)
	}
}

func namesOf(s *crdtstate.State) (names []string, err error) {
	for p, err := range s.Pins(context.Background(), "") {
		if err != nil {
			return nil, err
		}
		names = append(names, p.Name)
	}
	return names, nil
}

func largest(t *testing.T, pattern string) (path string) {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}
	most := int64(-1)
	for _, p := range paths {
		if st, err := os.Stat(p); err == nil && st.Size() > most {
			path = p
			most = st.Size()
		}
	}
	return path
}

// A peer that is the only member has lost acknowledged changes. It reports this, and
// waits for the user to decide. Otherwise, it would unpin the data of the lost pins.
func TestSinglePeerReportsLostChanges(t *testing.T) {
	for _, store := range stores {
		t.Run(store, func(t *testing.T) {
			c := crdtstatetest.New(t, 1)
			cfg := onDisk(t, c, 0, store)
			p := &pair{Cluster: c, cfg: cfg}
			s := p.open(t)
			c.Enter(s, 0)
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}

			epoch := filepath.Join(cfg.Dir, "epoch-0")
			keep := filepath.Join(t.TempDir(), "epoch-0")
			if err := os.CopyFS(keep, os.DirFS(epoch)); err != nil {
				t.Fatal(err)
			}

			s = p.open(t)
			c.Commit(s, sixty(1))
			if err := errors.Join(s.Close(), os.RemoveAll(epoch), os.CopyFS(epoch, os.DirFS(keep))); err != nil {
				t.Fatal(err)
			}

			s = p.open(t)
			if _, err := s.Commit(context.Background(), sixty(2)); pinset.KindOf(err) != pinset.KindUnavailable {
				t.Errorf("it ignores the lost changes: %v", err)
			}
			if h := s.Health(); len(h) != 1 || h[0].Code != "state-incomplete" || !strings.Contains(h[0].Detail, "has only 1 of the 2 changes") {
				t.Errorf("health %+v", h)
			}
			if err := s.CheckPinset(); err != nil {
				t.Errorf("a damaged state may be the last one, but does not answer: %v", err)
			}
			if err := errors.Join(s.Close(), os.Remove(filepath.Join(cfg.Dir, "mark"))); err != nil {
				t.Fatal(err)
			}
			c.Commit(openOnDisk(t, cfg), sixty(2))
		})
	}
}
