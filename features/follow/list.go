package follow

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/cluster/ask"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/internal/exportdag"
	"github.com/pinfold/pinfold/internal/parts"
	"github.com/pinfold/pinfold/internal/stall"
	"github.com/pinfold/pinfold/pinset"
)

// A volunteer follows the published state of another cluster, and keeps the items that fit. This
// file reads the list, which a stranger has written. share.go chooses the items.

const (
	listBlockTimeout = 2 * time.Minute
	parallelReads    = 8 // number of manifests that are read at the same time
)

// ListName returns the name of the source that Volunteer defines. The error is KindInvalid unless
// the address is /ipns/KEY or /ipns/DOMAIN.
func ListName(address string) (string, error) {
	if !strings.HasPrefix(address, "/ipns/") {
		return "", pinset.Invalid("%q is not the name of a published list", address).
			WithHint("use the name that %q has printed there. It begins with /ipns/", pinset.DoStatePublish.Elsewhere())
	}
	_, _, name, err := parseSource(address, "")
	return shorten(name, maxName), err
}

// Volunteer follows the list at /ipns/NAME. Unlike AddSource, it leaves the first pass to Run.
func (f *Follower) Volunteer(ctx context.Context, address string) error {
	s, err := f.newSource(SourceRequest{Source: KindList + ":" + address})
	if err != nil {
		return err
	}
	return s.define(ctx)
}

// IsVolunteer reports whether this peer follows a list.
func (f *Follower) IsVolunteer() bool {
	return slices.ContainsFunc(f.defined(), func(s source) bool { return s.def.kind() == KindList && s.isWatchedHere() })
}

// listInputs contains what a choice depends on. While it stays the same, a pass need not read the
// list.
type listInputs struct {
	root  cid.Cid
	space uint64
	pins  int
}

// passList brings this peer's share of a published archive up to date.
func (s source) passList(ctx context.Context, force bool) error {
	existing, err := s.pins(ctx)
	if err != nil {
		return err
	}

	lists := slices.DeleteFunc(slices.Clone(existing), func(p pinset.Pin) bool { return !isList(p) })
	named := s
	named.def.Source = s.at.Path
	found, err := named.readName(ctx, lists)
	if err != nil {
		return err
	}

	space, err := s.spaceForList(ctx)
	if err != nil || !force && s.planned == (listInputs{found.root, space, len(existing)}) {
		return err
	}

	template, err := s.template(true)
	if err != nil {
		return err
	}

	a, err := s.readList(ctx, found.root)
	if err != nil {
		return err
	}

	choice := s.local.readChoice(s.name)
	choice.noteRemovals(existing)
	a.removed = choice.Removed

	now := s.members.Now()
	own := a.pin(found, template, lists, space, now)
	changed := planShare(a, existing, own, shareRules{
		self: s.members.ID(), space: space, overhead: itemOverhead, template: template, percent: s.members.Authority().Policy().MassRemoval, force: force,
		soon: now.Add(time.Minute), afterHold: now.Add(s.def.hold() + time.Second),
	})
	if err := s.commit(ctx, existing, changed); err != nil {
		return err
	}

	s.planned = listInputs{}
	after, err := s.pins(ctx)
	if err != nil {
		return err
	}

	choice.noteKept(after)
	if err := s.local.writeChoice(s.name, choice); err != nil {
		return err
	}
	if len(a.unread) == 0 {
		s.planned = listInputs{found.root, space, len(after)}
	}
	return nil
}

// spaceForList returns the bytes that this peer lends, without those of the cluster's other pins.
// It leaves a little free for the blocks of the next list.
func (s source) spaceForList(ctx context.Context) (uint64, error) {
	self, _ := s.members.Authority().Member(s.members.ID())
	space := self.Lent - self.Lent/100
	for p, err := range s.cfg.State.QueryPins(ctx, pinset.PinQuery{}) {
		if err != nil {
			return 0, err
		}
		if p.Owner == s.owner() || !slices.Contains(s.cfg.Pins.Allocate(p), self.Peer) {
			continue
		}
		size, err := s.cfg.State.Size(ctx, p.CID)
		if err != nil {
			return 0, err
		}
		space -= min(space, cmp.Or(size, p.Size))
	}
	return space, nil
}

// archive is a published state, as far as a volunteer needs it.
type archive struct {
	name   string
	size   uint64          // size of the list itself, in bytes
	items  map[string]item // by their keys as pins of the default owner
	unread map[string]bool // manifests that nobody has sent

	removed map[string]bool // keys of the items that the volunteer has removed
}

// item is a pin of an archive, or a part of a split pin.
type item struct {
	cid      cid.Cid
	name     string
	mode     pinset.Mode
	size     uint64 // 0 if no member has fetched the item yet
	manifest string // "" unless the item is a part
	isIndex  bool   // whether other parts cannot be read without this one
}

