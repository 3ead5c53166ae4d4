package privacy

import (
	"context"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// searchPlainItems finds the files of some private items in all versions of the plain ones that this user has added from
// files. It skips what the members that are online lack.
func (s *Service) searchPlainItems(ctx context.Context, privates []pinset.ItemID) (found []Copies, _ error) {
	isOwn := func(v pinset.Pin) bool { return v.IsFromFiles() && s.cfg.Items.Self().IsAmong(v.By) }
	var plain []pinset.Item
	for it, err := range pinset.Items(s.cfg.State.QueryPins(ctx, pinset.PinQuery{})) {
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(it.Versions, isOwn) && !s.IsPrivate(it) {
			plain = append(plain, it)
		}
	}

	for _, it := range plain {
		all := s.filesOf(ctx, it)
		if err := s.matchFiles(ctx, all); err != nil {
			return nil, err
		}
		for _, id := range privates {
			if c, exists := s.copiesAmong(all, id, it); exists {
				found = append(found, c)
			}
		}
	}
	return found, ctx.Err()
}

// plainFile is a file in a version of a plain item.
type plainFile struct {
	pinset.Link
	dag     ipld.DAGService
	private []pinset.ItemID // the items that have its content
}

// filesOf returns each file that is not empty once, however many versions have it.
func (s *Service) filesOf(ctx context.Context, it pinset.Item) (all []plainFile) {
	type entryKey struct {
		path string
		cid  cid.Cid
	}
	seen := map[entryKey]bool{}

	for _, v := range slices.Backward(it.Versions) {
		dag := s.cfg.Items.PlainFiles(ctx, v.CID, item.Briefly)
		top, err := unixfs.Stat(ctx, dag, "/ipfs/"+v.CID.String())
		if err == nil && !top.Dir {
			all = append(all, plainFile{Link: pinset.Link{CID: v.CID, Size: top.Size}, dag: dag})
		}
		if !top.Dir {
			continue
		}

		w := unixfs.Walk{Trees: []dagwalk.Tree{{DAG: dag, Root: v.CID}}}
		w.Want = func(entries []*unixfs.Entry) bool {
			key := entryKey{entries[0].Name, entries[0].CID}
			isNew := !seen[key]
			seen[key] = true
			return isNew
		}
		w.Visit = func(entries []*unixfs.Entry) error {
			if e := entries[0]; !e.Dir && e.Target == "" && e.Size > 0 {
				all = append(all, plainFile{Link: e.Link, dag: dag})
			}
			return nil
		}
		_ = w.Run(ctx) // the files that it has seen count
	}
	return all
}

// matchFiles sets the field private. It reads only the files that have the size of a private one.
func (s *Service) matchFiles(ctx context.Context, all []plainFile) error {
	var suspects []*plainFile
	err := s.Known().Read(func(v guard.View) {
		for i := range all {
			if v.HasSize(all[i].Size) {
				suspects = append(suspects, &all[i])
			}
		}
	})

	for _, f := range suspects {
		if content, isRead := f.hash(ctx); isRead && err == nil {
			err = s.Known().Read(func(v guard.View) { f.private = v.ItemsWith(content) })
		}
	}
	return err
}

func (f plainFile) hash(ctx context.Context) (_ guard.Content, isRead bool) {
	node, err := unixfs.Open(ctx, f.dag, "/ipfs/"+f.CID.String())
	if err != nil || files.ToFile(node) == nil {
		return guard.Content{}, false
	}
	defer func() { _ = node.Close() }() // it was only read

	hasher := guard.NewHasher()
	_, err = io.Copy(hasher, files.ToFile(node))
	return hasher.Content(), err == nil
}

func (s *Service) copiesAmong(all []plainFile, private pinset.ItemID, plain pinset.Item) (_ Copies, exists bool) {
	var same, others []string
	for _, f := range all {
		if slices.Contains(f.private, private) {
			same = append(same, f.Name)
		} else {
			others = append(others, f.Name)
		}
	}
	if len(same) == 0 {
		return Copies{}, false
	}

	var known guard.Item
	_ = s.Known().Read(func(v guard.View) { known = v.Item(private) }) // matchFiles has just read it
	slices.Sort(same)
	return Copies{
		Private: private, Plain: plain.Key.ID, PrivateName: known.Name, Version: plain.Newest(), Found: s.cfg.Clock.Now(),
		Files: len(slices.Compact(slices.Clone(same))), Paths: topmost(same, others),
	}, true
}

// withInside sets the field IsInside of some copies. The folder of a new item can become known only after its search.
func (s *Service) withInside(c Copies) Copies {
	var folder string
	_ = s.Known().Read(func(v guard.View) { folder = string(v.Item(c.Private).Path) }) // after an error, all copies are offered
	if folder == "" || c.IsPlaced {
		return c
	}

	c.IsInside, c.IsPlaced = s.comesFromInside(c.Version, folder), true
	_ = s.changeCopies(func(l *copyList) { // otherwise, the folder is only walked again
		for i, other := range l.Found {
			if other.Private == c.Private && other.Plain == c.Plain {
				l.Found[i] = c
			}
		}
	})
	return c
}

// comesFromInside reports whether a version was added from somewhere below a folder. A pin has only a hash of that path.
func (s *Service) comesFromInside(v pinset.Pin, folder string) (isInside bool) {
	hasFed := func(kind, path string) bool {
		return s.cfg.Items.Self().Folder(cluster.HashPaths(kind, path)).HasFed(v)
	}

	_ = filepath.WalkDir(folder+string(filepath.Separator), func(path string, e fs.DirEntry, err error) error { // what cannot be read has no item
		if err != nil || !e.IsDir() {
			return nil //nolint:nilerr // see above
		}
		path = filepath.Clean(path)
		if isInside = hasFed("folder", path) || path != folder && hasFed("path", path); isInside {
			return fs.SkipAll
		}
		return nil
	})
	return isInside
}
