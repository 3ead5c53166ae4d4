package cluster

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// Privacy decides about private items; see package privacy.
type Privacy interface {
	// Begin checks that a private version may be made, and stores its readers.
	Begin(ctx context.Context, in PrivateAdd) (Encryption, error)
	IsPrivate(pinset.Item) bool
	// CheckPlain returns an error if files with this name may be meant for a private item.
	CheckPlain(ctx context.Context, name string) error
	// Rules returns what a job must keep back, without the part that Shared returns.
	Rules(ctx context.Context, job Job) (guard.Rules, error)
	Shared(context.Context) (guard.Shared, error)
	// Mark makes the pins of a CID say that it is private, if it is, and reports that. A member must have the data.
	Mark(context.Context, cid.Cid) (isPrivate bool, err error)
	// NoteImport must be called before a private pin is imported.
	NoteImport(context.Context) error
	// Without returns a version without some paths, in which the objects that exist already are only linked.
	Without(ctx context.Context, old pinset.Pin, paths []string) (_ files.Directory, keys []string, end func(), err error)
	// KeysLostIn names those who open a version, and for whom this computer cannot write its replacement.
	KeysLostIn(ctx context.Context, v pinset.Pin) ([]string, error)
}

// PrivateAdd describes the next version of a private item.
type PrivateAdd struct {
	Name    string
	Item    pinset.Item // zero if it is new
	Origin  string      // lets the first add go on after an interruption
	Readers *[]string   // see pinset.AddOptions

	WithoutWithdrawals bool // likewise
}

// Encryption makes that version.
type Encryption interface {
	// Encrypt is private.Encrypt with the item's pieces and readers. Call end after the import.
	Encrypt(ctx context.Context, name string, root files.Node, opts private.Options) (_ *private.Folder, end func())
	// Keys returns the value for pinset.Pin.AsPrivate.
	Keys() []string
	// Finish must be called when the version is pinned.
	Finish(ctx context.Context, item pinset.ItemID, root cid.Cid) error
}

// privateEntry is the name under which the IPFS node gets a private folder.
const privateEntry = "private"

// isPrivate reports whether a request wants its files encrypted.
func isPrivate(opts pinset.AddOptions) bool {
	return opts.Readers != nil || opts.Private != nil && *opts.Private
}

func checkPrivateAdd(opts pinset.AddOptions, template pinset.Pin) error {
	isItem := template.Name != "" && opts.From != "" && template.Owner == ""
	if !isItem || opts.OnlyHash || opts.NoPin {
		return pinset.Invalid("a private item needs name and from, the default owner, and a pin").WithHint("give it a name with --name. All members see that")
	}
	return nil
}

