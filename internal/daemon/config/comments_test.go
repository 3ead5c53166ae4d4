package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/api"
)

// The owner's comments in config.toml stay when a setting is saved.
func TestOwnCommentsStay(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.toml")
	text := `# my archive
version = 1
# call me # anything
name = "ann # not a comment" # since 2026

# the big disk
[tracker]
# slow line
concurrency = 3 # was 8
# fine as it is
outage = "10m0s"

[ipfs]
listen = [ # my ports
  "/ip4/0.0.0.0/tcp/1", # the first
]
# the end
`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	save := func() string {
		t.Helper()
		cfg, err := Load(path, Defaults())
		if err != nil {
			t.Fatal(err)
		}

		cfg.Give = SizeOf(5e9)
		cfg.Tracker.Concurrency = 8
		cfg.IPFS.Listen = []string{"/ip4/0.0.0.0/tcp/2"}
		cfg.IPFS.Public = false
		if err := Save(path, Defaults(), cfg, api.ConfigChange{}); err != nil {
			t.Fatal(err)
		}

		out, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(out)
	}

	got := save()
	want := strings.NewReplacer("\n\n# the big", "\n# disk space that this computer lends to the cluster; with '0', it stores nothing\ngive = 5000000000\n\n# the big", "concurrency = 3", "concurrency = 8",
		"listen = [ # my ports\n  \"/ip4/0.0.0.0/tcp/1\", # the first\n]", "listen = [\"/ip4/0.0.0.0/tcp/2\"] # my ports # the first\n# let the embedded node give data to everyone on the Internet if the cluster's policy 'public' allows it; false means only to members. With false, the cluster's IPFS node takes nothing from this computer, not even from Kubo\npublic = false").Replace(text)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("file (-want +got):\n%s", diff)
	}
	if again := save(); again != got {
		t.Errorf("saving again changes the file:\n%s\nto\n%s", got, again)
	}
}
