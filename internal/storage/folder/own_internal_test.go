package folder

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/identity"
)

func TestSavedKeyIsOwnDataUnderAnyName(t *testing.T) {
	key, err := identity.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	saved := filepath.Join(t.TempDir(), "download (1).txt")
	letter := filepath.Join(t.TempDir(), "letter.key")
	if err := errors.Join(key.Save(saved), os.WriteFile(letter, []byte(strings.Repeat("x", minKeySize+1)), 0o600)); err != nil {
		t.Fatal(err)
	}

	for path, want := range map[string]bool{saved: true, letter: false} {
		if got := ownData(nil).contains(path); got != want {
			t.Errorf("%s counts as own data: %t, want %t", filepath.Base(path), got, want)
		}
	}
}
