package follow

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"iter"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/boxo/files"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// FolderOptions say how a folder is read. They mean the same as the options of `pinfold add`, and
// the last two as those of restic.
type FolderOptions struct {
	Hidden      *bool    `json:"hidden,omitempty"`               // true for all names that begin with a dot, false for none; by default, all but secrets
	Dereference *bool    `json:"dereference_symlinks,omitempty"` // store the data behind symbolic links
	Ignore      []string `json:"ignore,omitempty"`               // what to leave out, with the syntax of .gitignore; a request adds to the patterns
	NoMtime     *bool    `json:"no_mtime,omitempty"`             // do not store when entries were last changed
	NoMode      *bool    `json:"no_mode,omitempty"`              // do not store permissions
	CIDVersion  *int     `json:"cid_version,omitempty"`
	RawLeaves   *bool    `json:"raw_leaves,omitempty"` // true needs no_mtime and no_mode
	Chunker     string   `json:"chunker,omitempty"`

	LikeIPFS   bool `json:"like_ipfs,omitempty"`   // keep the date of a small file in the block with its content, as `ipfs add` does
	KeepHidden bool `json:"keep_hidden,omitempty"` // without hidden: agree to the default where it would fail with the cause hidden-files

	Accept *bool `json:"accept,omitempty"` // save the visible plain files that confirmed members send, without a question

	IgnoreCtime *bool `json:"ignore_ctime,omitempty"` // do not read a file again only because its ctime or its permissions have changed
	IgnoreInode *bool `json:"ignore_inode,omitempty"` // like ignore_ctime, and also if the inode has changed
}

// addOptions returns the options of the import, without those that come from Kubo's settings.
func (o location) addOptions() (pinset.AddOptions, error) {
	opts := pinset.AddOptions{Chunker: o.Chunker, RawLeaves: o.RawLeaves, NodeDefaults: true}
	if o.CIDVersion != nil {
		opts.CIDVersion = *o.CIDVersion
		opts.Given.CIDVersion = true
	}

	opts.Layout.RawContent = o.RawContent
	opts.Layout.KeepMtime = !isOn(o.NoMtime)
	opts.Layout.KeepMode = !isOn(o.NoMode)
	if isOn(o.NoMtime) && isOn(o.NoMode) {
		return opts, nil
	}
	if o.RawLeaves != nil && *o.RawLeaves {
		return opts, pinset.Invalid("raw blocks cannot store times and permissions").
			WithHint("leave out --raw-leaves, or add --preserve-mtime=false --preserve-mode=false")
	}

	opts.RawLeaves = new(false)
	return opts, nil
}

// folderPass is one scan of a folder.
type folderPass struct {
	source
	tree     *folder.Tree
	opts     pinset.AddOptions
	versions []pinset.Pin
	last     index
	listed   folder.Listing // of the newest version, even if the pass does not rely on the index
	stale    staleFiles
	base     cid.Cid // the version from which unreadable entries keep their content; can be undefined

	rules      guard.Rules
	encryption *privacy.Encryption // nil unless the folder is private

	hasSpared atomic.Bool // whether the index has saved reading a file
}

// readFolder makes sure that the present content of a folder is a version.
func (s source) readFolder(ctx context.Context, versions []pinset.Pin) (content, error) {
	s.observe(s.watcher, func(o *observation) { o.readsAll = "" })
	if len(versions) == 0 {
		defer s.first.measure(ctx, s.cfg.Clock.Now())()
	}

	progress.Step(ctx, stepListing, 0, 0)
	p, err := s.scanFolder(ctx, versions)
	if err != nil {
		return content{}, err
	}
	defer p.last.close()
	if s.cfg.TightenCollector != nil && p.needsMuchMemory() {
		relax := s.cfg.TightenCollector()
		defer relax()
	}

	isMending := p.planMending(ctx)
	p.tree.Recheck(ctx, p.last.Unreadable)
	hasReread, err := p.rereadSome(ctx)
	if err != nil {
		return content{}, err
	}

	next, isUnchanged := p.last, p.isUnchanged()
	if isUnchanged {
		p.setOthersAside(ctx, next.Root)
	} else if next, err = p.storeWithRetries(ctx); err != nil {
		if isForWantOfSpace(err) { // half a folder must not keep the disk full
			p.last.close()
			s.endImport(ctx)
		}
		return content{}, err
	}
	if hasReread || !isUnchanged || next.Guarded != p.rules.Digest() {
		next.Guarded = p.rules.Digest()
		s.saveIndex(next)
	}
	s.endImport(ctx)
	s.first.forget()
	if isMending {
		p.finishMending(ctx)
	}

	omitted := p.report()
	s.observe(s.watcher, func(o *observation) { o.omitted = omitted })
	found := content{root: next.Root, omitted: countFaults(omitted), changed: p.changedFiles(ctx), readingKeys: p.readingKeys()}
	if found.omitted == 0 { // otherwise the version has other entries than the disk
		found.extent.Files, found.extent.Bytes = p.tree.CountVisible()
	}
	return found, nil
}

