package cluster

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/pinset"
)

// drafts has the next version for each name in one add. It is safe for concurrent use, because the import can read
// the upload in another goroutine.
type drafts struct {
	c        *Cluster
	opts     pinset.AddOptions
	template pinset.Pin
	folder   item.Folder // stands for opts.From, and is empty without that

	mu     sync.Mutex
	byName map[string]*item.Draft
}

func (c *Cluster) newDrafts(opts pinset.AddOptions, template pinset.Pin) *drafts {
	d := &drafts{c: c, opts: opts, template: template, byName: map[string]*item.Draft{}}
	if opts.From != "" {
		d.folder = c.items.Self().Folder(opts.From)
	}
	return d
}

// origin returns a text by which an interrupted add from the same folder is found again.
func (d *drafts) origin() string {
	if len(d.folder) == 0 {
		return ""
	}
	return d.folder[0]
}

// nameOf returns the name of a root's pin.
func (d *drafts) nameOf(root pinset.Added) string {
	// Without a name, the path is the CID, which is no useful name for a pin.
	if d.template.Name != "" || d.opts.Unnamed || root.Path == root.CID.String() {
		return d.template.Name
	}
	return strings.ToValidUTF8(root.Path[:min(len(root.Path), pinset.MaxName)], "")
}

// of returns the draft for the roots with a name. It looks for their item only once, so that roots of the same
// request are not versions of each other.
func (d *drafts) of(ctx context.Context, name string) (*item.Draft, error) {
	if d.opts.From == "" { // the client speaks the API of Kubo or ipfs-cluster, which have no versions
		name = ""
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if draft, isKnown := d.byName[name]; isKnown {
		return draft, nil
	}

	namesakes, err := itemsNamed(ctx, d.c.state, d.template.Owner, name)
	if err != nil {
		return nil, err
	}
	continued := d.choose(namesakes)
	in := item.Intent{Way: item.Disk, Options: d.inheriting(continued.Newest()), Name: name, Folder: d.folder, IsPrivate: isPrivate(d.opts)}
	for _, it := range namesakes {
		in.Namesakes = append(in.Namesakes, it.Key)
	}

	draft, err := d.c.items.Of(continued, item.Access{Wait: item.FromMembers}).Begin(ctx, in)
	if err == nil {
		d.byName[name] = draft
	}
	return draft, err
}

// choose returns the item that the add continues, or zero.
func (d *drafts) choose(namesakes namedItems) (continued pinset.Item) {
	if wantsPlain := d.opts.Private != nil && !*d.opts.Private; wantsPlain { // the user has asked for another item
		namesakes = slices.DeleteFunc(slices.Clone(namesakes), d.c.cfg.Privacy.IsPrivate)
	}

	switch {
	case d.opts.NoVersion:
	case d.opts.VersionOf.Defined():
		continued, _ = namesakes.with(func(v pinset.Pin) bool { return pinset.SameCID(v.CID, d.opts.VersionOf) })
	default:
		continued, _ = namesakes.with(d.folder.HasFed)
	}
	return continued
}

// inheriting returns a function for item.Intent.Options. A version has the options of the last one, except those
// that the request names.
func (d *drafts) inheriting(last pinset.Pin) func(inherited, asked pinset.Pin) pinset.Pin {
	return func(inherited, asked pinset.Pin) pinset.Pin {
		if last.Expired(d.c.cfg.Clock.Now()) { // it counts as removed, and so leaves nothing
			return asked
		}
		next := d.applyTo(inherited, asked).AddedBy(asked.By).WithOmitted(0)
		next.ExpireAt = asked.ExpireAt // each version has its own end
		next.Rescued = asked.Rescued
		return next
	}
}

// applyTo returns the pin old, changed by the options that the request names. All other options stay. p is the pin
// that the request would make if old did not exist.
func (d *drafts) applyTo(old, p pinset.Pin) pinset.Pin {
	next := old
	if !d.opts.RenameExisting {
		api.CopyOptions(&next, d.template, d.opts.Named)
	}
	if next.Raid != old.Raid { // the old parts do not fit
		next.Scale = 0
		next.Parts = 0
		next.Manifest = ""
	}

	next.CID = p.CID
	next.Owner = p.Owner
	next.Name = cmp.Or(p.Name, old.Name)
	next.Mode = p.Mode
	next.Size = max(p.Size, old.Size)
	return next
}
