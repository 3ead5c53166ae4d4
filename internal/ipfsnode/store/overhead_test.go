package store

import (
	"context"
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

func TestSmallBlocksStayWithinTheLimitOnDisk(t *testing.T) {
	const limit = 1 << 20
	dir := t.TempDir()
	limited := func(c *Config) { c.CountOverhead, c.Limit = true, func() uint64 { return limit } }
	s := openStore(t, dir, limited)
	ss := s.NewSession()
	for i := 0; ; i++ {
		if err := ss.Put(t.Context(), block(i, 800)); pinset.KindOf(err) == pinset.KindRefused {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}

	ss.End()
	var onDisk uint64
	for _, name := range s.shardNames() {
		err := filepath.Walk(filepath.Join(s.cfg.Dir, name), func(_ string, info fs.FileInfo, err error) error {
			if err == nil {
				onDisk += uint64(disk.Taken(info))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	taken := s.Taken()
	if onDisk > taken || taken > limit || taken < limit/2 {
		t.Errorf("%d bytes are counted and %d are on the disk, with a limit of %d", taken, onDisk, limit)
	}

	for name, before := range map[string]func(){"a restart": func() {}, "a start that counted only sizes": func() { openStore(t, dir).close(t) }} {
		s.close(t)
		before()
		s = openStore(t, dir, limited)
		if err := s.Recover(t.Context()); err != nil || s.Taken() != taken {
			t.Errorf("after %s, %d bytes are counted, want %d: %v", name, s.Taken(), taken, err)
		}
	}
	defer s.close(t)

	for _, err := range s.Collect(t.Context(), func(context.Context) (*BlockSet, error) { return NewBlockSet(), nil }) {
		if err != nil {
			t.Fatal(err)
		}
	}

	if s.Taken() != 0 || len(s.shardNames()) != 0 {
		t.Errorf("without blocks, %d bytes and the directories %v are left", s.Taken(), s.shardNames())
	}
	s.put(t, s.NewSession(), block(0, 800))
}
