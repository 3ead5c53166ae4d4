package follow

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

// A private folder passes a filter before the import, and its versions pass a view before they are compared; see
// package private. Findings reach logs and messages, so those of such a folder name no file.

// privateOption is in Definition.Options, because an older program then refuses to scan the source.
const privateOption = "private"

// isPrivate believes only the local file for a source that this peer watches; see Follower.source.
func (s source) isPrivate() bool { return s.def.Options[privateOption] == "true" }

// PlainFolders returns the paths of the folders that are followed without encryption. dir is Config.Dir.
func PlainFolders(dir string) (paths []string, err error) {
	local, err := openLocal(dir)
	if err != nil {
		return nil, err
	}
	for _, at := range local.all() {
		if at.Kind == KindFolder && at.Options[privateOption] == "" && !at.Unpinned.Defined() {
			paths = append(paths, at.Path)
		}
	}
	return paths, nil
}

// withPrivateOption returns a request whose options say what its fields say.
func (r SourceRequest) withPrivateOption() (SourceRequest, error) {
	if _, exists := r.Options[privateOption]; exists {
		return r, pinset.Invalid("options: use the field private")
	}
	if r.Readers != nil {
		if r.Private = cmp.Or(r.Private, new(true)); !*r.Private {
			return r, pinset.Invalid("give either --readers or --private=false")
		}
	}
	if isOn(r.Private) {
		options := map[string]string{privateOption: "true"}
		maps.Copy(options, r.Options)
		r.Options = options
	}
	return r, nil
}

// decrypting returns the context for the work on a source.
func (s source) decrypting(ctx context.Context) context.Context {
	if !s.isPrivate() {
		return ctx
	}
	return s.cfg.Items.As(ctx, item.Owner)
}

// reader reads the files of a version. For a private folder, these are only those that this user has signed.
func (s source) reader(ctx context.Context, root cid.Cid) ipld.DAGService {
	if s.isPrivate() {
		return s.cfg.Items.PrivateFiles(ctx, root, item.Download)
	}
	if s.def.kind() == KindFolder { // so that no encrypted folder is taken for its files
		return s.cfg.Items.PlainFiles(ctx, root, item.Download)
	}
	return s.cfg.Reader(ctx, root)
}

func (s source) item(ctx context.Context) (pinset.Item, error) {
	versions, err := s.pins(ctx)
	if err != nil {
		return pinset.Item{}, err
	}
	key := pinset.ItemKey{ID: s.itemID(versions)}
	item, err := pinset.FindItem(ctx, s.cfg.State, key)
	item.Key = key
	return item, err
}

// planPrivacy returns an error unless a request keeps the folder as private or as plain as it was. The plan is nil
// for a plain one.
func (s source) planPrivacy(ctx context.Context, r SourceRequest) (*privacy.Plan, error) {
	if s.def.kind() != KindFolder || s.cfg.Privacy == nil {
		return nil, nil
	}
	item, err := s.item(ctx)
	if err != nil {
		return nil, err
	}

	known := s.local.get(s.name)
	isFollowedHere := known.Kind == KindFolder && known.Path == s.at.Path && !known.Unpinned.Defined()
	hasPins := len(item.Versions)+len(item.Unfinished) > 0
	switch isPlain := r.Private != nil && !*r.Private; {
	case s.isPrivate() && !isPlain:
		if isFollowedHere && known.Options[privateOption] == "" { // its first scan may have sent files already
			return nil, pinset.Errorf(pinset.KindConflict, "%q is not private, and its files have reached the members already", s.name).
				WithHint("stop following it: %s\nThen follow the folder with --private, and another name", pinset.DoFollowRm.With(pinset.Name(s.name)))
		}
		in := cluster.PrivateAdd{Name: s.itemName(item.Versions), Item: item, Readers: r.Readers, WithoutWithdrawals: r.WithoutWithdrawals}
		plan, err := s.cfg.Privacy.Plan(ctx, in)
		if err == nil {
			err = s.cfg.Privacy.CheckWithdrawals(ctx, in)
		}
		return &plan, err
	case s.isPrivate() || hasPins && s.cfg.Privacy.IsPrivate(item):
		return nil, pinset.Errorf(pinset.KindConflict, "%q is private, so it cannot get a version that all members can read", s.name).WithCause(pinset.ErrMayBePrivate).
			WithHint("add --private. For a plain item, stop following it, and choose another name with --name")
	}
	return nil, nil
}

// askedAgain returns a source without its choices about secrets if they were made before somebody became a reader.
// Without other readers, it takes all secrets unless the user has said no. r is nil in a pass.
func (s source) askedAgain(plan privacy.Plan, r *SourceRequest) source {
	s.isOnlyReader = len(plan.Others) == 0
	if !slices.ContainsFunc(plan.OtherIDs(), func(id peer.ID) bool { return !slices.Contains(s.at.AskedFor, id) }) {
		return s
	}

	s.at.Private, s.hasNewReader = nil, true
	if isOn(s.at.Hidden) && (r == nil || r.Folder.Hidden == nil) {
		s.at.Hidden = nil
		s.def.Hidden = s.at.hidden()
	}
	return s
}

