package follow

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

// judged returns the member's problems as its user sees them.
func (m member) judged() []health.Finding {
	memberstest.Value(m.reload(m.ctx))
	m.peer.Findings = m.Health()
	return m.peer.Health(m.ctx)
}

func TestFolderOfAComputerThatIsOffForTwoWeeksAlarmsAllOthers(t *testing.T) {
	for _, isRemoved := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := clustertest.New(t, 3)
			r.GiveRole(1, identity.RoleWriter)
			r.GiveRole(2, identity.RoleWriter)
			admin := newMember(t, r.Peers[0])
			writer := newMember(t, r.Peers[1])
			owner := newMember(t, r.Peers[2])
			owner.add(newFolder(t, "photo"))
			record, _ := r.Shared.Current.Member(r.IDs.ID(2))

			r.Split(2)
			if isRemoved {
				memberstest.Must(t, 0, r.Peers[0].Rights.Roles.SetPolicy(t.Context(), map[string]string{"absent": "1m"}))
				stop := r.RunCore(t, 0, 1)
				time.Sleep(5 * time.Minute)
				stop()

				if r.Shared.Current.IsMember(record.Peer) {
					t.Fatal("the absent member was not removed")
				}
			}
			time.Sleep(13 * day)
			for _, f := range slices.Concat(admin.judged(), writer.judged()) {
				if strings.HasPrefix(f.Code, health.SourceCode) && f.State != "" {
					t.Errorf("during a holiday: %+v", f)
				}
			}

			time.Sleep(2 * day)
			atAdmin := healthtest.Raised(t, "source-overdue", admin.judged())
			atWriter := healthtest.Raised(t, "source-overdue", writer.judged())

			clear(r.Cut)
			record.Seq = r.Shared.Current.NextSeq(record.Peer)
			record.Incarnation = r.Shared.Current.NextIncarnation(record.Peer)
			memberstest.Value(r.Shared.Write(record.Peer, pinset.Op{Key: identity.MemberKey(record.Peer), Value: r.IDs.Seal(2, record)}))
			owner.sync("Photos")
			atAdmin.Ended(admin.judged())
			atWriter.Ended(writer.judged())
		})
	}
}

func TestAlarmEndsWhenANewComputerAddsTheFolderAgain(t *testing.T) {
	p := clustertest.New(t, 1).Peers[0]
	dir := newFolder(t, "photo")
	newMember(t, p).add(dir)
	m := newMember(t, p)
	alarm := healthtest.Raised(t, "source-inactive", m.judged())

	m.add(dir)
	alarm.Ended(m.judged())
}

func TestAlarmEndsWhenTheFolderIsBack(t *testing.T) {
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	dir := newFolder(t, "photo")
	m.add(dir)
	memberstest.Must(t, 0, os.Rename(dir, dir+".away"))
	_, _ = m.SyncSource(m.ctx, SyncQuery{Name: "Photos"})
	alarm := healthtest.Raised(t, "source-failed", m.Health())

	memberstest.Must(t, 0, os.Rename(dir+".away", dir))
	m.sync("Photos")
	alarm.Ended(m.Health())
}

func TestAlarmEndsWhenAllEntriesCanBeRead(t *testing.T) {
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	dir := newFolder(t, "photo")
	unreadable := filepath.Join(dir, "d", folder.IgnoreFile)
	memberstest.Must(t, 0, os.MkdirAll(unreadable, 0o700))
	m.add(dir)
	alarm := healthtest.Raised(t, "source-incomplete", m.Health())

	memberstest.Must(t, 0, os.Remove(unreadable))
	m.sync("Photos")
	alarm.Ended(m.Health())
}

func TestAlarmEndsWhenOldVersionsHaveSpace(t *testing.T) {
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	dir := newFolder(t, strings.Repeat("a", 5000))
	m.add(dir)
	m.cfg.Pins = fullDisks{m.peer.Cluster}
	memberstest.Must(t, 0, os.WriteFile(filepath.Join(dir, "a"), []byte("b"), 0o600))
	m.sync("Photos")
	alarm := healthtest.Raised(t, "old-versions", m.Health())

	m.cfg.Pins = m.peer.Cluster
	m.sync("Photos")
	alarm.Ended(m.Health())
}

func TestAlarmEndsWhenACostlyLossIsAccepted(t *testing.T) {
	forEachKind(t, func(t *testing.T, f *followed) {
		f.s.def.Keep = 1
		f.live(contents{0: 90 * megabyte, 1: 20 * megabyte}, 1)
		rest := contents{1: 20 * megabyte}
		f.live(rest, 9)
		alarm := healthtest.Raised(t, "source-shrunk", f.s.findings(t.Context()))

		f.scan(rest, true)
		alarm.Ended(f.s.findings(t.Context()))
	})
}
