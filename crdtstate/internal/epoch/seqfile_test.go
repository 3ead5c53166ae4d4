package epoch

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestSeqFile(t *testing.T) {
	root := t.TempDir()
	open := func(root string) (*SeqFile, uint64, bool) {
		m, seq, moved, err := OpenSeqFile(root)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = m.Close() })
		return m, seq, moved
	}

	m, seq, moved := open(root)
	if seq != 0 || moved {
		t.Errorf("a new file: %d, moved %v", seq, moved)
	}

	for _, n := range []uint64{7, 12345678901234567890, 8} {
		if err := m.Set(n); err != nil {
			t.Fatal(err)
		}
		if _, seq, moved := open(root); seq != n || moved {
			t.Errorf("after %d: %d, moved %v", n, seq, moved)
		}
	}

	copied := filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(copied, os.DirFS(root)); err != nil {
		t.Fatal(err)
	}

	c, seq, moved := open(copied)
	if seq != 8 || !moved {
		t.Errorf("a copy: %d, moved %v", seq, moved)
	}
	if err := c.Set(9); err != nil {
		t.Fatal(err)
	}
	if _, seq, moved := open(copied); seq != 9 || moved {
		t.Errorf("a copy after a write: %d, moved %v", seq, moved)
	}
	if err := os.WriteFile(filepath.Join(root, "mark"), []byte("pinfold mark 1 0"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, seq, moved := open(root); seq != 0 || moved {
		t.Errorf("cut off: %d, moved %v", seq, moved)
	}

	if err := os.WriteFile(filepath.Join(root, "mark"), fmt.Appendf(nil, seqFileFormat, 0, 0, 5), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, seq, moved := open(root); seq != 5 || moved {
		t.Errorf("without inode numbers: %d, moved %v", seq, moved)
	}
}
