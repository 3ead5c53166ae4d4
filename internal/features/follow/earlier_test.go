package follow

import (
	"context"
	"iter"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/pinset"
)

// deadLaptop has followed a folder with the files a and sub/.notes. The member is its restored key on a new computer.
type deadLaptop struct {
	member
	rig          *clustertest.Rig
	old          member
	oldDir, path string
	version      pinset.Pin
}

func newDeadLaptop(t *testing.T) *deadLaptop {
	r := clustertest.New(t, 3)
	r.GiveRole(1, identity.RoleWriter)
	d := &deadLaptop{member: newMember(t, r.Peers[1]), rig: r, old: newMember(t, r.Peers[1]), oldDir: newFolder(t, "a long photo"), path: filepath.Join(t.TempDir(), "Photos")}
	d.write(d.oldDir, "sub/.notes", "who is who")
	options := FolderOptions{Hidden: new(true), Chunker: "size-4", CIDVersion: new(1), RawLeaves: new(false), NoMtime: new(true), NoMode: new(true)}
	memberstest.Value(d.old.AddSource(d.ctx, SourceRequest{Source: d.oldDir, Keep: 50, Folder: options}))
	d.version = d.versions()[0]
	return d
}

func (d *deadLaptop) write(dir, name, text string) {
	path := filepath.Join(dir, name)
	memberstest.Must(d.t, 0, os.MkdirAll(filepath.Dir(path), 0o700))
	memberstest.Must(d.t, 0, os.WriteFile(path, []byte(text), 0o600))
}

func (d *deadLaptop) versions() []pinset.Pin {
	return memberstest.Value(d.source("Photos", Definition{}).pins(d.ctx))
}

func (d *deadLaptop) expectFile(name, want string) {
	d.t.Helper()
	if got, err := os.ReadFile(filepath.Join(d.path, name)); string(got) != want {
		d.t.Errorf("%s has %q (%v), want %q", name, got, err, want)
	}
}

// expectRefusal also checks that no version is made, and that nothing goes on after a restart.
func (d *deadLaptop) expectRefusal(want string) {
	d.t.Helper()
	before := d.versions()
	if _, err := d.AddSource(d.ctx, SourceRequest{Source: d.path, Force: true}); err == nil || !strings.Contains(err.Error(), want) {
		d.t.Fatalf("got %v, want %q", err, want)
	}
	if stored := memberstest.Value(openLocal(d.cfg.Dir)).all(); len(stored) > 0 || !reflect.DeepEqual(d.versions(), before) {
		d.t.Errorf("the refusal has left the sources %v and the versions %v", stored, d.versions())
	}
}

func TestRestoredKeyGoesOnWithTheSameVersionAndOptions(t *testing.T) {
	d := newDeadLaptop(t)
	got := d.add(d.path)
	d.expectFile("sub/.notes", "who is who")
	if got.Pins != 1 || got.Keep != 50 || !strings.Contains(got.Earlier.Options, "--chunker size-4") {
		t.Errorf("got %+v with %+v", got, got.Earlier)
	}

	d.write(d.path, "b", "another photo")
	memberstest.Must(t, 0, os.Remove(filepath.Join(d.path, "a")))
	d.add(d.path)
	d.expectFile("a", "") // files come back only once
}

func TestSuccessorGoesOnOnlyAfterTheYes(t *testing.T) {
	d := newDeadLaptop(t)
	old, _ := d.members.Authority().Member(d.rig.IDs.ID(1))
	d.rig.Rewrite(2, func(r *identity.Record) { r.Name, r.Replaces = old.Name, old.Peer })
	d.member = newMember(t, d.rig.Peers[2])
	d.cfg.Reader = d.old.cfg.Reader
	_, waits := d.cfg.Predecessors()
	d.expectRefusal(waits.Error())

	memberstest.Value(d.rig.Peers[0].Rights.Roles.Change(d.ctx, rights.Change{Action: rights.Evict, Member: old.Peer, Force: true}))
	restarted := d.cfg
	d.cfg.Node = slowImports{Node: d.cfg.Node}
	if _, err := d.AddSource(d.ctx, SourceRequest{Source: d.path}); err == nil {
		t.Fatal("the first pass was not cut off")
	}

	d.Follower = memberstest.Value(New(d.members, restarted))
	defs := memberstest.Value(d.reload(d.ctx))
	if got := d.sync("Photos"); len(defs) != 1 || got.Pins != 1 || got.Keep != 50 {
		t.Errorf("got %+v among %d sources", got, len(defs))
	}
}

