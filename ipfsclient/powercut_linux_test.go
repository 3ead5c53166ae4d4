//go:build secondtier

package ipfsclient_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// Kubo keeps its repository on a disk image. A copy of the image contains what a power cut at
// this moment would leave on the disk.
func TestKuboAddSurvivesPowerCut(t *testing.T) {
	tiertest.Root(t, "to mount a disk image")
	t.Run("a large add", func(t *testing.T) { addAndCutPower(t, 12<<20, false) })
	t.Run("a small add", func(t *testing.T) { addAndCutPower(t, 600<<10, false) })
	t.Run("a small add of blocks that the owner has not synced", func(t *testing.T) { addAndCutPower(t, 600<<10, true) })
}

func addAndCutPower(t *testing.T, size int, ownerIsFirst bool) {
	d := kubotest.Init(t)
	dir := t.TempDir()
	image := filepath.Join(dir, "image")
	run := func(command string) {
		t.Helper()
		if out, err := exec.Command("sh", "-ec", command).CombinedOutput(); err != nil {
			t.Skipf("%s: %v: %s", command, err, out)
		}
	}

	mount := func(image, at string) {
		t.Helper()
		run("mkdir -p " + at + "; mount -o loop " + image + " " + at)
		t.Cleanup(func() { _ = exec.Command("umount", "-l", at).Run() })
	}

	run("truncate -s 200M " + image + "; mkfs.ext4 -q " + image + "; mv " + d.Repo + " " + dir + "/old")
	mount(image, d.Repo)
	run("mount -o remount,noauto_da_alloc " + d.Repo + "; cp -a " + dir + "/old/. " + d.Repo)
	d.Start()
	c := client(t, d)
	if err := c.Sync(t.Context()); err != nil { // the first call syncs all disks, and later ones only those of Kubo
		t.Fatal(err)
	}

	data := ipfsclienttest.Noise(t.Name(), size)
	if ownerIsFirst {
		if err := os.WriteFile(dir+"/hers", data, 0o600); err != nil {
			t.Fatal(err)
		}
		d.Run("add", dir+"/hers")
	}
	added := lastAdded(t, c, fileOf(data), pinset.AddOptions{}, "ours")
	if err := c.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}

	run("cp --sparse=always " + image + " " + image + ".cut")
	d.Kill()
	run("umount " + d.Repo)
	mount(image+".cut", d.Repo)

	d.Start()
	if d.Run("cat", "--offline", added.CID.String()) != string(data) {
		t.Error("the data is damaged")
	}
	if pins := d.Run("pin", "ls", "--offline"); !strings.Contains(pins, added.CID.String()) {
		t.Errorf("pins = %q, want %s", pins, added.CID)
	}
}
