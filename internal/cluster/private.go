package cluster

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/pinset"
)

// Privacy decides about private items; see package privacy.
type Privacy interface {
	// Begin checks that a private version may be made, and stores its readers.
	Begin(ctx context.Context, in PrivateAdd) (Encryption, error)
	IsPrivate(pinset.Item) bool
	// CheckPlain returns an error if files with this name may be meant for a private item.
	CheckPlain(ctx context.Context, name string) error
	// NoteImport must be called before a private pin is imported.
	NoteImport(context.Context) error
	// Without returns a version without some paths, in which the objects that exist already are only linked.
	Without(ctx context.Context, old pinset.Pin, paths []string) (_ files.Directory, keys []string, end func(), err error)
	// DecryptingOwn returns a context that opens the versions which this user has signed.
	DecryptingOwn(context.Context) context.Context
}

// PrivateAdd describes the next version of a private item.
type PrivateAdd struct {
	Name    string
	Item    pinset.Item // zero if it is new
	Origin  string      // lets the first add go on after an interruption
	Readers *[]string   // see pinset.AddOptions
}

// Encryption makes that version.
type Encryption interface {
	// Encrypt is private.Encrypt with the item's pieces and readers. Call end after the import.
	Encrypt(ctx context.Context, name string, root files.Node, opts private.Options) (_ files.Directory, end func())
	// Keys returns the value for pinset.Pin.AsPrivate.
	Keys() []string
	// Finish must be called when the version is pinned.
	Finish(item pinset.ItemID) error
}

// SetPrivacy must be called before the first add.
func (c *Cluster) SetPrivacy(p Privacy) { c.privacy = p }

// Privacy returns the argument of SetPrivacy, or nil.
func (c *Cluster) Privacy() Privacy { return c.privacy }

// ReaderOf reads the DAG below a root as Open does. It shows the plain files of a private item if ctx decrypts.
func (c *Cluster) ReaderOf(ctx context.Context, root cid.Cid) ipld.DAGService {
	if private.IsMadeUp(root) { // the fetcher would ask the members about it
		return private.Reader(ctx, nil)
	}
	return private.Reader(ctx, c.fetcher.Reader(ctx, root), root)
}

// privateEntry is the name under which the IPFS node gets a private folder.
const privateEntry = "private"

// addPrivate is Add for one root that is encrypted first.
func (c *Cluster) addPrivate(ctx context.Context, dir files.Directory, opts pinset.AddOptions, template pinset.Pin, yield func(pinset.Added, error) bool) error {
	ctx = c.privacy.DecryptingOwn(ctx) // for the withdrawals
	opts.Private = new(true)
	template.Name = cmp.Or(template.Name, opts.Name)
	if template.Name == "" || opts.From == "" || opts.OnlyHash || opts.NoPin || template.Owner != "" {
		return pinset.Invalid("a private item needs name and from, the default owner, and a pin").WithHint("give it a name with --name. All members see that")
	}

	a := &adder{c: c, opts: opts, template: template}
	dir, err := a.screened(ctx, dir)
	defer a.screen.close()
	if err := cmp.Or(err, c.checkTemplate(template), checkName(opts, template.Name), a.findVersions(ctx, template.Name)); err != nil {
		return err
	}
	item, _ := a.itemToContinue(template.Name)
	encryption, err := c.privacy.Begin(ctx, PrivateAdd{Name: template.Name, Item: item, Origin: a.from + template.Name, Readers: opts.Readers})
	if err != nil {
		return err
	}

	name, root, checkEnd, err := onlyRoot(dir, opts.Wrap)
	if err != nil {
		return err
	}
	isOff := func(isOn bool, option string) bool { return !isOn && slices.Contains(opts.Named, option) }
	folder, end := encryption.Encrypt(ctx, name, root, private.Options{
		NoMode: isOff(opts.Layout.KeepMode, "preserve-mode"), NoTime: isOff(opts.Layout.KeepMtime, "preserve-mtime"), AnyOrder: opts.AnyOrder, Check: checkEnd,
	})
	defer end()
	defer func() { _ = dir.Close() }() // ends a read that waits for the client

	for e, err := range c.AddEncrypted(ctx, folder, opts, template, encryption) {
		switch {
		case err != nil:
			return err
		case e.Path == privateEntry && e.CID.Defined():
			e.Path, e.Warning = name, cmp.Or(a.screen.warningFor(name), e.Warning)
		case e.CID.Defined(): // an object means nothing to the client
			continue
		}
		if !yield(e, nil) {
			break
		}
	}
	return nil
}

