//go:build secondtier

package ipfsnode

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
)

func TestAnotherProcessIsBlamedOnlyForItsLock(t *testing.T) {
	tiertest.Second(t, "waits in real time")
	t.Parallel()
	locked, damaged := t.TempDir(), t.TempDir()
	other, err := openPins(locked)
	if err != nil {
		t.Fatal(err)
	}
	defer other.db.Close()
	if err := os.WriteFile(filepath.Join(damaged, "pins.db"), []byte("no database"), 0o600); err != nil {
		t.Fatal(err)
	}

	for dir, want := range map[string]bool{locked: true, damaged: false} {
		_, err := New(Config{Dir: dir, Log: slog.New(slog.DiscardHandler)})
		if err == nil || strings.Contains(err.Error(), "another process") != want {
			t.Errorf("locked: %t, but the error is %v", want, err)
		}
	}
}
