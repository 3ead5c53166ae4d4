package follow

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

// index remembers the last import of a folder, so that the next one reads only changed files.
type index struct {
	Folder      string
	Format      string // the options that decide the CIDs
	Root        cid.Cid
	Split       bool                    // whether the version is kept in parts; the IPFS node then lacks its files
	Recorded    bool                    // whether the files have their inner blocks
	Listing     folder.Listing          // nil if the folder must be imported again
	Files       map[string]*indexedFile // by their paths in the folder
	Unreadable  map[string]bool         // see folder.Tree.Unreadable
	Batches     []cid.Cid               // only in a checkpoint: the batches with the files that Root lacks
	ReadingKeys []string                // of a private folder
	Guarded     string                  // the guard.Rules.Digest under which the files have passed
	Records     int                     // only in the file; see indexfile.go

	file *os.File // contains inner blocks; can be nil
}

// indexedFile describes a file as it was imported. If it is unchanged, the next index shares it.
type indexedFile struct {
	Stamp   folder.Stamp
	CID     cid.Cid
	DAGSize uint64
	ReadAt  int64    // when the file was last read, in Unix seconds
	Inner   [][]byte // only in an index file with one section

	Objects []private.Object // in a private folder, in place of the CID and the blocks

	inner     []disk.Extent // see unixfs.Recorded
	lastBlock int           // how many blocks the running import had made at the end of the file
}

func (f *indexedFile) loadInner() (blocks [][]byte, err error) {
	blocks = make([][]byte, len(f.inner))
	for i, at := range f.inner {
		if blocks[i], err = at.Load(); err != nil {
			return nil, err
		}
	}
	return blocks, nil
}

// needsNewRoot reports whether the root of an unchanged file contains permissions that it no longer has.
func (p *folderPass) needsNewRoot(f *indexedFile, now folder.Stamp) bool {
	return p.opts.Layout.KeepMode && f.Stamp.Mode != now.Mode
}

// setMode gives a file other permissions without reading it, and returns its new root. After an
// error, the file must be read.
func (p *folderPass) setMode(f *indexedFile, mode fs.FileMode, oldRoot func() (ipld.Node, error)) (ipld.Node, error) {
	if p.opts.Layout.Inline > 0 {
		return nil, errors.New("the size of the root decides the kind of its CID")
	}
	root, err := oldRoot()
	if err != nil {
		return nil, err
	}
	if root, err = unixfs.WithMode(root, folder.StoredMode(mode)); err != nil {
		return nil, err
	}

	if n := len(f.inner); n > 0 {
		f.inner = append(slices.Clone(f.inner[:n-1]), disk.InMemory(root.RawData()))
	}
	f.CID = root.Cid()
	f.Stamp.Mode = mode
	f.DAGSize, err = root.Size()
	return root, err
}

// recordedRoot returns the root of a file from its inner blocks.
func (f *indexedFile) recordedRoot() (ipld.Node, error) {
	if len(f.inner) == 0 {
		return nil, errors.New("the file has only one block, which is not recorded")
	}
	block, err := f.inner[len(f.inner)-1].Load()
	if err != nil {
		return nil, err
	}
	if sum, err := f.CID.Prefix().Sum(block); err != nil || sum != f.CID { // a new root would give the damage a valid CID
		return nil, errDamagedIndex
	}
	return dagblock.Decode(f.CID, block)
}

func (p *folderPass) format() string {
	text, _ := json.Marshal([]any{p.opts.CIDVersion, p.opts.RawLeaves, p.opts.Chunker, p.opts.Layout}) // these types cannot fail
	if p.encryption != nil {
		return fmt.Sprint(privateOption, isOn(p.at.NoMode), isOn(p.at.NoMtime))
	}
	return string(text)
}

// loadIndex sets p.last to the index of the last import, if the pass can rely on it.
func (p *folderPass) loadIndex(ctx context.Context) {
	if !p.reread && p.resume(ctx) {
		return
	}

	var err error
	p.last, err = openIndex(p.local.indexPath(p.name))
	if isRoot(p.newest(), p.last.Root) {
		p.listed = p.last.Listing
	}

	if p.reread {
		p.last.close()
		p.last = index{}
	} else if err != nil {
		p.distrustIndex("this computer has no record of an earlier scan")
	} else if why := p.whyUnusable(ctx, p.last); why != "" {
		p.distrustIndex(why)
	}
}

// whyUnusable says why the pass cannot rely on an index, or returns "".
func (p *folderPass) whyUnusable(ctx context.Context, x index) string {
	switch {
	case x.Folder != p.at.Path:
		return "the folder has another path"
	case x.Format != p.format():
		return "options that decide the CIDs have changed"
	case x.Split || !x.Root.Defined():
		return ""
	}

	if pin, err := p.cfg.PinOf(ctx, x.Root); err != nil || pin.Incomplete || pin.Mode != pinset.Recursive {
		return "the IPFS node does not have the last version"
	}
	return ""
}

