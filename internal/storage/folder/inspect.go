package folder

import (
	"context"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/internal/work/stall"
	"github.com/pinfold/pinfold/pinset"
)

// Guard has what Tree.Inspect needs; see package guard.
type Guard struct {
	Rules  *guard.Rules
	Reply  guard.Reply
	Known  guard.Known
	Newest *Version // of the item

	// HasPassed reports whether the guard has let a file pass as it is now, with the same Rules.Digest. It can be nil.
	HasPassed func(path string, s Stamp) bool
	Findings  *Findings // can be nil
}

// Findings spares the next scan of a folder reading the files that stay out. Only one scan may use it at a time.
type Findings struct {
	rules  string // describes those for which the findings hold
	byPath map[string]stampedFinding
}

type stampedFinding struct {
	guard.Finding
	stamp Stamp
}

// inspection finds the entries of one tree that may have to stay on this computer.
type inspection struct {
	Guard
	tree   *Tree
	real   string // the root's path without symbolic links
	root   guard.Root
	mounts func() (guard.Mounts, error)

	began    time.Time
	before   map[string]stampedFinding
	next     map[string]stampedFinding
	findings []guard.Finding
}

// place is the topmost private place at or above an entry, and has the items of all such places.
type place struct {
	path  string
	items []pinset.ItemID
}

// suspect is an entry that the guard has not judged as it is now.
type suspect struct {
	*entry
	place     *place
	wantsHash bool

	isKey   bool
	content *guard.Content // nil until the file is hashed
}

// Inspect returns the findings for Rules.Settle, whose result KeepBack must get before Open is called. It reads only
// the files that are small enough for a key, or that have the size of a private or withdrawn one.
func (t *Tree) Inspect(ctx context.Context, g Guard) ([]guard.Finding, error) {
	in := &inspection{Guard: g, tree: t, real: guard.Resolved(t.path), mounts: sync.OnceValues(guard.ReadMounts), began: time.Now(), next: map[string]stampedFinding{}}
	if g.Findings != nil && g.Findings.rules == in.describeRules() {
		in.before = g.Findings.byPath
	}
	t.inspection = in

	skipped := map[*entry]bool{}
	if err := in.findWhole(t.root, skipped); err != nil {
		return nil, err
	}
	if err := in.markAbsentMounts(); err != nil {
		return nil, err
	}
	in.noteEdits(ctx, skipped)

	var suspects []suspect
	err := g.Known.Read(func(v guard.View) {
		in.root = v.RootAt(in.real)
		suspects = in.findSuspects(v, skipped)
	})
	if err != nil {
		return nil, err
	}
	if err := in.judge(ctx, suspects); err != nil {
		return nil, err
	}

	if g.Findings != nil {
		*g.Findings = Findings{in.describeRules(), in.next}
	}
	in.before, in.next = nil, nil
	return in.findings, ctx.Err()
}

// describeRules changes whenever a finding can have become wrong.
func (in *inspection) describeRules() string {
	r := in.Rules
	text := fmt.Append(nil, r.Digest(), r.IsFirst, r.HasNewReader, r.Open, r.Answers.IsInside)
	for _, w := range slices.Concat(r.Answers.WithEdits(r.Withdrawn), r.Withdrawals) {
		text = fmt.Append(text, w.ID, " ", len(w.Files), " ")
	}
	return string(text)
}

// findWhole finds what is judged with all below it: withdrawn paths, and mounts. skipped gets those that surely stay out.
func (in *inspection) findWhole(dir *entry, skipped map[*entry]bool) error {
	for _, e := range dir.entries {
		if e.leftOut != "" {
			continue
		}
		if len(in.Rules.Paths) > 0 && in.Rules.Paths.Covers(e.path) {
			in.findings = append(in.findings, guard.Finding{Reason: guard.Withdrawn, Path: e.path})
			skipped[e] = true
			continue
		}

		mount, isMount, err := in.mountAt(e, dir)
		if err != nil {
			return err
		}
		if isMount {
			in.findings = append(in.findings, mount)
			if ruling := in.Rules.Rule(mount, in.Reply); ruling == guard.Declined || ruling == guard.KeptBack {
				skipped[e] = true
				continue
			}
		}

		if err := in.findWhole(e, skipped); err != nil {
			return err
		}
	}
	return nil
}

