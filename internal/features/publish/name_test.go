package publish

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/ipns"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

type willingNamer struct{ ipfsclient.Namer }

func (willingNamer) PutNameRecord(context.Context, ipns.Name, []byte) error { return nil }

// twoAdmins returns the publishers of the steward and of another admin.
func twoAdmins(t *testing.T) (r *clustertest.Rig, steward, admin *Publisher) {
	r = clustertest.New(t, 2)
	r.ChangePolicy(func(p *identity.Policy) { p.Public = true })
	r.GiveRole(1, identity.RoleAdmin)
	open := func(p *clustertest.Peer) *Publisher {
		return New(p.Members, Config{Clock: p.Monotonic, Key: r.IDs.Keys[p.Index], Store: p.Store, Feed: p.State.Subscribe(), Cluster: p.Cluster, Node: p.Node, Contact: noContact, Volunteers: noVolunteers{}, Names: willingNamer{}})
	}
	return r, open(r.Peers[0]), open(r.Peers[1])
}

func TestNameNeedsTheStewardAndAnotherAdmin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, steward, admin := twoAdmins(t)
		warns := func(want string) {
			t.Helper()
			if got := steward.Health(); (len(got) == 0) != (want == "") || len(got) > 0 && !strings.HasPrefix(got[0].Title, want) {
				t.Errorf("got %v, want %q", got, want)
			}
		}
		warns("")

		if p := memberstest.Value(admin.StartPublishing(t.Context())); p.Share != p.Name || p.Warning == "" {
			t.Errorf("without the steward: %+v", p)
		}
		warns("the steward")
		alarm := healthtest.Raised(t, "publishers-missing", steward.Health())

		name := memberstest.Value(steward.StartPublishing(t.Context())).Name
		if p := memberstest.Value(admin.StartPublishing(t.Context())); p.Share != name || p.Warning != "" {
			t.Errorf("with the steward: %+v", p)
		}
		warns("")
		alarm.Ended(steward.Health())

		time.Sleep(4 * 24 * time.Hour)
		memberstest.Value(steward.StartPublishing(t.Context()))
		warns("only")
	})
}

func TestFailedPublicationIsReportedUntilARetryWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, steward, _ := twoAdmins(t)
		memberstest.Value(steward.StartPublishing(t.Context()))
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1)})
		r.Peers[0].Node.Stop()
		_ = steward.publishIfActive(t.Context())
		alarm := healthtest.Raised(t, "publish-failed", steward.Health())

		r.Peers[0].Node.Start()
		memberstest.Must(t, 0, steward.publishIfActive(t.Context()))
		alarm.Ended(steward.Health())
	})
}

func TestListIsRenewedDailyAndWhenTheAdminsChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, steward, _ := twoAdmins(t)
		last := memberstest.Value(steward.StartPublishing(t.Context()))
		go steward.Run(t.Context())
		isNewAfter := func(d time.Duration) bool {
			time.Sleep(d)
			before := last
			last = memberstest.Value(steward.ListPublished(t.Context()))[0]
			return last.CID != before.CID
		}

		if isNewAfter(12 * time.Hour) {
			t.Error("there is a new version without a change")
		}
		if !isNewAfter(12 * time.Hour) {
			t.Error("there is no new version after a day")
		}
		r.GiveRole(1, identity.RoleWriter)
		if !isNewAfter(time.Second) {
			t.Error("the list still names the former admin")
		}
	})
}
