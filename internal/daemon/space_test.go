package daemon

import (
	"testing"

	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/storage/disk"
)

func TestDefaultGiveLeavesTheReserve(t *testing.T) {
	dir := t.TempDir()
	free, err := disk.Free(dir)
	if err != nil {
		t.Fatal(err)
	}

	cfg := config.Defaults()
	cfg.Tracker.Reserve = 2 * free // other programs can free space meanwhile
	if give, err := (Options{Dir: datadir.Dir(dir)}).defaultGive(t.Context(), cfg); err != nil || give != config.SizeOf(config.MinGive) {
		t.Errorf("give = %v, %v; want the least", give, err)
	}
}
