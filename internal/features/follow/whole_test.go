package follow

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

func (m member) has(s Source, name string) bool {
	_, err := m.cfg.Pins.Stat(m.ctx, "/ipfs/"+s.Versions[0].CID.String()+"/"+name)
	return err == nil
}

func touch(t *testing.T, dir string, names ...string) {
	for _, name := range names {
		memberstest.Must(t, 0, os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600))
		memberstest.Must(t, 0, os.Chmod(filepath.Join(dir, name), 0o644)) // a private hidden file is a secret
	}
}

func TestStrangersGetNoHiddenFileUnasked(t *testing.T) {
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	m.cfg.StrangersRead = func() bool { return true }
	dir := newFolder(t, "photo")
	touch(t, dir, ".mail")
	if _, err := m.AddSource(m.ctx, SourceRequest{Source: dir}); !errors.Is(err, pinset.ErrHiddenFiles) || !strings.Contains(err.Error(), ".mail") {
		t.Fatalf("the error is %v", err)
	}

	memberstest.Must(t, 0, os.Remove(filepath.Join(dir, ".mail")))
	m.add(dir)
	touch(t, dir, ".mail", ".env")
	if m.has(m.sync("Photos"), ".mail") {
		t.Error("a later scan has stored a hidden file")
	}

	s := memberstest.Value(m.AddSource(m.ctx, SourceRequest{Source: dir, Folder: FolderOptions{KeepHidden: true}}))
	if !m.has(s, ".mail") || m.has(s, ".env") {
		t.Errorf("after a yes, the version has .mail: %t, and .env: %t", m.has(s, ".mail"), m.has(s, ".env"))
	}
}

func TestStoredSourceKeepsItsFilesAndCIDs(t *testing.T) {
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	dir := newFolder(t, strings.Repeat("photo", 10_000))
	touch(t, dir, ".mail")
	first := memberstest.Value(m.AddSource(m.ctx, SourceRequest{Source: dir, Folder: FolderOptions{Hidden: new(false), LikeIPFS: true}}))
	at := m.local.get("Photos")
	at.FolderOptions = FolderOptions{} // as version 1 stores it
	at.NoSecrets = false
	memberstest.Must(t, 0, m.local.set("Photos", at))

	scanned := memberstest.Value(m.SyncSource(m.ctx, SyncQuery{Name: "Photos", Reread: true}))
	if added := m.add(dir); scanned.Versions[0].CID != first.Versions[0].CID || added.Versions[0].CID != first.Versions[0].CID {
		t.Errorf("a scan gives %v, and a new request %v, want %v", scanned.Versions, added.Versions, first.Versions)
	}

	moved := filepath.Join(t.TempDir(), "Second") // the same path with another name would rename the item
	memberstest.Must(t, 0, os.Rename(dir, moved))
	second := memberstest.Value(m.AddSource(m.ctx, SourceRequest{Source: moved}))
	if !m.has(second, ".mail") || m.fileIn(second, "a") == m.fileIn(first, "a") {
		t.Error("a new source lacks the hidden file, or has the old layout")
	}
}

func TestHardLinksAreReadOnce(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("needs inode numbers")
	}
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	dir := newFolder(t, "film")
	memberstest.Must(t, 0, os.Link(filepath.Join(dir, "a"), filepath.Join(dir, "b")))
	want := m.fileIn(m.add(dir), "a")
	s, _ := m.settledIndex(2)

	p := memberstest.Value(s.scanFolder(m.ctx, nil))
	first := p.last.Files["a"]
	p.last = index{}
	next := p.newIndexer()
	next.add("a", first)
	if p.linker(m.ctx, next)("b", first.Stamp) == nil || next.Files["b"].CID != want {
		t.Error("the second link is read")
	}
}
