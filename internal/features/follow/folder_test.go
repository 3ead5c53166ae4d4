package follow

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

// settledIndex makes passes until the index has n files, which it takes only when they are a few
// milliseconds old.
func (m member) settledIndex(n int) (source, index) {
	s := m.source("Photos", Definition{})
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); m.sync("Photos") {
		if x := memberstest.Value(s.scanFolder(m.ctx, nil)).last; len(x.Files) == n {
			return s, x
		}
	}
	m.t.Fatal("the index stays incomplete")
	return s, index{}
}

func (m member) fileIn(s Source, name string) cid.Cid {
	return memberstest.Value(m.cfg.Pins.Stat(m.ctx, "/ipfs/"+s.Versions[0].CID.String()+"/"+name)).CID
}

// A scan that knew files only by size and date would save a renamed file with the content of another.
func TestRenamedFilesWithTheSameSizeAndTime(t *testing.T) {
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	dir := newFolder(t, "")
	at := func(name string) string { return filepath.Join(dir, name) }
	write := func(name, text string) {
		memberstest.Must(t, 0, os.WriteFile(at(name), []byte(text), 0o600))
		memberstest.Must(t, 0, os.Chtimes(at(name), time.Unix(1e9, 0), time.Unix(1e9, 0)))
	}
	write("1", "A")
	write("2", "B")
	before := m.add(dir)
	m.settledIndex(3)
	memberstest.Must(t, 0, os.Rename(at("2"), at("3")))
	memberstest.Must(t, 0, os.Rename(at("1"), at("2")))
	write("1", "C")
	after := m.sync("Photos")
	if m.fileIn(after, "2") != m.fileIn(before, "1") || m.fileIn(after, "3") != m.fileIn(before, "2") || m.fileIn(after, "1") == m.fileIn(before, "1") {
		t.Error("the new version has old content under a name")
	}
}

func TestChangeWithoutATraceIsFound(t *testing.T) {
	for _, how := range []string{"--reread", "a month later", "other options"} {
		m := newMember(t, clustertest.New(t, 1).Peers[0])
		dir := newFolder(t, "right")
		memberstest.Must(t, 0, os.WriteFile(filepath.Join(dir, "b"), []byte("stale"), 0o600))
		right := m.fileIn(m.add(dir), "a")
		s, x := m.settledIndex(2)
		a := x.Files["a"]
		a.CID = x.Files["b"].CID
		x.Listing = nil
		x.Files["a"] = a
		s.saveIndex(x)
		if m.fileIn(m.sync("Photos"), "a") == right {
			t.Fatal("an unchanged file was read again")
		}

		var got Source
		switch how {
		case "--reread":
			got = memberstest.Value(m.SyncSource(m.ctx, SyncQuery{Name: "Photos", Reread: true}))
		case "a month later":
			m.peer.Clock = func() time.Time { return time.Now().Add(31 * 24 * time.Hour) }
			got = m.sync("Photos")
		default: // these give the same blocks
			got = memberstest.Value(m.AddSource(m.ctx, SourceRequest{Source: dir, Folder: FolderOptions{Chunker: "size-1000"}}))
		}

		if m.fileIn(got, "a") != right {
			t.Errorf("%s: the version still has the wrong content", how)
		}
	}
}

func TestEachPassRereadsASmallPart(t *testing.T) {
	now := time.Unix(2e9, 0)
	x := index{Files: map[string]*indexedFile{}}
	for i := range 2400 {
		x.Files[fmt.Sprint(i)] = &indexedFile{Stamp: folder.Stamp{Size: 1 << 30}, ReadAt: now.Unix() - int64(i)}
	}
	if due := x.dueFiles(now.Add(29*24*time.Hour), time.Hour); len(due) > 0 {
		t.Errorf("%d files are due too early", len(due))
	}
	if due := x.dueFiles(now.Add(31*24*time.Hour), time.Hour); len(due) != 10 || !due["2399"] {
		t.Errorf("due are %v", due)
	}
}

func TestFirstPassKeepsUnreadableContentOfAnAddedVersion(t *testing.T) {
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	dir := newFolder(t, "photo")
	added := files.NewMapDirectory(map[string]files.Node{"Photos": clustertest.Nested()})
	memberstest.Value(clustertest.AddFiles(t, m.peer, added, pinset.AddOptions{From: cluster.NameAt("Photos", dir).From}, pinset.Pin{}))
	memberstest.Must(t, 0, os.MkdirAll(filepath.Join(dir, "d", folder.IgnoreFile), 0o700)) // even root cannot read d now
	s := m.add(dir)
	if !m.fileIn(s, "d/b").Defined() || s.State != StateIncomplete || m.warnings() != "source-incomplete" {
		t.Errorf("the source is %+v", s)
	}
}

