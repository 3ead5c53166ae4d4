//go:build secondtier

package ipfsclient_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// Kubo keeps its repository on a disk image. A copy of the image contains what a power cut at
// this moment would leave on the disk.
func TestKuboAddSurvivesPowerCut(t *testing.T) {
	tiertest.Root(t, "to mount a disk image")
	add := func(size int, ownerIsFirst bool) storeFunc {
		return func(t *testing.T, d *kubotest.Daemon, c *ipfsclient.Client) map[cid.Cid][]byte {
			data := ipfsclienttest.Noise(t.Name(), size)
			if ownerIsFirst {
				hers := filepath.Join(t.TempDir(), "hers")
				if err := os.WriteFile(hers, data, 0o600); err != nil {
					t.Fatal(err)
				}
				d.Run("add", hers)
			}
			added := lastAdded(t, c, fileOf(data), pinset.AddOptions{}, "ours")
			if err := c.Sync(t.Context()); err != nil {
				t.Fatal(err)
			}
			return map[cid.Cid][]byte{added.CID: data}
		}
	}

	t.Run("a large add", func(t *testing.T) { storeAndCutPower(t, add(12<<20, false)) })
	t.Run("a small add", func(t *testing.T) { storeAndCutPower(t, add(600<<10, false)) })
	t.Run("a small add of blocks that the owner has not synced", func(t *testing.T) { storeAndCutPower(t, add(600<<10, true)) })
	t.Run("a group", func(t *testing.T) { storeAndCutPower(t, storeGroup) })
}

// storeFunc pins files, and returns their contents by their CIDs.
type storeFunc func(*testing.T, *kubotest.Daemon, *ipfsclient.Client) map[cid.Cid][]byte

func storeGroup(t *testing.T, _ *kubotest.Daemon, c *ipfsclient.Client) map[cid.Cid][]byte {
	stored := map[cid.Cid][]byte{}
	var data []blocks.Block
	var pins []pinset.NodePin
	for i := range 8 {
		b := merkledag.NewRawNode(ipfsclienttest.Noise(fmt.Sprint(i), 4000))
		stored[b.Cid()] = b.RawData()
		data = append(data, b)
		pins = append(pins, pinset.NodePin{CID: b.Cid(), Name: fmt.Sprint("ours ", i%2)})
	}
	if err := c.PinGroup(t.Context(), data, pins); err != nil {
		t.Fatal(err)
	}
	return stored
}

func storeAndCutPower(t *testing.T, store storeFunc) {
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

	stored := store(t, d, c)

	run("cp --sparse=always " + image + " " + image + ".cut")
	d.Kill()
	run("umount " + d.Repo)
	mount(image+".cut", d.Repo)

	d.Start()
	pins := d.Run("pin", "ls", "--offline")
	for k, data := range stored {
		if d.Run("cat", "--offline", k.String()) != string(data) {
			t.Errorf("%s is damaged", k)
		}
		if !strings.Contains(pins, k.String()) {
			t.Errorf("pins = %q, want %s", pins, k)
		}
	}
}
