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

// Kubo keeps its blocks on a disk image. A copy of the image contains what a power cut at
// this moment would leave on the disk.
func TestKuboAddSurvivesPowerCut(t *testing.T) {
	tiertest.Root(t, "to mount a disk image")
	d := kubotest.Init(t)
	dir := t.TempDir()
	image, blocks := filepath.Join(dir, "image"), filepath.Join(d.Repo, "blocks")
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

	run("truncate -s 200M " + image + "; mkfs.ext4 -q " + image + "; mv " + blocks + " " + dir + "/old")
	mount(image, blocks)
	run("cp -a " + dir + "/old/. " + blocks)
	d.Start()
	c := client(t, d)
	if err := c.Sync(t.Context()); err != nil { // the first call syncs all disks, and later ones only those of Kubo
		t.Fatal(err)
	}

	added := lastAdded(t, c, fileOf(ipfsclienttest.Noise(t.Name(), 3<<20)), pinset.AddOptions{}, "ours")
	if err := c.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}

	run("cp --sparse=always " + image + " " + image + ".cut")
	mount(image+".cut", dir+"/cut")

	size := uint64(0)
	err := filepath.WalkDir(dir+"/cut", func(path string, e os.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".data") {
			return err
		}
		info, err := e.Info()
		if err == nil {
			size += uint64(info.Size())
		}
		return err
	})
	if err != nil || size < added.Size {
		t.Errorf("%d bytes are on the disk, want %d (%v)", size, added.Size, err)
	}
}