// hidden returns which hidden files a scan takes. location.hidden is what the user has chosen, and what is stored.
func (s source) hidden() folder.HiddenFiles {
	if s.isOnlyReader && s.at.Hidden == nil && !s.at.KeepHidden {
		return folder.AllHidden
	}
	return s.at.hidden()
}

// beginEncryption prepares a pass of a private folder.
func (p *folderPass) beginEncryption(ctx context.Context) error {
	item, err := p.item(ctx)
	if err != nil {
		return err
	}
	plan, err := p.cfg.Privacy.Plan(ctx, cluster.PrivateAdd{Name: p.itemName(p.versions), Item: item})
	if err != nil {
		return err
	}

	p.source = p.askedAgain(plan, nil)
	p.encryption = p.cfg.Privacy.NewEncryption(plan)
	p.opts = private.WithLayout(p.opts)
	return p.cfg.Privacy.Commit(ctx, plan)
}

// readingKeys returns nil for a plain folder.
func (p *folderPass) readingKeys() []string {
	if p.encryption == nil {
		return nil
	}
	return p.encryption.Keys()
}

// openEncrypted returns the private folder for an import. Call end after that.
func (p *folderPass) openEncrypted(ctx context.Context, next *indexer) (_ *private.Folder, end func(), err error) {
	last, lastObject := p.last, new(private.LastObject)
	known := func(at string, stamp folder.Stamp) files.Node {
		f, ok := last.Files[at]
		if !ok || !p.tree.HasSameContent(f.Stamp, stamp) || last.Split != next.Split || p.stale.has(at) {
			return nil
		}
		next.add(at, f)
		p.hasSpared.Store(true)

		file := private.KnownFile{Objects: f.Objects, Mode: folder.StoredMode(stamp.Mode), ModTime: time.Unix(0, stamp.Modified)}
		if next.Split {
			open := func() (unixfs.DiskFile, error) { return p.tree.OpenFile(ctx, at) }
			file.Replay = &private.Replay{Open: open, Failed: func() { p.stale.add(at) }, Last: lastObject}
		}
		return private.Known(file)
	}

	version, _ := p.lastVersion(ctx)
	root, err := p.tree.Open(ctx, folder.Import{Last: version.Open, Read: next.read, Known: known, FolderDate: p.keptDates(ctx), MayRetry: true})
	if err != nil {
		return nil, nil, err
	}
	marks := func() private.Marks {
		return private.Marks{Changed: p.changedFiles(ctx).Paths, Unreadable: slices.Sorted(maps.Keys(p.tree.Unreadable()))}
	}
	dir, end := p.encryption.Encrypt(ctx, "", root, private.Options{Marks: marks, NoMode: isOn(p.at.NoMode), NoTime: isOn(p.at.NoMtime), Done: next.encrypted})
	return dir, end, nil
}

// encrypted is imported for a file of a private folder.
func (x *indexer) encrypted(path string, objects []private.Object) {
	if stamp, ok := x.stamps.LoadAndDelete(path); ok {
		x.add(path, &indexedFile{Stamp: stamp.(folder.Stamp), Objects: objects, ReadAt: x.now, lastBlock: x.blocks})
	}
}

// withoutNames returns omissions that have only their numbers where the names are for the user alone. isUser says that
// she gets the result.
func (s source) withoutNames(all []folder.Omission, isUser bool) []folder.Omission {
	for i, o := range all {
		if o.NamesSecrets() && !isUser || !o.NamesSecrets() && s.isPrivate() {
			all[i] = o.WithoutNames()
		}
	}
	return all
}

// errorWithoutNames returns what a finding may say about a failed pass.
func (s source) errorWithoutNames(err error) error {
	if !s.isPrivate() {
		return err
	}
	if isForWantOfSpace(err) {
		return pinset.NoSpace("there is not enough disk space").WithHint("%s", pinset.TodoOf(err))
	}
	return pinset.Errorf(pinset.KindOf(err), "the reason can name a private file").WithHint("to see it, and to try again: %s", pinset.DoFollowSync.With(pinset.Name(s.name)))
}

// nameFiles is listFiles for a finding.
func (s source) nameFiles(paths []string) string {
	if s.isPrivate() {
		return english.Plural(len(paths), "file", "")
	}
	return listFiles(paths)
}

// addPrivacy adds what the signatures say to the description of an earlier computer's private folder.
func (s source) addPrivacy(ctx context.Context, e *Earlier, versions []pinset.Pin) {
	newest := versions[len(versions)-1]
	d := s.cfg.Privacy.Describe(s.cfg.Privacy.Decrypting(ctx), pinset.Item{Versions: versions}, newest)
	if !d.IsPrivate {
		return
	}
	if d.Advice != "" && e.Waits == "" {
		e.Waits, e.Todo = "it is private, and this computer has no key for it", d.Todo
	}
	if name := s.cfg.Privacy.SignedName(ctx, newest); name != "" && name != newest.Name {
		e.Doubt = fmt.Sprintf("its newest version was signed under the name %q", name)
	}
	e.Doubt = cmp.Or(d.Doubt, e.Doubt)
	e.Warning = strings.TrimSpace(e.Warning + "\n" + d.Text)
	if e.Choices == "" {
		e.Warning += ". Other readers stay only if you name them again with --readers"
	}
}
