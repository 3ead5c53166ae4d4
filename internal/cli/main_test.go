package cli

import (
	"log"
	"os"
	"testing"

	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
)

// TestMain keeps the commands that run without --dir away from the user's own peer and Kubo.
func TestMain(m *testing.M) {
	home, err := os.MkdirTemp("", "pf")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(home)

	for _, name := range disktest.HomeVariables {
		os.Setenv(name, home)
	}
	for _, name := range []string{"PINFOLD_PATH", "PINFOLD_API", "PINFOLD_TOKEN", "PINFOLD_CLUSTER", "IPFS_PATH", "XDG_CONFIG_HOME"} {
		os.Unsetenv(name)
	}

	m.Run()
}