// changedFiles returns the files that may be a mix of old and new. An unreadable one stays as it was in the last version.
func (p *folderPass) changedFiles(ctx context.Context) pinset.Changed {
	paths := p.tree.Changed()
	if p.newest().ChangedFiles().Equal(pinset.Changed{}) {
		return pinset.Changed{Paths: paths}
	}

	for _, at := range p.cfg.Items.ChangedFiles(ctx, p.newest(), item.Owner).Paths {
		if p.tree.IsUnreadable(at) {
			paths = append(paths, at)
		}
	}
	return pinset.Changed{Paths: paths}
}

// countFaults returns the number of entries that the user has to expect in a version, and that it may lack.
func countFaults(omitted []folder.Omission) (n int) {
	for _, o := range omitted {
		if o.IsFault() {
			n += o.Count
		}
	}
	return n
}

const mountHint = "if the folder is on another disk, mount that disk"

func (s source) scanFolder(ctx context.Context, versions []pinset.Pin) (p *folderPass, err error) {
	p = &folderPass{source: s, versions: versions}
	if p.opts, err = s.at.addOptions(); err == nil {
		p.opts, err = ipfsclient.WithImportSettings(ctx, s.cfg.Node, p.opts)
	}
	if err != nil {
		return nil, err
	}

	if _, err := unixfs.NewImporter(p.opts, nil); err != nil { // checks the options
		return nil, err
	}

	p.opts.NodeDefaults = false // the index must describe the options that the import uses
	if s.isPrivate() {
		if err := p.beginEncryption(ctx); err != nil {
			return nil, err
		}
	}
	if p.base, err = s.baseVersion(ctx, versions); err != nil {
		return nil, err
	}

	p.tree, err = p.list(ctx)
	if err == nil {
		if err := p.dropUnseen(ctx); err != nil {
			return nil, err
		}
		err = p.tree.Err()
	}

	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, pinset.NotFound("%w", err).WithHint(mountHint)
	case err != nil:
		return nil, pinset.Wrap(pinset.KindInvalid, err, "read the folder")
	case !p.tree.IsDir():
		return nil, pinset.Invalid("%s is not a folder", s.at.Path).WithHint("follow the folder that contains it")
	}

	p.loadIndex(ctx)
	if err := p.choose(ctx); err != nil {
		p.last.close()
		return nil, err
	}
	return p, nil
}

// choose decides what the version gets, and stores the user's choices unless that is nothing.
func (p *folderPass) choose(ctx context.Context) error {
	if err := p.keepBack(ctx); err != nil {
		return err
	}
	if files, _ := p.tree.Count(); files == 0 {
		return p.emptyError()
	}
	return p.storeChoices(ctx)
}

func (s source) list(ctx context.Context) (*folder.Tree, error) {
	return folder.Scan(ctx, s.at.Path, folder.Options{
		Hidden: s.hidden(), Dereference: isOn(s.at.Dereference), Ignore: s.at.Ignore, DataDir: s.cfg.DataDir,
		IgnoreCtime: isOn(s.at.IgnoreCtime), IgnoreInode: isOn(s.at.IgnoreInode),
	})
}