// onlyRoot returns the one entry of an upload. checkEnd returns an error if another one follows.
func onlyRoot(dir files.Directory, isWrapped bool) (name string, root files.Node, checkEnd func() error, err error) {
	if isWrapped {
		return "", dir, nil, nil
	}
	entries := dir.Entries()
	if !entries.Next() {
		return "", nil, nil, cmp.Or[error](entries.Err(), pinset.Invalid("nothing to add"))
	}
	return entries.Name(), entries.Node(), func() error {
		if entries.Next() {
			return pinset.Invalid("a private upload can have only one file or folder").WithHint("wrap them in a directory")
		}
		return entries.Err()
	}, nil
}

// AddEncrypted is Add for a result of Encryption.Encrypt, which it finishes.
func (c *Cluster) AddEncrypted(ctx context.Context, folder files.Directory, opts pinset.AddOptions, template pinset.Pin, encryption Encryption) iter.Seq2[pinset.Added, error] {
	opts = private.WithLayout(opts)
	opts.Wrap, opts.UnnamedDir, opts.Private, opts.Readers = false, false, nil, nil
	opts.ReadingKeys = encryption.Keys()

	return func(yield func(pinset.Added, error) bool) {
		for e, err := range c.Add(ctx, files.NewMapDirectory(map[string]files.Node{privateEntry: folder}), opts, template) {
			if err == nil {
				err = private.Check(e)
			}
			if err == nil && opts.IsRoot(e) {
				err = c.finishEncryption(ctx, e.CID, encryption)
			}
			if !yield(e, err) || err != nil {
				return
			}
		}
	}
}

func (c *Cluster) finishEncryption(ctx context.Context, root cid.Cid, encryption Encryption) error {
	pins, err := c.state.PinsOf(context.WithoutCancel(ctx), root)
	if i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.IsPrivate() && p.By.Overlaps(c.members.AsAdder()) }); i >= 0 {
		return encryption.Finish(pins[i].ID())
	}
	return err
}

// withoutPrivate returns an upload whose roots are refused, before they are read, if they may be meant for a private item.
func (a *adder) withoutPrivate(ctx context.Context, dir files.Directory) (files.Directory, error) {
	if a.c.privacy == nil || a.opts.From == "" || a.opts.ReadingKeys != nil {
		return dir, nil
	}
	own := &adder{c: a.c, opts: a.opts, template: a.template} // the import can read the upload in another goroutine
	check := func(path string) error {
		name := own.newPin(pinset.Added{Path: path}).Name
		if err := own.findVersions(ctx, name); err != nil || a.opts.Private != nil {
			return err
		}
		if item, found := own.itemToContinue(name); found && a.c.privacy.IsPrivate(item) {
			return errPrivateForLife(name)
		}
		return a.c.privacy.CheckPlain(ctx, name)
	}

	if a.opts.Wrap || a.template.Name != "" {
		return dir, check("")
	}
	return mappedDir{dir, func(name string, n files.Node) (files.Node, error) { return n, check(name) }}, nil
}

func errPrivateForLife(name string) error {
	return pinset.Errorf(pinset.KindConflict, "%q is private, so it cannot get a version that all members can read", name).WithCause(pinset.ErrMayBePrivate).
		WithHint("add --private. For another, plain item, add --private=false")
}

// checkPrivacy returns an error if a new pin would reveal something of a private item. All pins pass it.
func (c *Cluster) checkPrivacy(ctx context.Context, op pinset.Op) error {
	p, hasAddress := pinset.AddressPinOf(op)
	if !hasAddress {
		return nil
	}
	for _, at := range p.Addresses() {
		pins, err := c.state.PinsOf(ctx, at.Root)
		if err != nil || slices.ContainsFunc(pins, pinset.Pin.IsPrivate) {
			return cmp.Or[error](err, pinset.Errorf(pinset.KindRefused, "this address leads into a private item, and all members would see its path").WithHint("get the file, and add it"))
		}
	}
	return nil
}