func TestBringingBackChangesNothingThatExists(t *testing.T) {
	d := newDeadLaptop(t)
	d.write(d.path, "a", "edited")
	outside := t.TempDir()
	link := filepath.Join(d.path, "sub")
	if os.Symlink(outside, link) == nil { // Windows may forbid it
		d.expectRefusal("another kind of file")
		memberstest.Must(t, 0, os.Remove(link))
		memberstest.Must(t, 0, os.Remove(outside)) // fails unless it is empty
	}

	d.add(d.path)
	d.expectFile("a", "edited")
	d.expectFile("sub/.notes", "who is who")
	if v := d.versions(); len(v) != 2 || v[0].ID() != v[1].ID() {
		t.Errorf("got %v, want two versions of one item", v)
	}
}

type lackingBlock struct {
	ipld.DAGService
	lost cid.Cid
}

func (l lackingBlock) Get(ctx context.Context, k cid.Cid) (ipld.Node, error) {
	if k == l.lost {
		return nil, pinset.NotFound("%w", pinset.ErrMissing)
	}
	return l.DAGService.Get(ctx, k)
}

func TestIncompleteFetchMakesNoVersion(t *testing.T) {
	d := newDeadLaptop(t)
	dag := d.cfg.Reader(d.ctx, d.version.CID)
	lost := memberstest.Value(unixfs.Stat(d.ctx, dag, d.version.CID.String()+"/sub")).CID
	d.cfg.Reader = func(context.Context, cid.Cid) ipld.DAGService { return lackingBlock{dag, lost} }
	d.expectRefusal("did not come back")
	d.expectFile("a", "a long photo")

	lost = cid.Undef
	if got := d.add(d.path); got.Pins != 1 {
		t.Errorf("after the second attempt, the folder differs from its version: %+v", got)
	}
}

func TestLockedVersionNeedsAChoice(t *testing.T) {
	d := newDeadLaptop(t)
	d.write(d.oldDir, "a", "encrypted")
	d.old.sync("Photos")
	memberstest.Value(d.cfg.State.Commit(d.ctx, memberstest.PinOpOf(withRetentionLock(d.versions()[0], "all files were changed"))))
	d.expectRefusal("may be damaged")

	best := memberstest.Value(d.Sources(d.ctx))[0].Earlier.Versions[0]
	memberstest.Value(d.AddSource(d.ctx, SourceRequest{Source: d.path, From: best.CID}))
	d.expectFile("a", "a long photo")
}

func TestAnotherWriterChoosesNeitherFilesNorOptions(t *testing.T) {
	d := newDeadLaptop(t)
	forged := memberstest.Value(Records.Set("Photos", Definition{Source: KindFolder, Peer: d.cfg.Self, Keep: 1, Renews: 1000}))
	memberstest.Value(d.rig.Peers[2].State.Commit(d.ctx, forged, memberstest.PinOpOf(d.version)))
	d.expectRefusal("another member")

	got := memberstest.Value(d.AddSource(d.ctx, SourceRequest{Source: d.path, From: d.version.CID}))
	if got.Keep != defaultKeep || got.Renews != 0 || got.Earlier.Warning == "" {
		t.Errorf("got %+v with %+v", got, got.Earlier)
	}
}