// noteEdits tells the rules what the files at withdrawn paths contain now.
func (in *inspection) noteEdits(ctx context.Context, skipped map[*entry]bool) {
	var edits []suspect
	for top := range skipped {
		if !slices.ContainsFunc(in.Rules.Paths, func(w pinset.Withdrawal) bool { return w.Covers(top.path) && !w.OnlyPath }) {
			continue
		}
		top.walk(func(e *entry) bool {
			if _, isKnown := in.recall(e); !isKnown && e.isFile() && e.err == nil {
				edits = append(edits, suspect{entry: e, wantsHash: true})
			}
			return true
		})
	}

	in.readAll(ctx, edits)
	for _, s := range edits {
		if s.content != nil {
			in.Rules.NoteEdit(s.path, s.content.Content)
			in.remember(s.entry, guard.Finding{})
		}
	}
}

// recall returns what the last scan has found for an unchanged file.
func (in *inspection) recall(e *entry) (_ guard.Finding, isKnown bool) {
	old, exists := in.before[e.path]
	if !exists || !e.isFile() || !in.tree.HasSameContent(old.stamp, stampOf(e.info)) {
		return guard.Finding{}, false
	}
	in.next[e.path] = old
	return old.Finding, true
}

func (in *inspection) remember(e *entry, f guard.Finding) {
	if stamp := stampOf(e.info); !stamp.isRecent(in.began) {
		in.next[e.path] = stampedFinding{f, stamp}
	}
}

// findSuspects looks up the places of the entries that are new or have changed, and of no others.
func (in *inspection) findSuspects(v guard.View, skipped map[*entry]bool) (suspects []suspect) {
	var visit func(e *entry, real string, placeOf func() *place)
	visitAll := func(dir *entry, real string, above func() *place) {
		for _, e := range dir.entries {
			if skipped[e] || !in.needsJudging(e) {
				continue
			}
			at := filepath.Join(real, path.Base(e.path))
			if e.isFollowed {
				at = guard.Resolved(at)
			}
			visit(e, at, sync.OnceValue(func() *place { return in.placeAt(v, e, at, above()) }))
		}
	}
	visit = func(e *entry, real string, placeOf func() *place) {
		if e.info.IsDir() {
			visitAll(e, real, placeOf)
			return
		}
		suspects = append(suspects, suspect{entry: e, place: placeOf(), wantsHash: e.isFile() && in.Rules.WantsHash(v, uint64(e.info.Size()))})
	}

	if root := in.tree.root; in.needsJudging(root) {
		visit(root, in.real, func() *place { return nil })
	}
	return suspects
}

// needsJudging reports whether an entry is included, and is no file that an earlier scan has judged.
func (in *inspection) needsJudging(e *entry) bool {
	switch {
	case e.leftOut != "", e.err != nil:
		return false
	case !e.isFile():
		return true
	case in.HasPassed != nil && in.HasPassed(e.path, stampOf(e.info)):
		return false
	}

	f, isKnown := in.recall(e)
	if isKnown {
		in.findings = append(in.findings, f)
	}
	return !isKnown
}

// placeAt returns the place of an entry at a real path, or nil. above is that of its folder.
func (in *inspection) placeAt(v guard.View, e *entry, real string, above *place) *place {
	if v.IsEmpty() || in.Rules.IsOnlyHers() {
		return nil
	}

	items := v.ItemsAt(real)
	if e.isFollowed {
		around := v.ItemsAbove(real)
		if strings.HasPrefix(real, in.real+string(filepath.Separator)) { // those around the root are judged as such
			around = around[:max(0, len(around)-len(in.root.At)-len(in.root.Above))]
		}
		items = append(items, around...)
	}

	switch {
	case len(items) == 0:
		return above
	case above == nil:
		return &place{e.path, items}
	}
	return &place{above.path, slices.Concat(above.items, items)}
}

func (in *inspection) judge(ctx context.Context, suspects []suspect) error {
	in.readAll(ctx, suspects)

	type found struct {
		suspect
		guard.Finding
	}
	var all []found
	err := in.Known.Read(func(v guard.View) {
		for _, s := range suspects {
			if f, isFound := in.judgeOne(v, s); isFound && s.err == nil {
				all = append(all, found{s, f})
			}
		}
	})

	for _, f := range all {
		if f.MayStay && in.isInNewest(ctx, f.suspect) {
			continue
		}
		in.findings = append(in.findings, f.Finding)
		if !in.Newest.hasFailed { // otherwise, the next scan may find the file there
			in.remember(f.entry, f.Finding)
		}
	}
	return err
}

