package repair

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

const (
	diskInterval = 15 * time.Second // time between two checks whether the disk is there
	diskTimeout  = 25 * time.Second // time after which a disk that does not answer counts as away
	maxProbes    = 4                // maximum number of blocks that such a check reads
)

// DiskError returns an error that wraps pinset.ErrDiskAway while the node's disk is unmounted or
// has failed, and otherwise nil.
func (n *Node) DiskError() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.away
}

func (n *Node) watchDisk(ctx context.Context) {
	for after := ""; wait.Sleep(ctx, diskInterval) == nil; {
		err := n.checkDisk(ctx) // the tracker reports the result
		if err == nil && n.cfg.SampleOften {
			after = n.sampleNext(ctx, after)
		}
	}
}

// sampleNext reads a random path in one of the next copies after a key, which is probably not
// cached. It returns the key at which to continue.
func (n *Node) sampleNext(ctx context.Context, after string) string {
	ctx, cancel := context.WithTimeout(ctx, blockTimeout)
	defer cancel()
	page, last := n.nextPins(ctx, after)
	rand.Shuffle(len(page), func(i, j int) { page[i], page[j] = page[j], page[i] })
	for _, pin := range page {
		if l, held := n.held(ctx, pin.CID); held {
			_ = n.sample(ctx, l.CID, l.Mode, 0) // after a loss, it has all copies checked
			break
		}
	}
	return last
}

// nextPins returns some pins after a key, and the key of the last one, or "" at the end of the pinset.
func (n *Node) nextPins(ctx context.Context, after string) (page []pinset.Pin, last string) {
	for p, err := range n.cfg.Pins(ctx, after) {
		if err != nil {
			break
		}
		if page = append(page, p); len(page) == 256 {
			return page, p.Key()
		}
	}
	return page, ""
}

// askNode calls Config.CheckDisk, which never returns if the device hangs.
func (n *Node) askNode(ctx context.Context) error {
	select {
	case result := <-n.diskCall.DoChan("", func() (any, error) { return nil, n.cfg.CheckDisk() }):
		return result.Err
	case <-time.After(diskTimeout):
		return pinset.Errorf(pinset.KindUnavailable, "%w: it has not answered for %s", pinset.ErrDiskAway, pinset.FormatDuration(diskTimeout)).
			WithHint("check the disk and its cable. pinfold continues by itself when the disk answers")
	case <-ctx.Done():
		return ctx.Err()
	}
}

// checkDisk finds out whether the disk is there, and tells the tracker if that has changed. It
// also returns an error if the node does not answer.
func (n *Node) checkDisk(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, blockTimeout)
	defer cancel()
	err := n.probeDisk(limited)
	if err != nil && !errors.Is(err, pinset.ErrDiskAway) {
		return err
	}

	n.mu.Lock()
	changed := (n.away == nil) != (err == nil)
	n.away = err
	n.mu.Unlock()
	if !changed {
		return err
	}

	const warning = "the copies on this computer do not count until the disk of the IPFS node is back"
	if err != nil {
		n.cfg.Log.Error(warning, "err", err)
	} else {
		n.cfg.Log.Info("the disk of the IPFS node is back", logs.Ends(warning))
	}

	n.nextGeneration()
	_ = n.cfg.Tracker.RecoverAll(ctx) // never returns an error
	return err
}

// probeDisk takes the disk for away if the node can neither read the first block of some pins nor store a new
// block. If one of these works, the unreadable blocks are gone for another reason. They say nothing about the
// disk, so probeDisk drops them as probes.
func (n *Node) probeDisk(ctx context.Context) error {
	if n.cfg.CheckDisk != nil {
		return n.askNode(ctx)
	}
	n.mu.Lock()
	probes := slices.Clone(n.probes)
	n.mu.Unlock()
	if len(probes) == 0 {
		return nil
	}

	for i, k := range probes {
		_, err := n.read(ctx, k)
		if err == nil {
			n.dropProbes(probes[:i])
		}
		if !ipfsclient.IsLost(err) {
			return err
		}
	}

	err := n.storeTestBlock(ctx)
	if ipfsclient.IsLost(err) {
		return pinset.Errorf(pinset.KindUnavailable, "%w: %v", pinset.ErrDiskAway, err).
			WithHint("connect and mount the disk of your IPFS node, and restart the node if that is not enough. pinfold then continues by itself")
	}
	if err == nil {
		n.dropProbes(probes)
	}
	return err
}

// storeTestBlock stores a few bytes that the node has never seen, and reads them again.
func (n *Node) storeTestBlock(ctx context.Context) error {
	data := fmt.Appendf(nil, "pinfold %d", time.Now().UnixNano())
	k := cid.NewCidV1(cid.Raw, blocks.NewBlock(data).Multihash())
	block, _ := blocks.NewBlockWithCid(data, k) // the hash is right
	if err := n.ImportBlocks(ctx, batch.Of(block), ipfsclient.ImportOptions{NotUpload: true}); err != nil {
		return err
	}
	_, err := n.LocalBlock(ctx, k)
	return err
}

// offerProbe notes a pinned block, if probeDisk needs another one.
func (n *Node) offerProbe(k cid.Cid) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.probes) == maxProbes || slices.Contains(n.probes, k) {
		return
	}
	if _, inline := inlineData(k); !inline {
		n.probes = append(n.probes, k)
	}
}

func (n *Node) dropProbes(gone []cid.Cid) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.probes = slices.DeleteFunc(n.probes, func(k cid.Cid) bool { return slices.Contains(gone, k) })
}
