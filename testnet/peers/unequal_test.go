//go:build secondtier

package peers_test

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/boxo/files"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// hashes are the multihashes pinned on an IPFS node.
type hashes map[string]bool

// markedAt returns what pinfold pinned on a peer's IPFS node.
func markedAt(t testing.TB, p *daemontest.Peer) hashes {
	t.Helper()
	out := hashes{}
	for pin, err := range p.Daemon.Node().Pins(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasPrefix(pin.Name, "pinfold:") {
			w, _ := wrapper.Parse(pin.CID)
			out[string(w.Item.Hash())] = true
		}
	}
	return out
}

// assignedIn returns what each member should hold.
func assignedIn(r *daemontest.Rig) map[peer.ID]hashes {
	r.T.Helper()
	out := map[peer.ID]hashes{}
	for s, err := range r.Peers[0].StatusAll(r.T.Context(), url.Values{"local": {"true"}}, nil) {
		if err != nil {
			r.T.Fatal(err)
		}
		for _, id := range s.Allocation {
			if out[id] == nil {
				out[id] = hashes{}
			}
			out[id][string(s.CID.Hash())] = true
		}
	}
	return out
}

// awaitSettled waits until each IPFS node holds exactly what is assigned to it, and returns
// that. It calls see with every intermediate state.
func awaitSettled(r *daemontest.Rig, what string, see func(map[peer.ID]hashes)) map[peer.ID]hashes {
	r.T.Helper()
	ids := make([]peer.ID, len(r.Peers))
	for i, p := range r.Peers {
		self, err := p.Self(r.T.Context())
		if err != nil {
			r.T.Fatal(err)
		}
		ids[i] = self.ID
	}

	var have map[peer.ID]hashes
	kubotest.Eventually(r.T, 3*daemontest.Timeout, what, func() error {
		have = map[peer.ID]hashes{}
		for i, p := range r.Peers {
			have[ids[i]] = markedAt(r.T, p)
		}

		both := map[peer.ID]hashes{} // ask again in reverse order, as copies does
		for i, p := range backwards(r.Peers) {
			id := ids[len(ids)-1-i]
			both[id] = markedAt(r.T, p)
			maps.Copy(both[id], have[id])
		}

		see(both)
		for i, want := range assignedIn(r) {
			if !maps.Equal(have[i], want) {
				return fmt.Errorf("%s holds %d of its %d, and %d in all", i, have[i].among(want), len(want), len(have[i]))
			}
		}

		for id, h := range have {
			if len(assignedIn(r)[id]) == 0 && len(h) > 0 {
				return fmt.Errorf("%s holds %d CIDs, want none", id, len(h))
			}
		}
		return nil
	})
	return have
}

func (h hashes) among(others hashes) (n int) {
	for k := range h {
		if others[k] {
			n++
		}
	}
	return n
}

// movement returns how many copies were made between two states, and the smallest
// possible number.
func movement(before, after map[peer.ID]hashes) (moved, least int) {
	for id, h := range after {
		moved += len(h) - h.among(before[id])
		least += max(0, len(h)-len(before[id]))
	}
	return moved, least
}

// fewest returns the smallest number of nodes that hold a CID.
func fewest(all hashes, have map[peer.ID]hashes) int {
	least := math.MaxInt
	for k := range all {
		n := 0
		for _, h := range have {
			if h[k] {
				n++
			}
		}
		least = min(least, n)
	}
	return least
}

// smallFiles creates files of random content, of 200 bytes to 8 kB.
func smallFiles(n int) files.Directory {
	dice := rand.New(rand.NewPCG(1, 2))
	var out []files.DirEntry
	for i := range n {
		content := make([]byte, 200+dice.IntN(7800))
		for j := range content {
			content[j] = byte(dice.Uint32())
		}
		out = append(out, files.FileEntry(fmt.Sprintf("file %d", i), files.NewBytesFile(content)))
	}
	return files.NewSliceDirectory(out)
}

