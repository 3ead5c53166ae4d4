package repair

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/dustin/go-humanize/english"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// drop is a call of Config.DropDamaged.
type drop struct {
	done chan struct{}
	err  error
}

// dropDamaged makes the node delete a damaged block, if the members can replace it. The node
// reads all its blocks for that, so it continues in the background if ctx ends.
func (n *Node) dropDamaged(ctx context.Context, root, k cid.Cid) error {
	if _, err := n.cfg.Block(ctx, root, k); err != nil || n.cfg.DropDamaged == nil {
		return err
	}
	if n.dropReference(ctx, k) {
		return nil
	}

	n.mu.Lock()
	d := n.dropping
	running := n.dropping != nil
	if !running {
		d = &drop{done: make(chan struct{})}
		n.dropping = d
	}

	n.mu.Unlock()
	if !running {
		n.tasks.Go(n.tasks.Context(), func(ctx context.Context) {
			defer close(d.done)
			d.err = n.dropAll(ctx)
			n.mu.Lock()
			defer n.mu.Unlock()
			n.dropping = nil
		})
	}

	select {
	case <-d.done:
		return d.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// dropReference reports whether a block was in a file of the node's owner, and is forgotten now.
func (n *Node) dropReference(ctx context.Context, k cid.Cid) bool {
	if n.cfg.DropReference == nil || n.cfg.DropReference(ctx, k) != nil { // most nodes have no such blocks, and refuse
		return false
	}
	_, err := n.read(ctx, k)
	return pinset.KindOf(err) == pinset.KindNotFound
}

// Kubo can only delete all its damaged blocks at once. A block with one wrong byte is better than none, and a missing one
// stops Kubo's garbage collection. So on a node with an owner, nothing is deleted unless members can replace everything.

// irreplaceable is the damaged blocks that keep a repair from deleting any.
type irreplaceable struct {
	blocks []cid.Cid
	pins   []string // of the owner
}

var errIrreplaceable = errors.New("the IPFS node has further damaged blocks, which no member can replace")

func (n *Node) dropAll(ctx context.Context) error {
	if !n.HasOwner() {
		return n.cfg.DropDamaged(ctx)
	}
	roots := n.rootsOfLost(ctx)
	replacement := func(k cid.Cid) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, blockTimeout)
		defer cancel()
		return n.cfg.Block(ctx, roots[string(k.Hash())], k)
	}
	isInTheWay := func(k cid.Cid) bool {
		if _, err := n.read(ctx, k); err == nil || pinset.KindOf(err) == pinset.KindNotFound {
			return false
		}
		_, err := replacement(k)
		return err != nil
	}
	if old := n.obstacle.Load(); old != nil && slices.ContainsFunc(old.blocks, isInTheWay) { // a search reads the whole disk
		return errIrreplaceable
	}

	var damaged, inTheWay []cid.Cid
	for k, err := range n.Node.Verify(ctx) {
		if err != nil {
			return err
		}
		damaged = append(damaged, k)
		if isInTheWay(k) {
			inTheWay = append(inTheWay, k)
			n.SearchFor(k) // a shard can be computed once its copy is known
		}
	}
	if len(inTheWay) > 0 {
		n.obstacle.Store(&irreplaceable{inTheWay, n.ownersPinsWith(ctx, inTheWay)})
		return errIrreplaceable
	}

	n.obstacle.Store(nil)
	if err := n.cfg.DropDamaged(ctx); err != nil {
		return err
	}
	for _, k := range damaged { // the repairs fetch those of the copies
		if roots[string(k.Hash())].Defined() {
			continue
		}
		if data, err := replacement(k); err == nil {
			block, _ := blocks.NewBlockWithCid(data, k)                                         // the hash is right
			_ = n.ImportBlocks(ctx, batch.Of(block), ipfsclient.ImportOptions{NotUpload: true}) // after an error, Kubo can still fetch it
		}
	}
	return nil
}

// rootsOfLost returns a damaged copy for each block that one has lost, by multihash.
func (n *Node) rootsOfLost(ctx context.Context) map[string]cid.Cid {
	n.mu.Lock()
	keys := slices.Collect(maps.Keys(n.damaged))
	n.mu.Unlock()

	var mu sync.Mutex
	roots := map[string]cid.Cid{}
	for _, key := range keys {
		root, _ := cid.Decode(path.Base(key))                                                                        // keyOf has made it
		_ = n.walk(ctx, root, pinset.Recursive, func(_ context.Context, k cid.Cid, data []byte, lost error) []byte { // what this misses has no root
			if lost != nil {
				mu.Lock()
				defer mu.Unlock()
				roots[string(k.Hash())] = root
				return nil
			}
			return data
		})
	}
	return roots
}

// ownersPinsWith names the owner's pins that contain one of some blocks.
func (n *Node) ownersPinsWith(ctx context.Context, damaged []cid.Cid) (names []string) {
	isDamaged := map[string]bool{}
	for _, k := range damaged {
		isDamaged[string(k.Hash())] = true
	}

	var owners []pinset.NodePin // a listing must not wait for the walks
	for pin, err := range n.Node.Pins(ctx) {
		if err == nil && n.itemOf(ctx, pin.CID) == pin.CID && wrapper.MarkIn(pin.Name) == "" && !batch.IsRoot(pin.CID) {
			owners = append(owners, pin)
		}
	}

	for _, pin := range owners {
		err := dagwalk.Walk(ctx, pin.CID, parallel, dagwalk.Set{}.Visit, func(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
			if isDamaged[string(l.CID.Hash())] {
				return nil, errIrreplaceable
			}
			if l.CID.Type() == cid.Raw || pin.Mode == pinset.Direct {
				return nil, nil
			}
			links, _, _ := n.LocalLinks(ctx, l.CID) // a pin that is incomplete is not for that reason named
			return links, nil
		})
		if errors.Is(err, errIrreplaceable) {
			names = append(names, strings.TrimSpace(pin.CID.String()+" "+pin.Name))
		}
	}
	return names
}

func (n *Node) obstacleHealth() []health.Finding {
	const namedPins = 5
	o := n.obstacle.Load()
	if o == nil || !n.hasDamage() {
		return nil
	}

	detail := fmt.Sprintf("%s, such as %s", english.Plural(len(o.blocks), "block", ""), o.blocks[0])
	if len(o.pins) > 0 {
		detail += fmt.Sprintf("; in %s of yours: %s", english.Plural(len(o.pins), "pin", ""), strings.Join(o.pins[:min(len(o.pins), namedPins)], ", "))
	}
	return []health.Finding{kindRepairBlocked.Found(nil).Because(detail)}
}
