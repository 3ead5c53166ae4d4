//go:build secondtier

package daemon_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func TestExFAT(t *testing.T) {
	tiertest.Root(t, "to mount a disk image")
	dir := t.TempDir()
	disk := filepath.Join(dir, "disk")
	shell := func(script string) error {
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		return pinset.Wrap(pinset.KindInternal, err, "%s", out)
	}
	if err := shell(`truncate -s 100M image; mkfs.exfat image; mkdir disk; mount.exfat-fuse "$(losetup -f --show image)" disk`); err != nil {
		t.Skip("needs loop devices and the packages exfatprogs and exfat-fuse:", err)
	}
	defer func() {
		if err := shell(`umount disk; losetup -d "$(losetup -n -O NAME -j image)"`); err != nil {
			t.Error(err)
		}
	}()

	_, err := daemon.Init(t.Context(), daemon.Options{Dir: datadir.Dir(disk)}, "")
	if pinset.KindOf(err) != pinset.KindInvalid || !strings.Contains(err.Error(), "exFAT") {
		t.Errorf("data directory on exFAT: %v", err)
	}

	d, err := daemon.New(t.Context(), daemon.Options{Dir: datadir.Dir(filepath.Join(dir, "data")), Flags: map[string]string{
		"ipfs.node": "embedded", "ipfs.path": disk, "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "network.listen": "/ip4/127.0.0.1/tcp/0", "gateway.listen": "", "api.listen": "", "proxy.listen": "",
	}})
	if err != nil {
		t.Fatalf("data on exFAT: %v", err)
	}
	if notes := d.StartInfo(t.Context()).Notes; len(notes) != 1 || !strings.Contains(notes[0], "cannot fetch anything") {
		t.Errorf("notes for a disk with less than 1 GiB: %q", notes)
	}
	if _, err := os.Stat(filepath.Join(disk, "pinfold-blocks")); err != nil {
		t.Error(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_ = d.Run(ctx)
}
