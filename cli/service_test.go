package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pinfold/pinfold/daemon/datadir"
	"github.com/pinfold/pinfold/internal/disk/disktest"
)

func TestServiceNeedsPermanentProgram(t *testing.T) {
	temporary, err := filepath.EvalSymlinks(os.TempDir())
	if err != nil {
		t.Fatal(err)
	}

	for program, permanent := range map[string]bool{
		"/usr/local/bin/pinfold":                                 true,
		"/Users/alice/Library/Caches/go-build/3f/3f21-d/pinfold": false, // path of a program that was started with go run
		filepath.Join(temporary, "pinfold-1.0/pinfold"):          false,
		filepath.Join(temporary+"ary", "pinfold/pinfold"):        true,
	} {
		if err := checkPermanent(program); (err == nil) != permanent {
			t.Errorf("%s: %v", program, err)
		}
	}
}

func TestEachDirectoryHasItsOwnService(t *testing.T) {
	home := disktest.TempHome(t)
	t.Setenv("PINFOLD_PATH", "")
	def := serviceConfig(datadir.Dir(filepath.Join(home, ".pinfold")), false).Name
	second, third := serviceConfig("/a", false).Name, serviceConfig("/b", false).Name
	if def != "pinfold" || second == def || second == third {
		t.Errorf("names of the services: %s, %s, %s", def, second, third)
	}
}
