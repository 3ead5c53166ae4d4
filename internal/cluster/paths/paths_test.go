package paths

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

// rig is one member, and a folder that it can read unless isLost is set.
type rig struct {
	*Controller
	t            *testing.T
	peer         *clustertest.Peer
	folder       *merkledag.ProtoNode
	isLost       bool
	isUnreported bool // no member reports a copy of the folder
	protected    []cid.Cid
	family       family
	since        pinset.Changes // what happens during the next pass
}

var one, two = merkledag.NewRawNode([]byte("one")), merkledag.NewRawNode([]byte("two"))

func newRig(t *testing.T) *rig {
	r := &rig{t: t, peer: clustertest.New(t, 1).Peers[0], folder: unixfs.EmptyDirNode()}
	for name, file := range map[string]*merkledag.RawNode{"1.png": one, "same.png": one, "W#5.png": two, "W": one, "a b.png": two} {
		r.must(r.folder.AddNodeLink(name, file))
	}
	r.must(r.folder.AddRawLink("alias", &ipld.Link{Cid: r.alias("1.png").CID}))

	r.Controller = New(r.peer.Members, Config{
		Self: r.peer.ID(), Log: slog.New(slog.DiscardHandler),
		State: r.peer.State, Feed: r, Pins: r.peer.Cluster, Status: r, Tracker: r,
		Block: r.block, LocalBlock: func(context.Context, cid.Cid) ([]byte, error) { return r.folder.RawData(), nil },
		RemovedSplit: func(context.Context, pinset.Pin) {},
	})
	r.peer.SetPaths(r.Controller)
	return r
}

func (r *rig) Next(context.Context) (pinset.Changes, error) { return r.since, nil }

func (r *rig) Pending() pinset.Changes { return r.since }

func (r *rig) Recover(context.Context, cid.Cid) (s pinset.Summary, err error) { return s, nil }

func (r *rig) ReportedCopies(context.Context, cid.Cid) (pinset.Summary, error) {
	if r.isUnreported {
		return pinset.Summary{}, nil
	}
	return pinset.Summary{Holdings: []pinset.Holding{{Peer: r.cfg.Self, Local: pinset.Local{Status: pinset.StatusPinned}}}}, nil
}

func (r *rig) Room() uint64 { return 1 << 20 }

func (r *rig) Protect(_ context.Context, dag pinset.ImportedDAG) (func(), error) {
	r.protected = append(r.protected, dag.CID)
	return func() {}, nil
}

func (r *rig) block(_ context.Context, _, k cid.Cid) ([]byte, error) {
	if r.isLost || k != pinset.V1(r.folder.Cid()) {
		return nil, pinset.NotFound("no such block")
	}
	return r.folder.RawData(), nil
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) alias(path string) pinset.Pin {
	at := pinset.Address{Root: r.folder.Cid(), Path: path}
	return pinset.Pin{CID: at.Alias(), Address: at.String()}
}

func (r *rig) commit(op pinset.Op, err error) {
	r.t.Helper()
	r.must(err)
	r.must(r.Controller.commit(r.t.Context(), []pinset.Op{op}))
}

// expect makes a pass, checks the targets, and returns the first. The folder must be pinned as long as any is.
func (r *rig) expect(want ...cid.Cid) (first pinset.Pin) {
	r.t.Helper()
	r.must(r.pass(r.t.Context(), pinset.FamilyOf(""), &r.family))
	if len(want) > 0 {
		first, _ = r.peer.PinOf(r.t.Context(), want[0], pinset.OwnerOfTargets(""))
		want = append(want, pinset.BlockCID(r.folder.Cid()))
	}

	var got []cid.Cid
	for p, err := range r.cfg.State.QueryPins(r.t.Context(), pinset.PinQuery{Kind: pinset.PathPins}) {
		r.must(err)
		got = append(got, p.CID)
	}
	slices.SortFunc(want, pinset.CompareCIDs)
	if !slices.Equal(got, want) {
		r.t.Fatalf("the derived pins are %v, want %v", got, want)
	}
	return first
}

func TestFolderDecidesWhatAPathMeans(t *testing.T) {
	r := newRig(t)
	for path, want := range map[string]string{
		"W#5.png": two.Cid().String(), "W#6.png": one.Cid().String(), "a%20b.png": two.Cid().String(), "1.png?size=9": one.Cid().String(),
		"none.png": `"none.png" does not exist`, "alias": "names no data",
	} {
		got := resolverOf(r.readAny).resolve(t.Context(), r.alias(path).At())
		if !got.Exists() || !strings.Contains(got.Target+got.Wrong, want) {
			t.Errorf("%s: got %+v, want %s", path, got, want)
		}
	}
}

