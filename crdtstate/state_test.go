package crdtstate_test

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/pinset"
)

func TestPinsTravelBetweenMembers(t *testing.T) {
	ctx := context.Background()
	c := crdtstatetest.New(t, 3)
	s := c.All()
	p := crdtstatetest.Pin(1)
	r := c.Commit(s[0], crdtstatetest.PinOp(p))
	if r.Seq != 2 || r.Author != c.ID(0) || !r.Head.Defined() {
		t.Fatalf("receipt %+v", r)
	}

	for _, x := range s[1:] {
		c.Pull(x, s[0])
		got, err := x.Pin(ctx, p.CID, "")
		if err != nil || got.Name != p.Name {
			t.Fatalf("pin %+v, %v", got, err)
		}
		author, seq, err := x.Origin(ctx, p.Key())
		if err != nil || author != c.ID(0) || seq != 2 {
			t.Fatalf("origin %s %d, %v", author, seq, err)
		}
		if x.Summary().Digest != s[0].Summary().Digest || x.Summary().Count != 1 {
			t.Fatalf("summary %v, want %v", x.Summary(), s[0].Summary())
		}
	}

	c.Commit(s[2], crdtstatetest.UnpinOp(p))
	c.Pull(s[0], s[2])
	if _, err := s[0].Pin(ctx, p.CID, ""); pinset.KindOf(err) != pinset.KindNotFound {
		t.Fatalf("after the removal: %v", err)
	}
	if s[0].Summary().Count != 0 {
		t.Fatalf("summary %v", s[0].Summary())
	}
}

func TestStoresReopen(t *testing.T) {
	for _, store := range []string{"badger", "pebble"} {
		t.Run(store, func(t *testing.T) {
			ctx := context.Background()
			c := crdtstatetest.New(t, 1)
			cfg := c.Config(0)
			cfg.Store = store
			cfg.Dir = t.TempDir()
			s, err := crdtstate.Open(ctx, cfg)
			if err != nil {
				t.Fatal(err)
			}

			c.Enter(s, 0)
			for i := range 30 {
				c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(i)))
			}

			want := s.Summary()
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}

			left := filepath.Join(cfg.Dir, "epoch-1") // the same as after a crash during a download
			if err := os.Mkdir(left, 0o700); err != nil {
				t.Fatal(err)
			}

			s = openOnDisk(t, cfg)
			if _, err := os.Stat(left); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("an unfinished epoch after reopening: %v", err)
			}
			if got := s.Summary(); got.String() != want.String() || got.Digest != want.Digest {
				t.Errorf("after reopening %v, want %v", got, want)
			}

			n := 0
			for _, err := range s.Pins(ctx, "") {
				if err != nil {
					t.Fatal(err)
				}
				n++
			}

			if n != 30 {
				t.Errorf("%d pins, want 30", n)
			}
		})
	}
}

// After a crash, the FORMAT file can be missing or empty.
func TestFormatFileMissing(t *testing.T) {
	for name, left := range map[string]string{"no mark": ".new-1", "an empty one": "FORMAT"} {
		t.Run(name, func(t *testing.T) {
			c := crdtstatetest.New(t, 1)
			cfg := c.Config(0)
			cfg.Store = "pebble"
			cfg.Dir = t.TempDir()
			dir := filepath.Join(cfg.Dir, "epoch-0")
			if err := os.MkdirAll(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, left), nil, 0o600); err != nil {
				t.Fatal(err)
			}

			s := openOnDisk(t, cfg)
			c.Enter(s, 0)
			if raw, err := os.ReadFile(filepath.Join(dir, "FORMAT")); err != nil || len(raw) == 0 {
				t.Errorf("the mark is %q, %v", raw, err)
			}
		})
	}
}

func TestMembersAgreeOnTheOriginOfEqualChanges(t *testing.T) {
	c := crdtstatetest.New(t, 2)
	s := c.All()
	p := crdtstatetest.Pin(1)
	c.Pull(s[0], s[1])
	c.Pull(s[1], s[0])
	for _, x := range s {
		c.Commit(x, crdtstatetest.PinOp(p))
	}

	c.Pull(s[0], s[1])
	c.Pull(s[1], s[0])
	for i, x := range s {
		author, _, err := x.Origin(t.Context(), p.Key())
		if want := min(c.ID(0), c.ID(1)); err != nil || author != want {
			t.Errorf("member %d names %s (%v), want %s", i, author, err, want)
		}
	}
}
