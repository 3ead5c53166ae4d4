package cluster

import (
	"context"

	"github.com/ipfs/boxo/files"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// Splitter keeps the parts of split pins; see package split.
type Splitter interface {
	// Plan reports whether new data of about the given size is kept in parts. p contains its
	// options. The error is KindRefused if the members lend too little for the parts.
	Plan(p pinset.Pin, size uint64, fitsHere bool) (split bool, err error)
	// Add hands data to the members in parts while it is read, and pins it when they have all.
	Add(ctx context.Context, in SplitAdd) error
	// WillSplit reports whether a whole pin is too large, so that a member splits it soon.
	WillSplit(ctx context.Context, p pinset.Pin) bool
	// Written is called after a split pin was written again. It gives the parts its options.
	Written(ctx context.Context, parent pinset.Pin) error
	// Removed is called after this peer has removed a split pin.
	Removed(ctx context.Context, parent pinset.Pin)
}

// SplitAdd describes one root for Splitter.Add.
type SplitAdd struct {
	Options pinset.Pin // name, owner and options of the new pin
	From    string     // keyed hash of pinset.AddOptions.From; an add with the same name and From continues an earlier one
	Report  func(pinset.Handover)
	Private *private.Folder // what is imported, if that is encrypted

	// Import adds the blocks to a DAG service, children first.
	Import func(context.Context, ipld.DAGService) error
	// Write stores the pin, after describe has added the description of its parts.
	Write func(ctx context.Context, describe func(pinset.Pin) pinset.Pin) (pinset.Pin, error)
}

// WillSplit reports whether a whole pin is too large, so that a member splits it soon.
func (c *Cluster) WillSplit(ctx context.Context, p pinset.Pin) bool {
	return c.cfg.Splitter.WillSplit(ctx, p)
}

// rewriteParts tells the splitter about the split pins among some changes.
func (c *Cluster) rewriteParts(ctx context.Context, written []pinset.Op) error {
	for _, op := range written {
		p, err := pinset.Check(op.Key, op.Value)
		if err == nil && p.Split {
			err = c.cfg.Splitter.Written(ctx, p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Room returns how many bytes new data may have on this peer. A new version probably shares most
// blocks with the one before, so it may have all that the peer lends.
func (c *Cluster) Room(isVersion bool) uint64 {
	self, _ := c.state.Authority().Member(c.self)
	if isVersion {
		return self.Lent
	}
	return self.Lent - min(self.Lent, c.tracker.Usage().Used)
}

// planSplit decides whether the roots of an add are split, by the options and the first root. It
// returns a directory with the same entries.
func (a *adder) planSplit(ctx context.Context, dir files.Directory) (_ files.Directory, split bool, err error) {
	asked := a.template.Split || a.template.Raid != 0
	if a.pinName == "" || !asked && a.opts.Size == 0 {
		return dir, false, nil
	}

	first := ""
	if !a.opts.Wrap {
		entries := &peekedEntries{DirIterator: dir.Entries()}
		if entries.pending = entries.DirIterator.Next(); entries.pending {
			first = entries.Name()
		}
		dir = peekedDir{dir, entries}
	}

	p, isVersion, err := a.splitOptions(ctx, first)
	if !isVersion {
		a.newBytes = a.opts.Size
	}
	if err == nil {
		split, err = a.c.cfg.Splitter.Plan(p, a.opts.Size, a.opts.Size <= a.c.Room(isVersion))
	}
	return dir, split, err
}

// splitOptions returns the options for a root, with those that it inherits from an earlier version.
func (a *adder) splitOptions(ctx context.Context, path string) (p pinset.Pin, isVersion bool, err error) {
	p = a.newPin(pinset.Added{Path: path, CID: pinset.PlaceholderCID("")})
	draft, err := a.drafts.of(ctx, p.Name)
	if err != nil {
		return p, false, err
	}
	p = draft.Preview(p)
	p.Normalise()
	return p, draft.Continues(), nil
}

// peekedDir is a directory whose first entry was read already.
type peekedDir struct {
	files.Directory
	entries *peekedEntries
}

func (d peekedDir) Entries() files.DirIterator { return d.entries }

type peekedEntries struct {
	files.DirIterator
	pending bool // whether Next must return the current entry
	started bool
}

func (e *peekedEntries) Next() bool {
	if !e.started {
		e.started = true
		return e.pending
	}
	return e.DirIterator.Next()
}

// addSplit adds the roots in parts. Their data does not pass through this peer's IPFS node.
func (a *adder) addSplit(ctx context.Context, dir files.Directory, yield func(pinset.Added, error) bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	entries := make(chan pinset.Added)
	progress := make(chan pinset.Handover, 1)
	result := make(chan error, 1)
	send := func(e pinset.Added) error {
		select {
		case entries <- e:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	report := func(h pinset.Handover) {
		select {
		case <-progress: // the client needs only the latest report
		default:
		}
		progress <- h
	}

	im, err := unixfs.NewImporter(a.opts, send)
	if err != nil {
		yield(pinset.Added{}, err)
		return
	}

	report(pinset.Handover{})
	go func() {
		result <- im.EachRoot(dir, func(name string, f files.Node) error {
			root, err := a.splitRoot(ctx, im, name, f, report)
			if err != nil {
				return err
			}
			return send(a.withOutcome(ctx, root))
		})
	}()

	for e := (pinset.Added{Handover: new(<-progress)}); yield(e, nil); {
		select {
		case e = <-entries:
		case h := <-progress:
			e = pinset.Added{Handover: &h}
		case err := <-result:
			if err != nil {
				yield(pinset.Added{}, err)
			}
			return
		}
	}

	cancel()
	_ = dir.Close() // ends a read that waits for the client
	<-result
}

func (a *adder) splitRoot(ctx context.Context, im *unixfs.Importer, name string, f files.Node, report func(pinset.Handover)) (root pinset.Added, err error) {
	options, _, err := a.splitOptions(ctx, name)
	_, isFolder := f.(files.Directory)
	if err == nil && isFolder {
		err = a.checkNothingToCarry(ctx, options.Name)
	}
	if err != nil {
		return root, err
	}

	err = a.c.cfg.Splitter.Add(ctx, SplitAdd{
		Options: options, From: a.drafts.origin(), Report: report, Private: a.private,
		Import: func(ctx context.Context, dag ipld.DAGService) (err error) {
			root, err = im.Import(ctx, dag, name, f)
			return err
		},
		Write: func(ctx context.Context, describe func(pinset.Pin) pinset.Pin) (pinset.Pin, error) {
			if isFolder {
				a.noteFromDisk(root.CID, diskVersion{})
			}
			pins := []pinset.Pin{a.newPin(root)}
			err := a.write(ctx, pins, func(p pinset.Pin) pinset.Pin { return asUploaded(describe(p)) })
			return pins[0], err
		},
	})
	return root, err
}