func TestSharedTargetSatisfiesAllAliases(t *testing.T) {
	r := newRig(t)
	few, many := r.alias("1.png"), r.alias("same.png")
	few.Replication = pinset.Replication{Min: 1, Max: 1}
	many.Replication = pinset.Replication{Min: 4, Max: 4}
	many.Mode = pinset.Direct
	many.ExpireAt = time.Now().Add(time.Hour)
	r.peer.MustPin(few)
	r.peer.MustPin(many)
	if p := r.expect(one.Cid()); p.Replication != many.Replication || p.Mode != pinset.Recursive || !p.ExpireAt.IsZero() {
		t.Errorf("for both aliases, the target is %+v", p)
	}

	r.commit(pinset.Op{Key: many.Key()}, nil)
	if p := r.expect(one.Cid()); p.Replication != few.Replication {
		t.Errorf("for one alias, the target is %+v", p)
	}
	r.commit(pinset.Op{Key: few.Key()}, nil)
	r.expect()
}

func TestFailedPassIsReportedAndRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.peer.MustPin(r.alias("1.png"))
		r.peer.State.Fail = pinset.ErrDiskFull
		_, err := r.note(t.Context(), pinset.Changes{Rescan: true})
		r.must(err)
		time.Sleep(time.Minute)
		r.work(t.Context())
		alarm := healthtest.Raised(t, "paths-failed", r.Health())

		r.peer.State.Fail = nil
		time.Sleep(time.Minute)
		r.work(t.Context())
		alarm.Ended(r.Health())
	})
}

func TestFalseResolutionRemovesNothing(t *testing.T) {
	r := newRig(t)
	alias := r.peer.MustPin(r.alias("1.png"))
	r.expect(one.Cid())

	r.isLost = true
	r.commit(pinset.Resolutions.Set(alias.CID.String(), pinset.Resolution{Wrong: "a lie"}))
	r.expect(one.Cid())

	r.isLost = false
	r.expect(one.Cid())
	if got, _ := pinset.DataOf(t.Context(), r.cfg.State, alias.CID); got != one.Cid() {
		t.Errorf("the alias leads to %s", got)
	}
}

func TestAliasThatReturnsDuringAPassKeepsItsPins(t *testing.T) {
	r := newRig(t)
	alias := r.peer.MustPin(r.alias("1.png"))
	target := r.expect(one.Cid())

	r.since.CIDs = []cid.Cid{alias.CID}
	r.must(r.remove(t.Context(), pinset.FamilyOf(""), []pinset.Pin{target}))
	_, err := r.peer.PinOf(t.Context(), target.CID, target.Owner)
	r.must(err)
}

func TestRestoredAliasGetsItsManifestWithoutItsFolder(t *testing.T) {
	r := newRig(t)
	alias := r.peer.MustPin(r.alias("1.png"))
	target := r.expect(one.Cid())
	target.Split = true
	target.Manifest = two.Cid().String()
	target.Parts = 3
	value, err := target.Encode()
	r.commit(pinset.Op{Key: target.Key(), Value: value}, err)

	r.commit(pinset.Op{Key: alias.Key()}, nil)
	r.expect()
	r.isLost = true
	r.peer.MustPin(alias)
	if p := r.expect(one.Cid()); p.Manifest != target.Manifest {
		t.Errorf("the restored target is %+v", p)
	}
}

func TestOnlyItsAddressGivesTheCIDOfAnAlias(t *testing.T) {
	r := newRig(t)
	alias := r.alias("1.png")
	alias.Address = r.alias("W").Address
	if alias.Validate() == nil {
		t.Error("an alias with the CID of another address is valid")
	}
}

func TestAuthorKeepsAFolderUntilAMemberReportsIt(t *testing.T) {
	for _, isUnreported := range []bool{true, false} {
		r := newRig(t)
		r.isUnreported = isUnreported
		_, _, err := r.peer.Pin(t.Context(), r.alias("same.png")) // so the folder has a pin already
		r.must(err)

		_, _, err = r.peer.Pin(t.Context(), pinset.Pin{CID: one.Cid(), Address: r.alias("1.png").Address})
		r.must(err)
		if got := slices.Contains(r.protected, pinset.BlockCID(r.folder.Cid())); got != isUnreported {
			t.Errorf("unreported: %v, but protected: %v", isUnreported, got)
		}
	}
}