func TestFolderWithItsMembersNameGoesOn(t *testing.T) {
	d := newDeadLaptop(t)
	before := newMember(t, d.rig.Peers[2]).add(newFolder(t, "his photo"))
	if got := newMember(t, d.rig.Peers[2]).add(d.path); got.Name != before.Name {
		t.Errorf("got the name %q, want %q", got.Name, before.Name)
	}
	d.expectFile("a", "his photo")
}

func TestVersionWithDifferingFilesStaysUntilAccepted(t *testing.T) {
	d := newDeadLaptop(t)
	d.write(d.path, "a", "a long phot0")
	d.write(d.path, "sub/.notes", "who is who")
	got := memberstest.Value(d.AddSource(d.ctx, SourceRequest{Source: d.path, Keep: 1, Force: true})).Earlier
	if !slices.Equal(got.Differing, []string{"a"}) || !got.Fetched.Equal(d.version.Created) {
		t.Errorf("Differing = %q, Fetched = %v; want only a, and %v", got.Differing, got.Fetched, d.version.Created)
	}

	d.sync("Photos")
	if found := d.Health(); len(found) != 1 || found[0].Kind != kindDiffering || !isLocked(d.versions()[0]) {
		t.Errorf("want a retention lock and one note, got %+v", found)
	}

	friend := newMember(t, d.rig.Peers[0])
	seen := friend.source("Photos", memberstest.Value(friend.definitions(d.ctx))["Photos"])
	seen.noteSurplus(d.ctx)
	if found := seen.findings(d.ctx); len(found) > 0 || seen.observed().surplus.shrunk.Files != 1 {
		t.Errorf("another member must see the lock, and no problem; got %+v", found)
	}

	memberstest.Value(d.SyncSource(d.ctx, SyncQuery{Name: "Photos", Force: true}))
	if found := d.Health(); len(found) > 0 || isLocked(d.versions()[0]) {
		t.Errorf("the retention lock has not ended: %+v", found)
	}
}

func TestRemovedNewerVersionNeedsAChoice(t *testing.T) {
	d := newDeadLaptop(t)
	d.write(d.oldDir, "b", "a newer photo")
	newest := d.old.sync("Photos").Versions[0]
	removed, _, err := d.rig.Peers[0].Unpin(d.ctx, pinset.Removal{CID: newest.CID, Owner: d.version.Owner, Force: true})
	memberstest.Must(t, 0, err)
	d.cfg.Removed = func(context.Context, history.RemovedFilter) iter.Seq2[history.Removed, error] { // the rig has no log
		return func(yield func(history.Removed, error) bool) { yield(history.Removed{Pin: removed}, nil) }
	}
	d.expectRefusal("was removed")
}

func TestSourceBelongsToTheNewComputer(t *testing.T) {
	r := clustertest.New(t, 4)
	r.GiveRole(1, identity.RoleWriter)
	r.GiveRole(3, identity.RoleWriter)
	newMember(t, r.Peers[1]).add(newFolder(t, "her photo"))
	admin, writer := newMember(t, r.Peers[0]), newMember(t, r.Peers[3])
	r.GiveRole(2, identity.RoleWriter)
	r.Rewrite(2, func(record *identity.Record) { record.Replaces = r.IDs.ID(1) })
	memberstest.Value(r.Peers[0].Rights.Roles.Change(admin.ctx, rights.Change{Action: rights.Evict, Member: r.IDs.ID(1), Force: true}))

	if f := admin.Health()[0]; !strings.Contains(f.Detail, "has not brought it back") || strings.Contains(f.Advice, "follow") {
		t.Fatalf("detail %q, advice %q; want \"has not brought it back\", and no advice to follow", f.Detail, f.Advice)
	}
	if _, err := writer.AddSource(writer.ctx, SourceRequest{Source: newFolder(t, "his photo"), Name: "Photos"}); err == nil {
		t.Error("a writer has taken it over")
	}
	if writer.RemoveSource(writer.ctx, RemoveQuery{Name: "Photos"}) == nil {
		t.Error("a writer has stopped it")
	}
	memberstest.Must(t, 0, admin.RemoveSource(admin.ctx, RemoveQuery{Name: "Photos"}))
}
