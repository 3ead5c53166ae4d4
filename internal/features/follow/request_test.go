package follow

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

func TestSourceWithEveryNeverIsReadOnlyOnRequest(t *testing.T) {
	for every, want := range map[uint32]int{3600: 2, Never: 1} {
		m := newMember(t, clustertest.New(t, 1).Peers[0])
		dir := newFolder(t, "photo")
		memberstest.Value(m.AddSource(m.ctx, SourceRequest{Source: dir, Every: every}))
		memberstest.Must(t, 0, os.WriteFile(filepath.Join(dir, "b"), []byte("half written"), 0o600))

		m.Follower = memberstest.Value(New(m.peer.Members, m.cfg))
		s := m.source("Photos", memberstest.Value(m.reload(m.ctx))["Photos"])
		if delay := s.step(m.ctx); delay <= 0 || s.observed().pins != want {
			t.Errorf("every %d s: a start leaves %d versions, want %d; the next step is in %s", every, s.observed().pins, want, delay)
		}
		if got := m.sync("Photos").Pins; got != 2 {
			t.Errorf("every %d s: a request leaves %d versions", every, got)
		}
	}
}

func TestAdviceToTakeOverFitsTheRole(t *testing.T) {
	r := clustertest.New(t, 3)
	r.GiveRole(1, identity.RoleWriter)
	r.GiveRole(2, identity.RoleWriter)
	admin := newMember(t, r.Peers[0])
	importer := newMember(t, r.Peers[1])
	writer := newMember(t, r.Peers[2])
	request := SourceRequest{Source: newFolder(t, "photo"), Name: "mirror", Every: Never, Hold: 3600}
	memberstest.Value(importer.AddSource(importer.ctx, request))

	for want, m := range map[string]member{"first stop it": admin, "ask an admin to run": writer} {
		_, addErr := m.AddSource(m.ctx, request)
		_, syncErr := m.SyncSource(m.ctx, SyncQuery{Name: "mirror"})
		for _, err := range []error{addErr, syncErr} {
			if got := pinset.TodoOf(err).Advice; !strings.Contains(got, want) || !strings.Contains(got, `--hold "1 hour" --every never`) {
				t.Errorf("got %q, want %q and the options", got, want)
			}
		}
	}

	memberstest.Must(t, 0, admin.RemoveSource(admin.ctx, RemoveQuery{Name: "mirror"}))
	_, err := writer.SyncSource(writer.ctx, SyncQuery{Name: "mirror"})
	if got := pinset.TodoOf(err).Advice; !strings.Contains(got, "follow add") || strings.Contains(got, "follow rm") {
		t.Errorf("a writer who cannot remove the stopped source gets %q", got)
	}
	request.NewVersion = true // the nodes of this rig exchange no blocks, so the writer cannot compare the folder
	if s, err := writer.AddSource(writer.ctx, request); err != nil || !strings.Contains(s.ReadsAll, "no record of an earlier scan") {
		t.Errorf("after the advice: %+v, %v", s, err)
	}
}

func TestAdviceToAddAgainKeepsTheOptionsOfPins(t *testing.T) {
	options := map[string]string{"split": "true", "replication": "5", "meta-by": "Ann's $(job)"}
	s := source{name: "mirror", def: Definition{Source: KindFolder, Options: options}}

	want := `pinfold follow add FOLDER --name "mirror" --meta 'by=Ann'\''s $(job)' --replication 5 --split`
	if got := s.addAgain().String(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPassSaysWhyItReadsAllFiles(t *testing.T) {
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	dir := newFolder(t, "photo")
	if why := m.add(dir).ReadsAll; why != "" {
		t.Errorf("the first pass says %q", why)
	}

	changed := memberstest.Value(m.AddSource(m.ctx, SourceRequest{Source: dir, Folder: FolderOptions{Chunker: "size-1024"}}))
	if !strings.Contains(changed.ReadsAll, "options that decide the CIDs") {
		t.Errorf("a pass with another chunker says %q", changed.ReadsAll)
	}
	if why := m.sync("Photos").ReadsAll; why != "" {
		t.Errorf("the next pass says %q", why)
	}
}