// baseVersion returns the newest version of the source, or else of the item that `pinfold add` has made of its folder.
func (s source) baseVersion(ctx context.Context, versions []pinset.Pin) (cid.Cid, error) {
	if s.isPrivate() {
		item, err := s.item(ctx)
		own, _ := s.cfg.Privacy.NewestOwn(ctx, item.Versions)
		if !own.CID.Defined() && len(versions) > 0 { // an entry that cannot be read must then fail, and not go missing
			own = versions[len(versions)-1]
		}
		return own.CID, err
	}
	if len(versions) > 0 {
		return versions[len(versions)-1].CID, nil
	}
	_, added, err := s.cfg.Pins.AddedFrom(ctx, s.name, s.at.Path)
	return added.CID, err
}

func (p *folderPass) emptyError() error {
	text := ""
	hint := pinset.Advise(mountHint)
	for _, o := range p.report() {
		if o.NamesSecrets() { // a finding can have this error
			o = o.WithoutNames()
		}
		text += "; " + o.Text
		if o.Advice != "" {
			hint = pinset.Advise("%s, or %s", hint, o.Todo)
		}
	}
	return pinset.NotFound("the folder %s is empty%s", p.at.Path, text).WithHint("%s", hint)
}

func (p *folderPass) report() []folder.Omission {
	return folder.Report(func(*folder.Tree) string { return p.name }, p.tree)
}

func (p *folderPass) isUnchanged() bool {
	isVersion := slices.ContainsFunc(p.versions, func(v pinset.Pin) bool { return isRoot(v, p.last.Root) })
	return isVersion && slices.Equal(p.last.ReadingKeys, p.readingKeys()) && p.last.Listing.IsUnchangedIn(p.tree.Listing())
}

// keptDates returns a function for folder.Import.FolderDate, or nil. A program that makes a file and removes it again
// changes only the date of its folder, which must not make a version.
func (p *folderPass) keptDates(ctx context.Context) func(string) time.Time {
	if !p.listed.HasSameEntries(p.tree.Listing()) {
		return nil
	}
	root := p.newest().CID
	dag := p.reader(item.FromMembers.Context(ctx), root)
	return func(at string) time.Time {
		stored, _ := unixfs.Stat(item.FromMembers.Context(ctx), dag, path.Join("/ipfs", root.String(), at)) // after an error, the date is zero
		return stored.ModTime
	}
}

// storeWithRetries calls store until it succeeds, or until another attempt would fail in the same way.
func (p *folderPass) storeWithRetries(ctx context.Context) (index, error) {
	p.tree.Retry() // errors from before the import do not count
	mayDistrust := p.last.Folder != ""
	for {
		stale := p.stale.count()
		next, err := p.store(ctx)
		switch {
		case err == nil:
			p.checkIndexHasHelped()
			next.Listing = p.tree.Listing()
			next.Unreadable = p.tree.Unreadable()
			return next, nil
		case p.tree.Retry(), p.stale.count() > stale:
		case pinset.KindOf(err) == pinset.KindNotFound && mayDistrust:
			mayDistrust = false
			p.distrustIndex("the IPFS node has lost blocks of the last version")
		default:
			return index{}, err
		}
	}
}

// store imports the folder, and pins its root as a version.
func (p *folderPass) store(ctx context.Context) (index, error) {
	template, err := p.planSplit()
	if err != nil {
		return index{}, err
	}

	if err := p.defineIfAsked(ctx); err != nil {
		return index{}, err
	}

	count, size := p.tree.Count()
	progress.Step(ctx, stepReading, uint64(count), uint64(size))
	p.checkIndexHelps(template.Split)
	if template.Split {
		p.setOthersAside(ctx, cid.Undef)
		return p.storeSplit(ctx, template)
	}

	job := p.job()
	uploads := new(pinset.PendingUploads)
	defer uploads.Done(0) // the job accounts for the blocks
	next, err := p.storeWhole(ctx, ipfsclient.ImportOptions{Job: job, Pending: uploads})
	if err == nil {
		progress.Step(ctx, stepPinning, 0, 0)
		job.Complete()
		p.setOthersAside(ctx, next.Root)
		err = p.adopt(ctx, content{root: next.Root, changed: p.changedFiles(ctx), readingKeys: p.readingKeys()}, p.versions)
	}
	if err == nil && p.encryption != nil {
		err = p.encryption.Finish(ctx, p.itemID(p.versions), next.Root)
	}
	if err != nil {
		job.Pause()
	}
	return next, err
}

