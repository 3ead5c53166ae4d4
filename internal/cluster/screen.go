package cluster

import (
	"bytes"
	"context"
	"io"
	"math"
	"os"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// screen shows the files of an upload to package guard before the import sees them, so that no block is stored of what
// stays out. An upload does not announce sizes. So each file waits in a spool until it has ended, or cannot be a known one.
type screen struct {
	c     *Cluster
	reply guard.Reply

	isGuarded  bool // without this, only the item's own withdrawals count
	hasWarning bool // whether the client hears of what is left out; otherwise, the upload is refused
	shared     guard.Shared
	known      guard.Known // zero unless it has something

	mu      sync.Mutex
	leftOut map[string][]guard.Finding // by the name of the root
	spool   *os.File
}

func (c *Cluster) newScreen(ctx context.Context, isGuarded, isPlain bool) (*screen, error) {
	s := &screen{c: c, reply: guard.Reply{IsPlain: isPlain}, isGuarded: isGuarded, leftOut: map[string][]guard.Finding{}}
	if !isGuarded {
		return s, nil
	}

	var err error
	if s.shared, err = c.cfg.Privacy.Shared(ctx); err != nil {
		return s, err
	}
	s.shared.Unknown = nil // an upload has no place, so the question would come each time
	return s, c.cfg.Known.Read(func(v guard.View) {
		if !v.IsEmpty() {
			s.known = c.cfg.Known
		}
	})
}

// screened returns an upload without what the guard keeps back. Call screen.close afterwards.
func (a *adder) screened(ctx context.Context, dir files.Directory) (_ files.Directory, err error) {
	isPlain := a.opts.Private != nil && !*a.opts.Private
	if a.screen, err = a.c.newScreen(ctx, a.opts.IsGuarded && !a.opts.OnlyHash, isPlain); err != nil {
		return nil, err
	}
	a.screen.hasWarning = a.opts.From != "" && a.opts.From != pinset.FromProgram || !a.screen.isGuarded

	var all pinset.Withdrawals
	if a.opts.From != "" {
		all, err = a.c.withdrawalsFor(ctx, isPrivate(a.opts))
	}
	if err != nil || len(all) == 0 && !a.screen.isGuarded {
		return dir, err
	}

	screenRoot := func(name string, n files.Node) (files.Node, error) {
		draft, err := a.drafts.of(ctx, a.drafts.nameOf(pinset.Added{Path: name}))
		if err != nil {
			return nil, err
		}
		return a.screen.root(ctx, a.drafts.jobOf(draft, all), name, n)
	}
	if !a.opts.Wrap && !a.opts.UnnamedDir {
		return mappedDir{dir, screenRoot}, nil
	}
	root, err := screenRoot("", dir)
	return files.ToDir(root), err
}

// Screened returns the files that this peer's user adds to a folder of an item. They fail if the guard keeps one back.
// isPlain is the parameter private=false. Call end afterwards.
func (c *Cluster) Screened(ctx context.Context, it pinset.Item, isPlain bool, dir files.Directory) (_ files.Directory, end func(), err error) {
	s, err := c.newScreen(ctx, true, isPlain)
	if err != nil {
		return nil, nil, err
	}
	root, err := s.root(ctx, EditOf(it), "", dir)
	return files.ToDir(root), s.close, err
}

// EditOf returns the job that adds single files to an item. The edit itself obeys the item's withdrawals.
func EditOf(it pinset.Item) Job { return Job{PrivateAdd: PrivateAdd{Item: it}, IsFirst: true} }

// screenedRoot judges the entries of one root.
type screenedRoot struct {
	*screen
	rules   guard.Rules
	name    string
	newest  *folder.Version
	largest uint64 // see guard.Rules.Largest
}

// root returns what the import gets in place of a root.
func (s *screen) root(ctx context.Context, job Job, name string, n files.Node) (_ files.Node, err error) {
	r := &screenedRoot{screen: s, name: name, rules: job.Rules(), newest: folder.NoVersion()}
	if s.isGuarded {
		if r.rules, err = s.c.cfg.Privacy.Rules(ctx, job); err != nil {
			return nil, err
		}
		r.rules.Shared = s.shared
		r.rules.Answers = guard.Answers{HasSaidPlain: !job.IsFirst, Edits: r.rules.Answers.Edits} // the others are about a folder on this computer
		r.newest = s.c.newestOf(ctx, job)
	} else {
		r.rules.IsPrivate = true // as for an item that only its owner reads
	}
	if r.rules.IsOnlyHers() && len(r.rules.Withdrawn) == 0 {
		return n, nil
	}

	r.largest = r.rules.Largest()
	switch n, err := r.apply("", n); {
	case err != nil:
		return nil, err
	case n == nil:
		return nil, r.refusal(true)
	case files.ToDir(n) != nil:
		return checkedDir{files.ToDir(n), func() error { return r.refusal(!s.hasWarning) }}, nil
	default:
		return n, nil
	}
}

func (c *Cluster) newestOf(ctx context.Context, job Job) *folder.Version {
	root := job.Item.Newest().CID
	switch {
	case !root.Defined():
		return folder.NoVersion()
	case job.IsPrivate:
		ctx = c.items.As(ctx, item.Owner)
		return item.VersionIn(ctx, c.items.PrivateFiles(ctx, root, item.FromMembers), root)
	}
	return item.VersionIn(ctx, c.items.PlainFiles(ctx, root, item.FromMembers), root)
}

// refusal returns the guard's question, if it has one. With wantsAll, it also returns an error for all else that is left out.
func (r *screenedRoot) refusal(wantsAll bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	found := slices.Clone(r.leftOut[r.name])

	rules := r.rules
	rules.IsFirst = rules.IsFirst || wantsAll
	var question guard.Question
	question.Add(r.name, rules.Question(r.reply, found))
	if err := question.Err(); err != nil || !wantsAll || len(found) == 0 {
		return err
	}

	for i, f := range found {
		found[i].Path = path.Join(r.name, f.Path)
	}
	if found[0].Reason == guard.Withdrawn {
		return pinset.Errorf(pinset.KindRefused, "%q has content that was withdrawn from its item", found[0].Path).WithHint("see what was withdrawn: %s", pinset.DoWithdraw)
	}
	return pinset.Errorf(pinset.KindConflict, "%s", strings.Join(guard.Describe(found), "; ")).WithHint("keep keys outside what others can read")
}

// apply returns what the import gets in place of an entry, or nil.
func (r *screenedRoot) apply(at string, n files.Node) (files.Node, error) {
	if r.rules.Paths.Covers(at) {
		r.leaveOut(guard.Finding{Reason: guard.Withdrawn, Path: at})
		return nil, nil
	}

	switch f := n.(type) {
	case files.Directory:
		return mappedDir{f, func(name string, n files.Node) (files.Node, error) { return r.apply(path.Join(at, name), n) }}, nil
	case *files.Symlink:
	case files.File:
		return r.judge(at, f)
	}
	return n, nil
}

func (r *screenedRoot) judge(at string, f files.File) (files.Node, error) {
	facts, again, err := r.read(f)
	if err != nil {
		return nil, err
	}
	facts.Path = at

	var finding guard.Finding
	isFound := false
	if err := r.known.Read(func(v guard.View) { finding, isFound = r.rules.Judge(v, guard.Root{}, facts) }); err != nil {
		return nil, err
	}

	switch {
	case !isFound, r.rules.Rule(finding, r.reply) == guard.Taken:
	case finding.MayStay && r.newest.HasFile(at, facts.Content.Size, func() guard.Sum { return facts.Content.Sum }):
	default:
		r.leaveOut(finding)
		return nil, nil
	}
	return withBytes(f, again), nil
}

func (r *screenedRoot) leaveOut(f guard.Finding) {
	r.mu.Lock()
	defer r.mu.Unlock()
	isFolderAgain := f.Reason == guard.Withdrawn && slices.Contains(r.leftOut[r.name], f) // an upload can return to one
	if !isFolderAgain {
		r.leftOut[r.name] = append(r.leftOut[r.name], f)
	}
}

// inMemory returns how many bytes of each file are read ahead.
func (r *screenedRoot) inMemory() uint64 {
	switch {
	case r.rules.IsOnlyHers():
		return min(r.largest, guard.PieceSize)
	case r.known.DB != nil:
		return guard.PieceSize
	}
	return max(min(r.largest, guard.PieceSize), guard.MaxKeyFile)
}

// read reads as much of a file as the guard needs, and returns a reader for all its bytes.
func (r *screenedRoot) read(f io.Reader) (facts guard.Facts, again io.Reader, err error) {
	var head bytes.Buffer
	if _, err := head.ReadFrom(io.LimitReader(f, int64(r.inMemory())+1)); err != nil {
		return facts, nil, err
	}
	size := uint64(head.Len())
	hasEnded := size <= r.inMemory()
	facts.IsKey = hasEnded && r.rules.WantsText(size) && guard.HasKey(head.Bytes())

	hasher := guard.NewHasher()
	hashHead := sync.OnceFunc(func() { _, _ = hasher.Write(head.Bytes()) }) // never fails
	var limit uint64                                                        // the file is hashed if it has at most this size
	err = r.known.Read(func(v guard.View) {
		switch {
		case hasEnded && r.rules.WantsHash(v, size):
			limit = size
		case hasEnded:
		case !r.rules.IsOnlyHers() && v.HasLargeFiles():
			hashHead()
			limit = r.largest
			if v.HasFirstPiece(hasher.Content().Pieces[0]) {
				limit = math.MaxInt64
			}
		default:
			limit = r.largest
		}
	})
	if err != nil || size > limit {
		return facts, io.MultiReader(&head, f), err
	}

	hashHead()
	again = &head
	if !hasEnded {
		tail, err := r.toSpool(io.TeeReader(f, hasher), limit+1-size)
		if err != nil {
			return facts, nil, err
		}
		again = io.MultiReader(&head, tail, f)
	}
	if content := hasher.Content(); content.Size <= limit {
		facts.Content = content
	}
	return facts, again, nil
}

// toSpool stores at most some bytes in place of those of the last file, and leaves half of the free space alone.
func (s *screen) toSpool(from io.Reader, most uint64) (_ *io.SectionReader, err error) {
	s.mu.Lock()
	if s.spool == nil {
		if s.spool, err = os.CreateTemp(s.c.cfg.TempDir, "upload"); err == nil {
			_ = os.Remove(s.spool.Name()) // so that a crash leaves nothing; on Windows, close does this
		}
	}
	spool := s.spool
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}

	if err := spool.Truncate(0); err != nil {
		return nil, err
	}
	free, err := disk.Free(s.c.cfg.TempDir)
	if err != nil {
		return nil, err
	}
	n, err := io.Copy(io.NewOffsetWriter(spool, 0), io.LimitReader(from, int64(min(most, free/2))))
	if err == nil && most > free/2 && uint64(n) == free/2 {
		err = pinset.Errorf(pinset.KindRefused, "the disk of the data directory is too full to check a large file for private or withdrawn content").WithHint("free some space there")
	}
	return io.NewSectionReader(spool, 0, n), err
}