// encrypted returns the private folder for the one root of an upload, and the function that takes the results of its
// import. Call end after that.
func (a *adder) encrypted(ctx context.Context, dir files.Directory, yield results) (_ files.Directory, _ results, end func(), err error) {
	opts, itemName := a.opts, a.template.Name
	draft, err := a.drafts.of(ctx, itemName)
	if err != nil {
		return nil, nil, nil, err
	}
	encryption, err := a.c.cfg.Privacy.Begin(ctx, PrivateAdd{
		Name: itemName, Item: draft.Item.Item, Origin: a.drafts.origin() + itemName, Readers: opts.Readers, WithoutWithdrawals: opts.WithoutWithdrawals,
	})
	if err != nil {
		return nil, nil, nil, err
	}
	name, root, checkEnd, err := onlyRoot(dir, opts.Wrap)
	if err != nil {
		return nil, nil, nil, err
	}

	isOff := func(isOn bool, option string) bool { return !isOn && slices.Contains(opts.Named, option) }
	folder, endEncryption := encryption.Encrypt(ctx, name, root, private.Options{
		NoMode: isOff(opts.Layout.KeepMode, "preserve-mode"), NoTime: isOff(opts.Layout.KeepMtime, "preserve-mtime"), AnyOrder: opts.AnyOrder, Check: checkEnd,
		Marks: func() (m private.Marks) {
			if opts.Changed != nil {
				m.Changed = opts.Changed()
			}
			return m
		},
	})
	end = func() {
		_ = dir.Close() // ends a read that waits for the client
		endEncryption()
	}

	upload, finish := a.withEncryption(ctx, folder, encryption, func(e pinset.Added, err error) bool {
		switch {
		case e.Path == privateEntry && e.CID.Defined():
			e.Path, e.Warning = name, cmp.Or(a.screen.warningFor(name), e.Warning)
		case e.CID.Defined(): // an object means nothing to the client
			return true
		}
		return yield(e, err)
	})
	return upload, finish, end, nil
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
func (c *Cluster) AddEncrypted(ctx context.Context, folder *private.Folder, opts pinset.AddOptions, template pinset.Pin, encryption Encryption) iter.Seq2[pinset.Added, error] {
	return func(yield func(pinset.Added, error) bool) {
		a := c.newAdder(opts, template)
		upload, finish := a.withEncryption(ctx, folder, encryption, yield)
		err := c.checkTemplate(template)
		if err == nil {
			err = a.store(ctx, upload, finish)
		}
		if err != nil {
			yield(pinset.Added{}, err)
		}
	}
}

// withEncryption prepares the adder for a private folder. It returns the arguments for adder.store.
func (a *adder) withEncryption(ctx context.Context, folder *private.Folder, encryption Encryption, yield results) (files.Directory, results) {
	a.private = folder
	a.opts = private.WithLayout(a.opts)
	a.opts.Wrap = false
	a.opts.UnnamedDir = false
	a.opts.ReadingKeys = encryption.Keys()

	return files.NewMapDirectory(map[string]files.Node{privateEntry: folder}), func(e pinset.Added, err error) bool {
		if err == nil {
			err = private.Check(e)
		}
		if err == nil && a.opts.IsRoot(e) {
			err = a.c.finishEncryption(ctx, e.CID, encryption)
		}
		if err != nil {
			yield(pinset.Added{}, err)
			return false
		}
		return yield(e, nil)
	}
}

func (c *Cluster) finishEncryption(ctx context.Context, root cid.Cid, encryption Encryption) error {
	pins, err := c.state.PinsOf(context.WithoutCancel(ctx), root)
	if i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.IsPrivate() && c.items.Self().IsAmong(p.By) }); i >= 0 {
		return encryption.Finish(context.WithoutCancel(ctx), pins[i].ID(), root)
	}
	return err
}

// withoutPrivate returns an upload whose roots are refused, before they are read, if they may be meant for a private item.
func (a *adder) withoutPrivate(ctx context.Context, dir files.Directory) (files.Directory, error) {
	if a.opts.From == "" {
		return dir, nil
	}
	check := func(path string) error {
		draft, err := a.drafts.of(ctx, a.drafts.nameOf(pinset.Added{Path: path}))
		if err != nil {
			return err
		}
		return a.c.checkMayBePlain(ctx, a.opts, draft)
	}

	if a.opts.Wrap || a.template.Name != "" {
		return dir, check("")
	}
	return mappedDir{dir, func(name string, n files.Node) (files.Node, error) { return n, check(name) }}, nil
}

func (c *Cluster) checkMayBePlain(ctx context.Context, opts pinset.AddOptions, draft *item.Draft) error {
	switch {
	case opts.Private != nil:
		return nil
	case draft.Continues() && c.cfg.Privacy.IsPrivate(draft.Item.Item):
		return errPrivateForLife(draft.Intent.Name)
	}
	return c.cfg.Privacy.CheckPlain(ctx, draft.Intent.Name)
}

func errPrivateForLife(name string) error {
	return pinset.Errorf(pinset.KindConflict, "%q is private, so it cannot get a version that all members can read", name).WithCause(pinset.ErrMayBePrivate).
		WithHint("add --private. For another, plain item, add --private=false")
}

// MarkPrivate is Privacy.Mark.
func (c *Cluster) MarkPrivate(ctx context.Context, k cid.Cid) (isPrivate bool, err error) {
	return c.cfg.Privacy.Mark(ctx, k)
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