// add adds an item. Of several pins of a CID, the one that keeps the most counts.
func (a *archive) add(it item) {
	key := pinset.Key(it.cid, "")
	if old, ok := a.items[key]; !ok || it.mode < old.mode || it.mode == old.mode && (it.size > old.size || it.size == old.size && it.manifest < old.manifest) {
		a.items[key] = it
	}
}

// readList fetches a published state. It needs no signature, because the name vouches for the
// root, and the root for all other blocks.
func (s source) readList(ctx context.Context, root cid.Cid) (*archive, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a, dag := &archive{items: map[string]item{}, unread: map[string]bool{}}, s.cfg.Reader(ctx, root)
	get := func(k cid.Cid) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, listBlockTimeout)
		defer cancel()
		defer stall.Progress(ctx)
		nd, err := dag.Get(ctx, k)
		if err != nil {
			return nil, pinset.Errorf(pinset.KindUnavailable, "fetch the published list: %v", err)
		}
		a.size += uint64(len(nd.RawData()))
		return nd.RawData(), nil
	}

	split, lines := map[string]pinset.Pin{}, 0
	for line, err := range exportdag.Read(get, root) {
		if err != nil {
			return nil, err
		}
		lines++
		if lines > exportdag.MaxPins+2 {
			return nil, pinset.Invalid("the published list has more than %d pins", exportdag.MaxPins)
		}
		if head := (api.ExportHead{}); lines == 1 && json.Unmarshal(line, &head) == nil {
			a.name = shorten(ask.Clean(head.Name), pinset.MaxName)
			continue
		}

		var listed api.Pin
		err := json.Unmarshal(line, &listed) // ignores unknown fields, because the archive may have a newer version of pinfold
		listed.Normalise()
		switch p := listed.Pin; {
		case err != nil, p.Validate() != nil, p.CID.Type() == cid.Libp2pKey, p.Expired(s.members.Now()): // the last line is no pin, either
		case p.IsRow(): // the list also has its target and its folders
		case !p.Split:
			a.add(item{cid: p.CID, name: p.Name, mode: p.Mode, size: p.Size})
		case p.Manifest != "":
			split[p.Manifest] = p
		}
	}

	s.readManifests(ctx, a, split)
	if len(a.items) == 0 && ctx.Err() == nil {
		return nil, pinset.NotFound("the published list has no items that can be read")
	}
	return a, ctx.Err()
}

// readManifests adds the parts of split pins. It leaves out parity shards, because no IPFS node
// can read a file from them.
func (s source) readManifests(ctx context.Context, a *archive, split map[string]pinset.Pin) {
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(parallelReads)
	for _, manifest := range slices.Sorted(maps.Keys(split)) {
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, listBlockTimeout)
			defer cancel()
			p := split[manifest]
			root, _ := cid.Decode(manifest) // Validate has checked it
			defer stall.Progress(ctx)
			listed, err := parts.ReadManifest(ctx, s.cfg.Reader(ctx, root), p)
			mu.Lock()
			defer mu.Unlock()

			if err != nil {
				s.members.Log().Debug("cannot read the parts of a split pin, will retry", "source", s.name, "cid", p.CID, "err", err)
				a.unread[manifest] = true
			}

			name := shorten("part of "+cmp.Or(p.Name, p.CID.String()), pinset.MaxName)
			for _, l := range listed {
				if int(l.Shard) <= p.Raid.Data() && len(a.items) < exportdag.MaxPins {
					a.add(item{cid: l.CID, name: name, size: l.Size, manifest: manifest, isIndex: l.Index})
				}
			}
			return nil
		})
	}
	_ = g.Wait() // the functions return no errors
}

func isList(p pinset.Pin) bool { return p.Noted().List }

// pin returns the pin of the list itself. It carries the IPNS record, so volunteers keep the name
// alive. It keeps only the root block if the list would take more than a tenth of the space.
func (a *archive) pin(found content, template pinset.Pin, lists []pinset.Pin, space uint64, now time.Time) pinset.Pin {
	template.Name, template.Size = shorten(fmt.Sprintf("list of %s", a.name), pinset.MaxName), a.size
	if a.size > space/10 {
		template.Mode, template.Size = pinset.Direct, 0
	}

	template.Item = pinset.ItemIDFor(template.Owner)
	p, _ := planVersion(lists, found, template.After(lists, "", now))
	return p.WithNotes(func(n *pinset.Notes) {
		n.List = true
		n.Archive = a.name
		n.Items = uint64(len(a.items))
	})
}

// describeList adds what only a list has.
func (s source) describeList(d *Source, pins []pinset.Pin) {
	d.Source, d.Path, d.RecordEnds = cmp.Or(s.at.Path, d.Source), "", time.Time{}
	var share Share
	for _, p := range pins {
		switch {
		case !p.ExpireAt.IsZero():
		case isList(p):
			share.Archive, d.Share, d.Changed, d.RecordEnds = p.Noted().Archive, &share, p.Created, recordEnd(p)
			share.Total = int(p.Noted().Items) // only for display
		case !isHeld(p):
			share.Items, share.Bytes = share.Items+1, share.Bytes+p.Size
		}
	}
}