func (s *screen) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.spool != nil {
		_ = s.spool.Close() // nothing in it is needed
		_ = os.Remove(s.spool.Name())
	}
}

// warningFor names what a root has lost.
func (s *screen) warningFor(root string) string {
	if s == nil {
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	var withdrawn []string
	var others []guard.Finding
	for _, f := range s.leftOut[root] {
		if f.Reason == guard.Withdrawn {
			withdrawn = append(withdrawn, f.Path)
		} else {
			others = append(others, f)
		}
	}

	text := pinset.NameLeftOut(withdrawn)
	if len(others) > 0 {
		text += ". left out what others must not get; " + strings.Join(guard.Describe(others), "; ")
	}
	return strings.TrimPrefix(text, ". ")
}

// withBytes returns a file whose bytes come from another reader. Kubo's filestore needs the path that a file can have.
func withBytes(f files.File, bytes io.Reader) files.File {
	if info, hasPath := f.(files.FileInfo); hasPath {
		return spooledInfo{info, spooledFile{f, bytes}}
	}
	return spooledFile{f, bytes}
}

type spooledFile struct {
	files.File
	bytes io.Reader
}

func (f spooledFile) Read(p []byte) (int, error) { return f.bytes.Read(p) }

type pathInfo interface {
	AbsPath() string
	Stat() os.FileInfo
}

type spooledInfo struct {
	pathInfo
	spooledFile
}