// Nothing runs in the background here.
func TestHealthKnowsASourceAsSoonAsTheCommandReturns(t *testing.T) {
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	dir := newFolder(t, "photo")
	memberstest.Must(t, 0, os.MkdirAll(filepath.Join(dir, "d", folder.IgnoreFile), 0o700))
	s := m.add(dir)
	if found := m.Health(); len(found) != 1 || found[0].Code != "source-incomplete" {
		t.Errorf("after the add, health has %+v", found)
	}

	memberstest.Must(t, 0, m.RemoveSource(m.ctx, RemoveQuery{Name: s.Name}))
	if found := m.Health(); len(found) > 0 {
		t.Errorf("after the removal, health has %+v", found)
	}
}

// A source that is scanned only on request has no pass after a start.
func TestSourceStaysIncompleteAfterARestart(t *testing.T) {
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	dir := newFolder(t, "photo")
	restart := func() { m.Follower = memberstest.Value(New(m.members, m.cfg)) }
	obstacle := filepath.Join(dir, "d", folder.IgnoreFile)
	memberstest.Must(t, 0, os.MkdirAll(obstacle, 0o700))
	s := m.add(dir)

	restart()
	if got := memberstest.Value(m.Sources(m.ctx))[0]; got.State != StateIncomplete || got.Detail != "1 entry of the folder could not be read properly" {
		t.Errorf("after a restart, the source is %+v", got)
	}

	memberstest.Must(t, 0, os.Remove(obstacle))
	m.sync(s.Name)
	restart()
	if got := m.warnings(); got != "" {
		t.Errorf("after a complete pass and a restart, health has %s", got)
	}
}

func TestOptionsSpareReadingAfterChmodOrANewMount(t *testing.T) {
	const size = 600_000
	chmod := func(file string) error { return os.Chmod(file, 0o400) }
	mount := func(file string) error { // the same file gets another inode
		modified := memberstest.Value(os.Stat(file)).ModTime()
		data := memberstest.Value(os.ReadFile(file))
		return errors.Join(os.WriteFile(file+".new", data, 0o600), os.Chtimes(file+".new", modified, modified), os.Rename(file+".new", file))
	}
	edit := func(file string) error { return os.Truncate(file, size-1) }
	hasInodes := runtime.GOOS == "linux" || runtime.GOOS == "darwin"

	for _, c := range []struct {
		name    string
		options FolderOptions
		change  func(file string) error
		reads   bool
	}{
		{"chmod", FolderOptions{}, chmod, true},
		{"chmod, ignoring the ctime", FolderOptions{IgnoreCtime: new(true)}, chmod, false},
		{"chmod, ignoring the inode", FolderOptions{IgnoreInode: new(true)}, chmod, false},
		{"mount, ignoring the ctime", FolderOptions{IgnoreCtime: new(true)}, mount, hasInodes},
		{"mount, ignoring the inode", FolderOptions{IgnoreInode: new(true)}, mount, false},
		{"edit, ignoring the inode", FolderOptions{IgnoreInode: new(true)}, edit, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newMember(t, clustertest.New(t, 1).Peers[0])
			dir := newFolder(t, strings.Repeat("abc", size/3))
			first := m.add(dir)
			m.settledIndex(1)
			memberstest.Must(t, 0, c.change(filepath.Join(dir, "a")))

			var got Source
			stored := m.storedBy(func() { got = memberstest.Value(m.AddSource(m.ctx, SourceRequest{Source: dir, Folder: c.options})) })
			if (stored > size/2) != c.reads {
				t.Errorf("the pass has stored %d bytes", stored)
			}
			if !first.IsFirst || got.IsFirst {
				t.Errorf("IsFirst is %v, and then %v", first.IsFirst, got.IsFirst)
			}

			want := memberstest.Value(m.SyncSource(m.ctx, SyncQuery{Name: "Photos", Reread: true}))
			if got.Versions[0].CID != want.Versions[0].CID {
				t.Error("reading all files gives another version")
			}
		})
	}
}