// planSplit returns the options of the next version, which say whether it is kept in parts.
func (p *folderPass) planSplit() (pinset.Pin, error) {
	template, err := p.template(false)
	if err != nil {
		return template, err
	}
	if newest := p.newest(); newest.Split && cmp.Or(template.Raid, newest.Raid) == newest.Raid {
		template.Split = true
		template.Raid = newest.Raid
		template.Scale = newest.Scale
	}
	if split, err := strconv.ParseBool(p.def.Options["split"]); err == nil && !split && template.Raid == 0 {
		template.Split = false
		return template, nil
	}

	plan := func(size uint64) (bool, error) { // the pins of a whole folder name this peer, so it must fit here
		return p.cfg.PlanSplit(template, size, size <= p.cfg.Room(len(p.versions) > 0 || p.job().HasBatches()))
	}
	_, atMost := p.tree.Count()
	split, err := plan(uint64(atMost))
	if err != nil || split && !template.Split { // the better estimate opens all large files
		split, err = plan(p.tree.Size())
	}

	template.Split = split
	return template, err
}

// newest returns the newest version, or zero.
func (p *folderPass) newest() pinset.Pin {
	if len(p.versions) == 0 {
		return pinset.Pin{}
	}
	return p.versions[len(p.versions)-1]
}

// lastVersion opens p.base.
func (p *folderPass) lastVersion(ctx context.Context) (*folder.Version, ipld.DAGService) {
	if !p.base.Defined() {
		return folder.NoVersion(), nil
	}
	dag := p.reader(ctx, p.base)
	return item.VersionIn(ctx, dag, p.base), dag
}

// storeSplit hands the folder to the members in parts, as a version. Of an unchanged file, it
// reads only the blocks that a member asks for, or that are in a changed stripe.
func (p *folderPass) storeSplit(ctx context.Context, template pinset.Pin) (index, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	const name = "folder"
	template, err := p.numbered(ctx, template, p.versions)
	if err != nil {
		return index{}, err
	}

	next := p.newIndexer()
	opts := p.opts
	next.Split = true
	opts.RenameExisting = true
	next.Recorded = opts.Layout.Inline == 0
	checkpoints := p.newCheckpointer(next)
	defer checkpoints.end(ctx)

	var added iter.Seq2[pinset.Added, error]
	if p.encryption != nil {
		dir, end, err := p.openEncrypted(ctx, next)
		if err != nil {
			return index{}, err
		}
		defer end()
		added = p.cfg.Pins.AddEncrypted(ctx, dir, opts, template, p.encryption)
	} else {
		version, _ := p.lastVersion(ctx)
		root, err := p.tree.Open(ctx, folder.Import{Last: version.Open, Read: next.read, Wrap: next.record, Known: p.replayer(ctx, next), FolderDate: p.keptDates(ctx), MayRetry: true})
		if err != nil {
			return index{}, err
		}
		added = p.cfg.Pins.Add(ctx, files.NewMapDirectory(map[string]files.Node{name: root}), opts, template)
	}

	for a, err := range added {
		if err != nil {
			return index{}, err
		}
		if at, isInside := strings.CutPrefix(a.Path, name+"/"); isInside {
			next.imported(at, a)
		} else if opts.IsRoot(a) {
			next.Root = a.CID
		}
		checkpoints.saveIfDue(ctx)
	}
	return next.index, nil
}

// replayer returns a function for folder.Import.Known. A block of the last version stays in its part
// only if it comes again, so a link to an unchanged file is not enough.
func (p *folderPass) replayer(ctx context.Context, next *indexer) func(string, folder.Stamp) files.Node {
	last := p.last
	return func(at string, stamp folder.Stamp) files.Node {
		known, ok := last.Files[at]
		if !ok || !p.tree.HasSameContent(known.Stamp, stamp) || !last.Recorded {
			known = next.sameFile(p.tree.FirstLink(at), stamp)
		}
		if known == nil || !next.Recorded || p.stale.has(at) {
			return nil
		}
		if p.needsNewRoot(known, stamp) {
			known = new(*known) // a retry needs the last index as it was
			if _, err := p.setMode(known, stamp.Mode, known.recordedRoot); err != nil {
				return nil
			}
		}

		inner, err := known.loadInner()
		if err != nil {
			return nil
		}

		next.add(at, known)
		p.hasSpared.Store(true)
		return unixfs.Replayed(unixfs.Recording{
			Root: known.CID, Size: known.DAGSize, Inner: inner,
			Open:   func() (unixfs.DiskFile, error) { return p.tree.OpenFile(ctx, at) },
			Failed: func() { p.stale.add(at) },
		})
	}
}

