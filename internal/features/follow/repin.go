package follow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/internal/work/stall"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// A Kubo that a source has not scanned before has lost nothing. So no scan of it counts until it has got the saved
// pins back, or the user has declined that. The answer is stored, so the work goes on after an interruption.

// repinAnswer is the user's answer for one Kubo.
type repinAnswer struct {
	Node peer.ID `json:"node,omitempty"` // empty until the pass after the request
	Yes  *bool   `json:"yes,omitempty"`
}

// meetNode puts the saved pins on a Kubo that is new to the source, and adds them to those that it has listed.
func (s *source) meetNode(ctx context.Context, m *memory, existing []pinset.Pin, listed map[string]pinset.NodePin, force bool) error {
	node, closeNode, err := s.openNode()
	if err != nil {
		return err
	}
	defer func() { _ = closeNode() }()
	if s.at.Path == "" && !node.HasOwner() { // only pinfold pins there
		return nil
	}
	id, err := node.Identity(ctx)
	if err != nil {
		return err
	}

	isKnown := m.Node == id.Peer || m.Node == "" && (s.local.get(s.name).Kind != "" && s.at.Repin.Yes == nil || !m.HighWaterMarks.isMissing())
	m.Node = id.Peer
	s.at.Repin.Node = cmp.Or(s.at.Repin.Node, id.Peer)
	answer := s.at.Repin.Yes
	if s.at.Repin.Node != id.Peer {
		answer = nil
	}
	if isKnown || force || answer != nil && !*answer {
		return nil
	}

	facts := &pinFacts{source: *s, ctx: ctx}
	var bytes uint64
	lacking := slices.DeleteFunc(slices.Clone(existing), func(p pinset.Pin) bool {
		_, has := listed[p.Key()]
		return has || !isListed(p) || !s.isByUser(ctx, p.Key()) || facts.size(p) == 0 && facts.reported(p).Copies == 0
	})
	for _, p := range lacking {
		if s.hasCopyThere(ctx, p) {
			continue
		}
		size := facts.size(p)
		if size == 0 { // no holder has published it
			held, _ := s.askCopies(ctx, p) // a holder that does not answer sends no data either
			size = held.size
		}
		bytes += size
	}
	if len(lacking) == 0 || facts.err != nil {
		return facts.err
	}

	again := func(flag string) pinset.Action {
		return pinset.DoFollowAdd.With(flag, "--name", shell.Quote(s.name), shell.Quote(s.nodeText()))
	}
	if answer == nil {
		return pinset.Errorf(pinset.KindConflict, "this Kubo lacks %s that the cluster has saved from your earlier one (%s to fetch)", counted(len(lacking), "pin"), pinset.FormatSize(bytes)).
			WithCause(pinset.ErrLacksPins).WithHint("to pin them there again: %s\nTo go on without them: %s", again("--repin"), again("--repin=false"))
	}
	if err := cmp.Or(s.checkNodeHasRoom(ctx, node, bytes), s.defineIfAsked(ctx)); err != nil {
		return err
	}

	progress.StepOfItems(ctx, StepFetching, len(lacking))
	var failed error
	for _, p := range lacking {
		if err := s.pinAgain(ctx, node, p); err != nil {
			failed = cmp.Or(failed, fmt.Errorf("pin %q again: %w", cmp.Or(p.Name, p.CID.String()), err))
		}
		listed[p.Key()] = pinset.NodePin{CID: p.CID, Mode: p.Mode, Name: p.Name}
		progress.File(ctx)
	}
	if failed != nil {
		return pinset.Errorf(pinset.KindConflict, "%w", failed).WithHint("pinfold tries again by itself. To go on without the rest: %s", again("--repin=false"))
	}
	return nil
}

// nodeText returns the source as its user types it.
func (s source) nodeText() string {
	if s.at.Path == "" {
		return KindNode
	}
	return KindNode + ":" + s.at.Path
}

// hasCopyThere reports whether the followed node has the data of a pin already, as this peer's copy.
func (s source) hasCopyThere(ctx context.Context, p pinset.Pin) bool {
	held, err := s.cfg.PinOf(ctx, p.CID)
	return s.at.Path == "" && err == nil && !held.Incomplete && held.Mode <= p.Mode
}

func (s source) checkNodeHasRoom(ctx context.Context, node ipfsclient.Node, bytes uint64) error {
	stat, err := node.RepoStat(ctx)
	room := stat.Free - min(stat.Free, s.cfg.Reserve)
	if stat.Free == 0 { // its disk is on another computer
		room = stat.Max - min(stat.Max, stat.Used)
	}
	if err != nil || bytes <= room || stat.Free+stat.Max == 0 {
		return err
	}
	return pinset.NoSpace("the pins need %s, and Kubo has room for %s", pinset.FormatSize(bytes), pinset.FormatSize(room)).
		WithHint("free some space on its disk, or raise its setting Datastore.StorageMax")
}

// pinAgain sends the blocks itself, because the members serve no Kubo of a private cluster.
func (s source) pinAgain(ctx context.Context, node ipfsclient.Node, p pinset.Pin) error {
	ctx, cancel := context.WithCancel(item.FromMembers.Context(ctx))
	defer cancel()
	uploads := new(pinset.PendingUploads)
	defer uploads.Done(0) // the data is the owner's

	if !s.hasCopyThere(ctx, p) {
		err := node.ImportBlocks(ctx, func(put func(blocks.Block) error) error { return s.sendBlocks(ctx, p, put) },
			ipfsclient.ImportOptions{NotUpload: true, Pending: uploads})
		if err != nil {
			return err
		}
	}
	if _, err := node.PinOf(ctx, p.CID); err == nil || pinset.KindOf(err) != pinset.KindNotFound { // she has pinned it meanwhile
		return err
	}
	return node.Pin(ctx, p.CID, pinset.PinOptions{Mode: p.Mode, Name: p.Name, Stored: true})
}

func (s source) sendBlocks(ctx context.Context, p pinset.Pin, put func(blocks.Block) error) error {
	const parallel = 16
	dag := s.cfg.Reader(ctx, p.CID)
	var putting sync.Mutex
	return dagwalk.Walk(ctx, p.CID, parallel, cid.NewSet().Visit, func(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
		nd, err := dag.Get(ctx, l.CID)
		if err != nil {
			return nil, err
		}
		stall.Progress(ctx)

		putting.Lock()
		defer putting.Unlock()
		if err := put(nd); err != nil || p.Mode == pinset.Direct {
			return nil, err
		}
		return dagwalk.Links(l.CID, nd.RawData())
	})
}