func (s source) saveIndex(next index) {
	if err := next.save(s.local.indexPath(s.name)); err != nil {
		s.cfg.Log.Warn("cannot save the index of a folder, so the next pass reads more files", "source", s.name, "err", err)
	}
}

// indexer fills an index during an import.
type indexer struct {
	index
	mu     sync.Mutex // guards Files, because the results of a split import arrive on another goroutine
	now    int64
	blocks int      // how many the import has made so far, unless it is split
	stamps sync.Map // of the files that were read, by path, until their CIDs are known
	inner  sync.Map // likewise, their inner blocks

	scratch disk.Scratch // keeps the inner blocks of those files until the index is saved
}

func (p *folderPass) newIndexer() *indexer {
	return &indexer{
		index:   index{Folder: p.at.Path, Format: p.format(), Files: map[string]*indexedFile{}, ReadingKeys: p.readingKeys(), Guarded: p.rules.Digest(), file: p.last.file},
		now:     p.cfg.Clock.Now().Unix(),
		scratch: disk.Scratch{Dir: p.local.dir, Reserve: p.cfg.Reserve},
	}
}

func (x *indexer) read(path string, stamp folder.Stamp) { x.stamps.Store(path, stamp) }

func (x *indexer) record(path string, f files.File) files.Node {
	return unixfs.Recorded(f, func(inner [][]byte) {
		stored := make([]disk.Extent, len(inner))
		for i, block := range inner {
			stored[i] = x.scratch.Put(block)
		}
		x.inner.Store(path, stored)
	})
}

func (x *indexer) imported(path string, a pinset.Added) {
	recorded, _ := x.inner.LoadAndDelete(path)
	inner, _ := recorded.([]disk.Extent)
	if stamp, ok := x.stamps.LoadAndDelete(path); ok {
		x.add(path, &indexedFile{Stamp: stamp.(folder.Stamp), CID: a.CID, DAGSize: a.Size, ReadAt: x.now, inner: inner, lastBlock: x.blocks})
	}
}

// sameFile returns what the import knows of an earlier hard link to a file, or nil.
func (x *indexer) sameFile(first string, stamp folder.Stamp) *indexedFile {
	x.mu.Lock()
	defer x.mu.Unlock()
	if f := x.Files[first]; f != nil && f.Stamp == stamp {
		return new(*f)
	}
	return nil
}

func (x *indexer) add(path string, f *indexedFile) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.Files[path] = f
}

// Some file systems and programs change a file without a trace in its stamp. So each pass reads a
// few of the files that were not read for a long time.
const (
	rereadAfter = 30 * 24 * time.Hour
	rereadRound = 10 * 24 * time.Hour // the passes of this time together read the whole folder
	rereadLeast = 16 << 20            // bytes that each pass may read
	costOfFile  = 16 << 10            // opening a file takes as long as reading this many bytes
)

// dueFiles returns the files that a pass reads again, if passes are the given time apart.
func (x index) dueFiles(now time.Time, every time.Duration) map[string]bool {
	var due []string
	var total int64
	for path, f := range x.Files {
		total += f.Stamp.Size + costOfFile
		if now.Sub(time.Unix(f.ReadAt, 0)).Abs() > rereadAfter {
			due = append(due, path)
		}
	}

	slices.SortFunc(due, func(a, b string) int {
		return cmp.Or(cmp.Compare(x.Files[a].ReadAt, x.Files[b].ReadAt), cmp.Compare(a, b))
	})
	budget := max(rereadLeast, int64(float64(total)*min(1, every.Seconds()/rereadRound.Seconds())))
	chosen := map[string]bool{}
	for _, path := range due {
		if budget <= 0 {
			break
		}
		chosen[path] = true
		budget -= x.Files[path].Stamp.Size + costOfFile
	}
	return chosen
}

// rereadSome compares the files that are due with the index, and removes those from it that differ.
// It stores nothing, and reports whether it has changed the index.
func (p *folderPass) rereadSome(ctx context.Context) (bool, error) {
	now := p.cfg.Clock.Now()
	every := p.def.every()
	if p.def.Every == Never {
		every = now.Sub(p.lastSaved(ctx, p.newest()))
	}

	due := p.last.dueFiles(now, every)
	importer, err := unixfs.NewImporter(p.opts, func(pinset.Added) error { return nil })
	if err != nil {
		return false, err
	}

	isSame := func(known *indexedFile, path string, file files.Node) bool {
		if p.encryption != nil {
			defer func() { _ = file.Close() }() // it was only read
			return private.HasContent(files.ToFile(file), known.Objects)
		}
		found, err := importer.Import(ctx, unixfs.NewSink(func(ipld.Node) error { return nil }), path, file)
		return err == nil && found.CID == known.CID
	}

	for path, file := range p.tree.Files(ctx, due) {
		if known := p.last.Files[path]; isSame(known, path, file) {
			known.ReadAt = now.Unix()
			continue
		}
		delete(p.last.Files, path)
		p.last.Listing = nil
	}
	return len(due) > 0, ctx.Err()
}
