package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPinsOfIPFSClusterAreImportedAndNotFollowed(t *testing.T) {
	old := t.TempDir()
	t.Setenv("IPFS_CLUSTER_PATH", old)
	if got := ownPinsFinding(3).Advice; !strings.HasSuffix(got, "follow add node") {
		t.Errorf("advice without ipfs-cluster = %q, want follow add node", got)
	}

	if err := os.WriteFile(filepath.Join(old, "identity.json"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := ownPinsFinding(3).Advice; !strings.HasSuffix(got, "state import FILE") {
		t.Errorf("advice with ipfs-cluster = %q, want state import FILE", got)
	}
}
