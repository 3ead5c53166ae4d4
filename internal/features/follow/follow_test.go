package follow

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/ipns"
	"github.com/ipfs/boxo/path"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

func TestUnfetchedVersionPushesNothingOut(t *testing.T) {
	old := pinset.Pin{CID: memberstest.CID(1)}.WithNotes(func(n *pinset.Notes) { n.Compared = true })
	versions := []pinset.Pin{old, {CID: memberstest.CID(2)}}
	for _, reached := range []bool{false, true} {
		got, waits := planExpiry(versions, expiryRules{
			retention: retention{last: 1}, Pass: Pass{Now: time.Now(), Corrected: time.Now()}, current: func(pinset.Pin) bool { return false },
			copies: func(i int) copies { return copies{exist: true, reached: reached || i == 0} },
		})
		if endOf(got[0]).IsZero() == reached || waits == reached || !endOf(got[1]).IsZero() {
			t.Errorf("reached=%v: %+v", reached, got)
		}
	}
}

// oneRecord is a Namer that always answers with the same record.
type oneRecord []byte

func (r oneRecord) NameRecord(context.Context, ipns.Name) ([]byte, error)  { return r, nil }
func (r oneRecord) PutNameRecord(context.Context, ipns.Name, []byte) error { return nil }

func TestOlderAndForgedRecordsAreRefused(t *testing.T) {
	key, _, _ := crypto.GenerateEd25519Key(nil)
	forger, _, _ := crypto.GenerateEd25519Key(nil)
	name := ipns.NameFromPeer(memberstest.Value(peer.IDFromPrivateKey(key)))
	sign := func(key crypto.PrivKey, seq int) oneRecord {
		r := memberstest.Value(ipns.NewRecord(key, path.FromCid(memberstest.CID(seq)), uint64(seq), time.Now().Add(time.Hour), 0))
		return memberstest.Value(ipns.MarshalRecord(r))
	}
	stored := memberstest.Value(ipfsclient.CheckNameRecord(name, sign(key, 5)))
	version, _ := planVersion(nil, content{root: memberstest.CID(5), record: &stored}, pinset.Pin{})
	resolve := func(r oneRecord) (ipfsclient.Resolved, error) {
		return ipfsclient.ResolveName(t.Context(), &bestRecords{Namer: r, versions: []pinset.Pin{version}}, "/ipns/"+name.String())
	}
	if got, err := resolve(sign(key, 4)); err != nil || got.Record.Seq != 5 {
		t.Errorf("older record: %+v, %v", got, err)
	}
	if _, err := resolve(sign(forger, 6)); err == nil {
		t.Error("a forged record was accepted")
	}
}

func TestOnlyTheLocalUserChoosesPaths(t *testing.T) {
	p := clustertest.New(t, 2).Peers[0]
	f := memberstest.Value(New(p.Members, Config{Self: p.ID(), Clock: p.Monotonic, Log: slog.New(slog.DiscardHandler), Items: p.ItemStore, Predecessors: p.Rights.NewComputers.Predecessors, Batches: batch.NewRegistry("peer", p.Node, noAccount{}), Work: new(progress.Board), PublishSize: func(cid.Cid, uint64, int) {}, Dir: t.TempDir(), State: p.State}))
	for _, text := range []string{KindFolder, KindMFS, KindNode, "/etc", "node:http://localhost:5001"} {
		if s := f.source("x", Definition{Source: text, Peer: p.ID()}); s.isWatchedHere() || s.abandoned() == "" {
			t.Errorf("another member's definition of %q is active", text)
		}
		routes := Routes(f)
		_, err := routes[len(routes)-1].Call(api.WithCaller(t.Context(), api.Caller{Admin: true}), api.BodyOf(SourceRequest{Source: text}))
		if pinset.KindOf(err) != pinset.KindForbidden {
			t.Errorf("a token follows %q: %v", text, err)
		}
	}

	if _, _, _, err := parseSource("/ipns/../etc/x.y", ""); err == nil {
		t.Error("a name leads to a folder")
	}
}

// fixedHolders allocates every pin to the same members.
type fixedHolders struct {
	Pins
	holders []peer.ID
}

func (f fixedHolders) Allocate(pinset.Pin) []peer.ID { return f.holders }

// With two members, of which one is a mirror, the second copy is the mirror's.
func TestVersionWaitsForTheMirror(t *testing.T) {
	r := clustertest.New(t, 2)
	alice := pinset.Holding{Peer: r.IDs.ID(1), Assigned: true, Local: pinset.Local{Status: pinset.StatusPinned}}
	mirror := pinset.Holding{Peer: "bob", Assigned: true, Local: pinset.Local{Status: pinset.StatusQueued}}
	for _, holdings := range [][]pinset.Holding{{alice}, {alice, mirror}} {
		drawn := []peer.ID{alice.Peer, mirror.Peer}[:len(holdings)] // a mirror takes its normal share
		status := pinset.Summary{Allocation: drawn, Holdings: holdings, Want: pinset.Replication{Min: 2, Max: 3}, Copies: 1, Short: 2 - len(drawn)}
		s := source{Follower: &Follower{members: r.Peers[0].Members, cfg: Config{Self: r.Peers[0].ID(), Log: slog.New(slog.DiscardHandler), Work: new(progress.Board), PublishSize: func(cid.Cid, uint64, int) {}, Pins: fixedHolders{holders: status.Allocation},
			Status: func(context.Context, cid.Cid, bool) (pinset.Summary, error) { return status, nil }}}}
		if got, err := s.askCopies(t.Context(), pinset.Pin{}); err != nil || got != (copies{exist: true, reached: len(holdings) == 1}) {
			t.Errorf("%d members: %+v, %v", len(holdings), got, err)
		}
	}
}

func TestAdviceForAnInactiveSourceNamesTheSource(t *testing.T) {
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	for kind, want := range map[string]string{KindFolder: "FOLDER", KindMFS: "mfs:/PATH", KindNode: "node"} {
		got := m.source("old", Definition{Source: kind}).reviveAdvice().Advice
		if !strings.Contains(got, "`pinfold follow add "+want+` --name "old"`) {
			t.Errorf("%s: advice = %q, want the command that follows %s under the old name", kind, got, want)
		}
	}
}