// checkShares compares each member's share of all copies with its share of the lent
// space.
func checkShares(t *testing.T, when string, r *daemontest.Rig, have map[peer.ID]hashes) {
	t.Helper()
	lent := map[peer.ID]uint64{}
	sum := uint64(0)
	copies := 0
	for m, err := range r.Peers[0].Peers(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if m.State == "active" {
			lent[m.ID] = m.Lent
			sum += m.Lent
		}
	}

	for _, h := range have {
		copies += len(h)
	}
	worst := 0.0
	for id, h := range have {
		off := 100 * (float64(len(h))/float64(copies) - float64(lent[id])/float64(sum))
		worst = max(worst, math.Abs(off))
		if math.Abs(off) > 3 {
			t.Errorf("%s: %s lends %s and has %d of %d copies, %.1f points from its share", when, id, pinset.FormatSize(lent[id]), len(h), copies, off)
		}
	}
	t.Logf("%s: %d copies, shares within %.2f points", when, copies, worst)
}

// TestUnequalPeersWithRealNodes stores 400 small files on eight peers with embedded
// IPFS nodes that lend different amounts. The shares match, joining and leaving move
// little data, and no file ever has too few copies.
func TestUnequalPeersWithRealNodes(t *testing.T) {
	tiertest.Release(t, "takes minutes")
	t.Parallel()

	const count, least = 400, 2
	r := &daemontest.Rig{T: t}
	join := func(give string) *daemontest.Peer {
		return r.Join(map[string]string{"give": give, "ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "tracker.grace": "1s", "tracker.reserve": "0"})
	}
	for range 2 {
		for _, give := range []string{"1GB", "2GB", "4GB", "8GB"} {
			join(give)
		}
	}

	for a, err := range r.Peers[0].Add(t.Context(), smallFiles(count), url.Values{"cid-version": {"1"}}) {
		if err != nil {
			t.Fatalf("after %v: %v", a, err)
		}
	}

	r.AwaitPins(count)
	quiet := func(map[peer.ID]hashes) {}
	at := awaitSettled(r, "all is where it belongs", quiet)
	checkShares(t, "eight peers", r, at)
	all := hashes{}
	for _, h := range at {
		maps.Copy(all, h)
	}

	if len(all) != count {
		t.Fatalf("%d files are held, want %d", len(all), count)
	}
	checkMove := func(what string, before, after map[peer.ID]hashes) {
		moved, least := movement(before, after)
		t.Logf("%s: %d copies moved, %.2f times the least", what, moved, float64(moved)/float64(least))
		if least == 0 || float64(moved) > 1.5*float64(least) {
			t.Errorf("%s: %d copies moved, the least is %d", what, moved, least)
		}
	}

	join("4GB")
	joined := awaitSettled(r, "the joiner has its share", quiet)
	checkShares(t, "with a ninth", r, joined)
	checkMove("join", at, joined)

	leaver := r.Peers[3]
	id := leaver.ID(t)
	if err := leaver.Do(t.Context(), rights.Drain, rights.ByID{ID: id}); err != nil {
		t.Fatal(err)
	}

	looks := 0
	drained := awaitSettled(r, "the drained one has handed over", func(have map[peer.ID]hashes) {
		looks++
		if n := fewest(all, have); n < least {
			t.Fatalf("during the leave a file has %d copies", n)
		}
	})

	checkMove("leave", joined, drained)
	if len(drained[id]) != 0 {
		t.Errorf("the drained member holds %d CIDs", len(drained[id]))
	}
	if _, err := leaver.Call(t.Context(), api.LeaveCluster, api.LeaveQuery{}); err != nil {
		t.Fatal(err)
	}

	<-leaver.Done
	leaver.Cancel = nil
	r.Peers = slices.DeleteFunc(r.Peers, func(p *daemontest.Peer) bool { return p == leaver })
	daemontest.AwaitMembers(t, r.Peers[0], 8)
	left := awaitSettled(r, "nothing moves when it has left", quiet)
	delete(drained, id)
	if moved, _ := movement(drained, left); moved != 0 {
		t.Errorf("%d copies moved when it had left", moved)
	}

	checkShares(t, "after the leave", r, left)
	t.Logf("%d looks during the leave", looks)
}