// staleFiles contains the paths of files that differ from the index, although their stamps did not.
type staleFiles struct {
	mu    sync.Mutex
	paths []string
}

// maxStale is the number of stale files from which a pass no longer trusts the index.
const maxStale = 4

func (s *staleFiles) add(path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.paths, path) {
		s.paths = append(s.paths, path)
	}
}

func (s *staleFiles) has(path string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.paths) >= maxStale || slices.Contains(s.paths, path)
}

func (s *staleFiles) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.paths)
}

// storeWhole stores the blocks of the folder in the IPFS node, in batches. It reads only
// the files that have changed since the last import.
func (p *folderPass) storeWhole(ctx context.Context, opts ipfsclient.ImportOptions) (index, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	next := p.newIndexer()
	importer, err := unixfs.NewImporter(p.opts, func(a pinset.Added) error {
		if p.encryption == nil { // otherwise these are objects
			next.imported(a.Path, a)
		}
		return nil
	})
	if err != nil {
		return index{}, err
	}

	var root files.Node
	end := func() {}
	if p.encryption != nil {
		root, end, err = p.openEncrypted(ctx, next)
	} else {
		root, err = p.tree.Open(ctx, folder.Import{Last: p.keepLast(ctx), Read: next.read, Known: p.linker(ctx, next), FolderDate: p.keptDates(ctx), MayRetry: true})
	}
	if err != nil {
		return index{}, err
	}
	defer end()

	checkpoints := p.newCheckpointer(next)
	defer checkpoints.end(ctx)
	opts.Job.Pinned = func(k cid.Cid, blocks int) { checkpoints.notePinned(ctx, k, blocks) }
	defer func() { opts.Job.Pinned = nil }() // a paused job must not keep the index in memory

	var added pinset.Added
	source := importer.Source(ctx, "", root, &added)
	err = p.cfg.Node.ImportBlocks(ctx, func(put func(blocks.Block) error) error {
		err := source(func(b blocks.Block) error {
			next.blocks++
			return put(b)
		})
		return pinset.Wrap(pinset.KindInvalid, err, "read the folder")
	}, opts)
	next.Root = added.CID
	return next.index, err
}

// linker returns a function for folder.Import.Known, which links to the files that the IPFS node has.
func (p *folderPass) linker(ctx context.Context, next *indexer) func(string, folder.Stamp) files.Node {
	dag := sync.OnceValue(func() ipld.DAGService { return p.cfg.Reader(ctx, p.last.Root) })
	return func(at string, stamp folder.Stamp) files.Node {
		known, ok := p.last.Files[at]
		if !ok || !p.tree.HasSameContent(known.Stamp, stamp) || p.last.Split {
			known = next.sameFile(p.tree.FirstLink(at), stamp)
		}
		if known == nil {
			return nil
		}

		node := unixfs.Imported(known.CID, known.DAGSize)
		if p.needsNewRoot(known, stamp) {
			known = new(*known) // a retry needs the last index as it was
			root, err := p.setMode(known, stamp.Mode, func() (ipld.Node, error) { return dag().Get(ctx, known.CID) })
			if err != nil {
				return nil
			}
			node = unixfs.NewRoot(root)
			known.lastBlock = next.blocks + 1
		}

		next.add(at, known)
		p.hasSpared.Store(true)
		return node
	}
}

// keepLast returns a function for folder.Import.Last. If the IPFS node has the newest version in
// the present format, the result only links to its entries.
func (p *folderPass) keepLast(ctx context.Context) func(string) (files.Node, error) {
	version, dag := p.lastVersion(ctx)
	if p.last.Split || !isRoot(p.newest(), p.last.Root) {
		return version.Open
	}

	return func(at string) (files.Node, error) {
		l, err := version.Find(at)
		if !l.CID.Defined() {
			return nil, err
		}
		node, err := dag.Get(ctx, l.CID)
		if err != nil {
			return version.Open(at) // explains the error
		}
		size, err := node.Size()
		return unixfs.Imported(l.CID, size), err
	}
}
