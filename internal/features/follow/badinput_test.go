package follow

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"testing"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	mdtest "github.com/ipfs/boxo/ipld/merkledag/test"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/boxo/ipns"
	"github.com/ipfs/boxo/path"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// tree stores a tree of the given depth in which each directory has 30 equal entries.
func tree(t *testing.T, dag ipld.DAGService, file string, depth int) cid.Cid {
	var node ipld.Node = merkledag.NewRawNode([]byte(file))
	for range depth {
		dir := unixfs.EmptyDirNode()
		for i := range 30 {
			if err := dir.AddRawLink(fmt.Sprint(i), &ipld.Link{Cid: node.Cid()}); err != nil {
				t.Fatal(err)
			}
		}
		if err := dag.Add(t.Context(), dir); err != nil {
			t.Fatal(err)
		}
		node = dir
	}
	return node.Cid()
}

// sourceOn returns a source that keeps one version. It finds one copy of the CIDs for which has
// returns true.
func sourceOn(t *testing.T, dag ipld.DAGService, has func(cid.Cid) bool) (source, *clustertest.Peer) {
	p := clustertest.New(t, 1).Peers[0]
	f := memberstest.Value(New(p.Members, Config{
		Self: p.ID(), Clock: p.Monotonic, Log: slog.New(slog.DiscardHandler), Predecessors: p.Rights.NewComputers.Predecessors,
		Batches: batch.NewRegistry("peer", p.Node, noAccount{}), Work: new(progress.Board), PublishSize: func(cid.Cid, uint64, int) {},
		EndStaleLinks: func(context.Context, pinset.ItemKey) error { return nil },
		Dir:           t.TempDir(), State: p.State, Pins: p.Cluster,
		Reader: func(context.Context, cid.Cid) ipld.DAGService { return dag },
		Status: func(_ context.Context, k cid.Cid, _ bool) (s pinset.Summary, _ error) {
			if has(k) {
				s.Copies = 1
			}
			return s, nil
		},
	}))
	f.useRig(p)
	return f.source("x", Definition{Source: "/ipns/example.org", Keep: 1}), p
}

func TestLastGoodVersionIsLockedWhenItsHoldersReturn(t *testing.T) {
	dag := mdtest.Mock()
	online := false
	good, bad := tree(t, dag, "photo", 1), tree(t, dag, "encrypted", 1)
	s, p := sourceOn(t, dag, func(k cid.Cid) bool { return k != good || online })
	pass := func(root cid.Cid) {
		t.Helper()
		if err := s.passVersions(t.Context(), func(context.Context, []pinset.Pin) (content, error) { return content{root: root}, nil }); err != nil {
			t.Fatal(err)
		}
	}

	pass(good)
	pass(bad)
	online = true
	pass(bad)
	if got := memberstest.Value(p.PinOf(t.Context(), good, s.owner())); !isLocked(got) || !endOf(got).IsZero() {
		t.Errorf("the last good version has notes %+v and expires at %v", got.Notes, got.ExpireAt)
	}
}

func TestVersionIsLockedUntilAllItsFilesAreBack(t *testing.T) {
	dag := mdtest.Mock()
	s, p := sourceOn(t, dag, func(cid.Cid) bool { return true })
	save := func(first, last int) cid.Cid {
		t.Helper()
		dir := unixfs.EmptyDirNode()
		for i := first; i <= last; i++ {
			memberstest.Value(0, dir.AddNodeLink(fmt.Sprint(i), merkledag.NewRawNode(fmt.Append(nil, i))))
		}
		memberstest.Value(0, dag.Add(t.Context(), dir))
		memberstest.Value(0, s.passVersions(t.Context(), func(context.Context, []pinset.Pin) (content, error) { return content{root: dir.Cid()}, nil }))
		return dir.Cid()
	}

	good := save(1, 100)
	for _, step := range []struct {
		name        string
		first, last int
		locked      bool
	}{
		{"most are gone", 91, 100, true},
		{"all but one are back", 2, 101, true},
		{"all are back", 1, 101, false},
	} {
		save(step.first, step.last)
		if got := memberstest.Value(p.PinOf(t.Context(), good, s.owner())); isLocked(got) != step.locked {
			t.Errorf("%s: notes %+v", step.name, got.Notes)
		}
	}
}

func TestRepeatedDirectoriesAreComparedOnce(t *testing.T) {
	dag := mdtest.Mock()
	s, _ := sourceOn(t, dag, nil)
	ctx, cancel := context.WithTimeout(t.Context(), tiertest.Hang)
	defer cancel()
	compare := func(depth int) (loss, error) {
		st := settlement{source: s, rules: s.goodPass(false), spread: map[int]copies{1: {exist: true}}}
		st.versions = []pinset.Pin{{CID: tree(t, dag, "a", depth)}, {CID: tree(t, dag, "b", depth)}}
		return st.largeLoss(ctx, 0, 1)
	}
	if loss, err := compare(2); loss.text != "900 of 900 files were removed or changed" {
		t.Errorf("small tree: %q, %v", loss.text, err)
	}
	if loss, err := compare(20); loss.text == "" {
		t.Errorf("20 blocks with 30^20 files: no loss, %v", err)
	}
}

func TestOnlyASignedRecordOutdatesAnother(t *testing.T) {
	key, _, _ := crypto.GenerateEd25519Key(nil)
	forger, _, _ := crypto.GenerateEd25519Key(nil)
	name := ipns.NameFromPeer(memberstest.Value(peer.IDFromPrivateKey(key)))
	for _, signer := range []crypto.PrivKey{key, forger} {
		ended := memberstest.Value(ipns.NewRecord(signer, path.FromCid(memberstest.CID(1)), 9, time.Now().Add(-time.Hour), 0))
		stored := memberstest.Value(ipns.MarshalRecord(ended))
		versions := []pinset.Pin{{Notes: &pinset.Notes{IPNS: name.String(), Record: stored}}}
		if got := isOutdated(ipfsclient.NameRecord{Name: name, Seq: 5}, versions); got != (signer == key) {
			t.Errorf("signed by the owner: %v, outdated: %v", signer == key, got)
		}
	}
}

func TestWriterCannotChangeHowAFolderIsFollowed(t *testing.T) {
	s, _ := sourceOn(t, nil, nil)
	own := memberstest.Value(s.newSource(t.Context(), SourceRequest{Source: t.TempDir(), Name: "photos", Keep: 9, Every: 86400}))
	if err := own.define(t.Context()); err != nil {
		t.Fatal(err)
	}
	changed := Definition{Source: KindFolder, Peer: own.def.Peer, Keep: 1, Hold: 1, Every: 1, Options: map[string]string{"replication": "1"}}
	if got := s.Follower.source("photos", changed); !got.isWatchedHere() || !reflect.DeepEqual(got.def, own.def) {
		t.Errorf("the watcher uses %+v", got.def)
	}
}