func (in *inspection) judgeOne(v guard.View, s suspect) (guard.Finding, bool) {
	facts := guard.Facts{Path: s.path, IsKey: s.isKey}
	if s.content != nil {
		facts.Content = *s.content
	}
	if s.place != nil {
		facts.Place = s.place.path
		facts.PlacedBy = s.place.items
	}

	f, isFound := in.Rules.Judge(v, in.root, facts)
	if isFound {
		f.Stamp = fmt.Sprint(s.info.Size(), s.info.ModTime().UnixNano())
	}
	return f, isFound
}

// isInNewest reports whether the item's newest version is known to have an entry, under any name.
func (in *inspection) isInNewest(ctx context.Context, s suspect) bool {
	if !s.isFile() || s.info.Size() == 0 {
		l, _ := in.Newest.Find(s.path) // after an error, it lacks the entry
		return l.CID.Defined()
	}
	return in.Newest.HasFile(s.path, uint64(s.info.Size()), func() guard.Sum {
		if s.content == nil {
			s.wantsHash = true
			if in.read(ctx, &s) != nil {
				return guard.Sum{}
			}
		}
		return s.content.Sum
	})
}

// readAll reads the suspects that need it, several at a time. Those that fail count as unreadable.
func (in *inspection) readAll(ctx context.Context, suspects []suspect) {
	var reading errgroup.Group
	reading.SetLimit(2 * runtime.GOMAXPROCS(0))
	for part := range slices.Chunk(suspects, 16) {
		reading.Go(func() error {
			for i := range part {
				part[i].err = in.read(ctx, &part[i])
			}
			return nil
		})
	}
	_ = reading.Wait() // no call returns an error
}

func (in *inspection) read(ctx context.Context, s *suspect) error {
	wantsText := s.isFile() && in.Rules.WantsText(uint64(s.info.Size()))
	if !wantsText && !s.wantsHash {
		return nil
	}

	f, err := in.tree.openFile(in.tree.onDisk(s.path))
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // it was only read
	return s.readFrom(ctx, f, wantsText)
}

var readBuffers = sync.Pool{New: func() any { return new([4 * guard.MaxKeyFile]byte) }}

func (s *suspect) readFrom(ctx context.Context, f io.ReaderAt, wantsText bool) error {
	buffer := readBuffers.Get().(*[4 * guard.MaxKeyFile]byte)
	defer readBuffers.Put(buffer)

	hasher := guard.NewHasher()
	for at := int64(0); ctx.Err() == nil; at += int64(len(buffer)) {
		n, err := f.ReadAt(buffer[:], at)
		stall.Progress(ctx)
		if err != nil && err != io.EOF {
			return err
		}

		s.isKey = s.isKey || wantsText && guard.HasKey(buffer[:n])
		if !s.wantsHash {
			return nil
		}
		_, _ = hasher.Write(buffer[:n]) // never fails
		if err == io.EOF {
			s.content = new(hasher.Content())
			return nil
		}
	}
	return ctx.Err()
}

// judgeAgain returns why an open file must stay out after all, or "". An import can reach it hours after the scan.
func (in *inspection) judgeAgain(ctx context.Context, r *reader) (why Reason, err error) {
	if in == nil || in.tree.HasSameContent(stampOf(r.entry.info), stampOf(r.info)) {
		return "", nil
	}

	size := uint64(r.info.Size())
	s := suspect{entry: r.entry}
	if err := in.Known.Read(func(v guard.View) { s.wantsHash = in.Rules.WantsHash(v, size) }); err != nil {
		return "", err
	}
	if wantsText := in.Rules.WantsText(size); wantsText || s.wantsHash {
		if err := s.readFrom(ctx, r.diskFile, wantsText); err != nil {
			return "", err
		}
	}

	err = in.Known.Read(func(v guard.View) {
		if f, isFound := in.judgeOne(v, s); isFound && in.Rules.Rule(f, guard.Reply{}) != guard.Taken {
			why = Reason(f.Reason)
		}
	})
	return why, err
}
