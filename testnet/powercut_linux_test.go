//go:build secondtier

package testnet_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"golang.org/x/sys/unix"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// startOnImage starts a peer with the default settings that has its directory on ext4. After a power cut,
// restart mounts that again, and starts the peer.
func startOnImage(t *testing.T) (p *testnet.Peer, restart func()) {
	tiertest.Root(t, "to mount a disk image")
	dir := testnettest.NewDir(t)
	image, disk := filepath.Join(dir, "image"), filepath.Join(dir, "p1")
	run := func(command string) error {
		out, err := exec.Command("sh", "-ec", command).CombinedOutput()
		if err != nil {
			t.Logf("%s: %s", command, out)
		}
		return err
	}

	mount := "mount -o loop " + image + " " + disk
	if err := run("mkdir -p " + disk + "; truncate -s 16G " + image + "; mkfs.ext4 -q " + image + "; " + mount); err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { _ = run("umount -l " + disk) })

	net, err := testnet.Start(t.Context(), testnet.Options{Peers: 1, Dir: dir, Keep: true, Exe: testnettest.Exe, Give: "1GB"})
	must(t, err)
	t.Cleanup(func() { net.Close() })
	p = net.Peers[0]
	if found, _ := filepath.Glob(filepath.Join(disk, "clusters/*/state/*/store/*.vlog")); len(found) == 0 {
		t.Fatal("the default store is not badger")
	}

	return p, func() {
		must(t, run("umount "+disk+"; "+mount))
		must(t, p.Start(t.Context()))
	}
}

// The first cut comes after a batch. Before the second one, an orderly stop has saved a checkpoint.
func TestPowerCutDuringAScanLeavesNoMissingBlock(t *testing.T) {
	p, restart := startOnImage(t)
	folder := filepath.Join(t.TempDir(), "archive")
	for i := range 200 {
		must(t, os.MkdirAll(filepath.Join(folder, fmt.Sprint(i/20)), 0o700))
		writeNoise(t, filepath.Join(folder, fmt.Sprint(i/20), fmt.Sprint(i)), 100*64)
	}
	written := time.Now()
	kubotest.Eventually(t, tiertest.Hang, "the index trusts the dates of the files", func() error {
		if age := time.Since(written); age < 3*time.Second {
			return fmt.Errorf("they are %s old", age)
		}
		return nil
	})
	source := follow.SourceRequest{Source: folder, Folder: follow.FolderOptions{Chunker: "size-64"}} // so that 50 files make a batch

	for _, percent := range []uint64{30, 60, 80} {
		scanUntil(t, p, source, percent)
		if percent == 60 {
			must(t, p.Stop(t.Context()))
		} else {
			must(t, errors.Join(cutPower(p.Dir), p.Kill()))
		}
		restart()
	}

	_, err := p.Client.Call(t.Context(), follow.Add, api.BodyOf(source))
	must(t, errors.Join(err, cutPower(p.Dir), p.Kill()))
	restart()
	expectFolder(t, p, folder)
}

func TestAcknowledgedFilesSurvivePowerCuts(t *testing.T) {
	p, restart := startOnImage(t)
	acknowledged := map[cid.Cid][]byte{}
	for cut := range 5 {
		addUntilCut(t, p, acknowledged, 20+10*cut)
		restart()

		for k, want := range acknowledged {
			_, _, unpinned := p.Client.PinOf(t.Context(), k, "")
			got, err := testnettest.Read(t.Context(), p, k)
			if err := errors.Join(unpinned, err); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("cut %d: %s is lost: %v", cut, k, err)
			}
		}
	}
}

// addUntilCut adds files from several clients, and notes those that the peer acknowledges. After
// count of them, it cuts the power and kills the peer.
func addUntilCut(t *testing.T, p *testnet.Peer, acknowledged map[cid.Cid][]byte, count int) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var mu sync.Mutex
	var clients sync.WaitGroup
	enough := len(acknowledged) + count

	for range 4 {
		clients.Go(func() {
			for ctx.Err() == nil {
				content := []byte(testnettest.NewSecret())
				k, err := addFile(ctx, p, content)

				mu.Lock()
				if err == nil {
					acknowledged[k] = content
				} else if ctx.Err() == nil {
					t.Error(err)
					cancel()
				}
				if len(acknowledged) >= enough && ctx.Err() == nil {
					cancel()
					if err := cutPower(p.Dir); err != nil {
						t.Error(err)
					}
				}
				mu.Unlock()
			}
		})
	}
	clients.Wait()
	must(t, p.Kill())
}

func addFile(ctx context.Context, p *testnet.Peer, content []byte) (k cid.Cid, err error) {
	for added, err := range p.Client.Add(ctx, files.NewMapDirectory(map[string]files.Node{string(content): files.NewBytesFile(content)}), nil) {
		if err == nil && added.CID != nil {
			k, err = cid.Decode(*added.CID)
		}
		if err != nil {
			return k, err
		}
	}
	return k, nil
}

// cutPower shuts a file system down without flushing its data or its journal, as xfstests does.
func cutPower(mountPoint string) error {
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN and EXT4_GOING_FLAGS_NOLOGFLUSH
	f, err := os.Open(mountPoint)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.IoctlSetPointerInt(int(f.Fd()), shutdown, noLogFlush)
}
