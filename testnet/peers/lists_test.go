package peers_test

import (
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

const (
	deadCID      = "bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi"
	otherDeadCID = "QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN"
)

var art = lists.ByName{Name: "art"}

func add(t *testing.T, p *daemontest.Peer, replication, text string) lists.Tally {
	t.Helper()
	send := func(r lists.AddRequest) iter.Seq2[lists.Tally, error] {
		return p.Stream(t.Context(), lists.Add, r)
	}
	total, err := lists.AddAll(art, lists.Options{Replication: replication}, lists.Read(strings.NewReader(text), lists.Choice{}), send)
	daemontest.NoError(t, err)
	return total
}

func collect[T any](t *testing.T, list iter.Seq2[T, error]) (all []T) {
	t.Helper()
	for v, err := range list {
		daemontest.NoError(t, err)
		all = append(all, v)
	}
	return all
}

// awaitProgress waits until a peer has one list with this progress, or none for "".
func awaitProgress(t *testing.T, p *daemontest.Peer, want string) {
	t.Helper()
	var got string
	for range 100 {
		got = ""
		for _, l := range daemontest.Must(p.Get(t.Context(), lists.All)) {
			got += l.Progress()
		}
		if got == want {
			return
		}
		time.Sleep(10 * time.Second)
	}
	t.Fatalf("progress %q, want %q", got, want)
}

// newRig starts peers that can fetch only the given simulated DAGs.
func newRig(t *testing.T, sizes map[cid.Cid]uint64) *daemontest.Rig {
	r := daemontest.New(t, 0, nil)
	r.World.SimulatedDAG = func(k cid.Cid) (pinset.Progress, bool) {
		return pinset.Progress{Blocks: 1, Bytes: sizes[k]}, sizes[k] > 0
	}
	r.Join(map[string]string{"give": "100MB"})
	r.Join(map[string]string{"give": "100MB"})
	return r
}

func TestListFromAddToRestore(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		one := daemontest.SimulatedCID(1)
		two := daemontest.SimulatedCID(2)
		dead := daemontest.SimulatedCID(3)
		huge := daemontest.SimulatedCID(4)
		r := newRig(t, map[cid.Cid]uint64{one: 1024, two: 1024, huge: 500 << 20})
		a, b := r.Peers[0], r.Peers[1]

		total := add(t, a, "1", fmt.Sprintf("%s one\n%[1]s\noops\n%s gone\n%s\n", one, dead, huge))
		if want := "3 addresses added, 1 was there already, 1 left out"; total.Summary() != want {
			t.Errorf("Summary = %q, want %q", total.Summary(), want)
		}
		r.AwaitPins(3)
		add(t, b, "", two.String())
		const progress = "2 of 4 safe, 1 not found, 1 refused"
		awaitProgress(t, a, progress)
		if f := daemontest.Finding(t, a, "list"); f == nil || f.Title != "list art: "+progress {
			t.Errorf("health has %+v", f)
		}

		rows := collect(t, a.Stream(t.Context(), lists.Show, lists.ShowQuery{ByName: art, State: "not-found"}))
		if len(rows) != 1 || rows[0].Name != "gone" || rows[0].Copies != 0 {
			t.Errorf("not found: %+v", rows)
		}

		expectCopies := func(want string) {
			t.Helper()
			for _, k := range []cid.Cid{one, two} {
				if got := daemontest.Must(a.Status(t.Context(), k, true)).Pins[0].Replication.String(); got != want {
					t.Errorf("%s has the replication %s, want %s", k, got, want)
				}
			}
		}
		expectCopies("1")
		add(t, a, "2", one.String())
		expectCopies("2")

		const gateway = "https://gateway.example.org"
		collect(t, a.Stream(t.Context(), lists.Add, lists.AddRequest{ByName: art, Options: lists.Options{Gateway: new(gateway)}}))
		if got := daemontest.Must(a.Status(t.Context(), dead, true)).Pins[0].Gateway; got != gateway {
			t.Errorf("the gateway is %q", got)
		}
		if l := daemontest.Must(a.Get(t.Context(), lists.All))[0]; l.Replication != "2" || l.Gateway != gateway {
			t.Errorf("the list is %+v", l)
		}
		collect(t, a.Stream(t.Context(), lists.Add, lists.AddRequest{ByName: art, Options: lists.Options{Gateway: new("")}}))

		removed := daemontest.Must(a.Call(t.Context(), lists.Remove, lists.RemoveQuery{ByName: art}))
		awaitProgress(t, a, "")
		undo := history.RestoreQuery{Query: history.Query{Owner: &removed.Owner, Since: removed.Since}}
		if restored := collect(t, a.Stream(t.Context(), history.Restore, undo)); len(restored) != 4 {
			t.Errorf("restored %d pins", len(restored))
		} else if slices.ContainsFunc(restored, func(r history.Restored) bool { return r.Missing }) {
			t.Errorf("what was never found counts as lost: %+v", restored)
		}
		awaitProgress(t, a, progress)
	})
}

func TestRemovalOfALongOldListNeedsForce(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		p := daemontest.New(t, 1, nil).Peers[0]
		const rows = 501 // more than one commit takes
		old := make([]pinset.Pin, rows)
		for i := range old {
			old[i] = pinset.Pin{CID: daemontest.SimulatedCID(i), Owner: pinset.ListOwner + art.Name, Created: time.Now().Add(-48 * time.Hour)}
		}
		daemontest.NoError(t, p.Daemon.Cluster().ChangePins(t.Context(), old, func(i int, _ pinset.Pin, _ bool) (pinset.Pin, bool) { return old[i], true }))

		if _, err := p.Call(t.Context(), lists.Remove, lists.RemoveQuery{ByName: art}); pinset.KindOf(err) != pinset.KindRefused {
			t.Errorf("without force: %v", err)
		}
		removed := daemontest.Must(p.Call(t.Context(), lists.Remove, lists.RemoveQuery{ByName: art, Force: true}))
		if left := daemontest.Must(p.Get(t.Context(), lists.All)); removed.Pins != rows || len(left) > 0 {
			t.Errorf("removed %d pins, and left %+v", removed.Pins, left)
		}
	})
}

func TestPathsAndLinks(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := newRig(t, nil)
		p := r.Peers[0]
		picture := ipfsclienttest.CID(1)
		dead := ipfsclienttest.CID(2)
		folder := files.NewMapDirectory(map[string]files.Node{
			"1.json": files.NewBytesFile(fmt.Appendf(nil, `{"image": "ipfs://%s/a b.png", "more": ["%s"]}`, picture, deadCID)),
			"2.txt":  files.NewBytesFile([]byte(otherDeadCID)),
		})
		var root string
		for _, added := range collect(t, p.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"tokens": folder}), url.Values{})) {
			if added.CID != nil {
				root = *added.CID
			}
		}

		var text strings.Builder
		for i := range 200 {
			fmt.Fprintf(&text, "%s/%d.png\n", dead, i)
		}
		fmt.Fprintf(&text, "%s/1.json\n%[1]s/none\n%s\n", root, deadCID)

		began := time.Now() // virtual time
		total := add(t, p, "", text.String())
		if total.Added != 203 || total.Failed != 0 || time.Since(began) > time.Second {
			t.Fatalf("%s after %s", total.Summary(), time.Since(began))
		}
		awaitProgress(t, p, "1 of 203 safe, 202 not found")
		if total := add(t, p, "", "/ipfs/"+root+"/1.json"); total.Existed != 1 {
			t.Errorf("again: %+v", total)
		}
		time.Sleep(time.Minute) // the holders confirm the row again

		expectLinks := func(want ...string) {
			t.Helper()
			if links, _ := linksOf(t, p); !slices.Equal(links, want) {
				t.Errorf("links: %q, want %q", links, want)
			}
		}
		image := fmt.Sprintf("ipfs://%s/a b.png", picture)
		expectLinks(image)

		daemontest.Must(p.Call(t.Context(), lists.Remove, lists.RemoveQuery{ByName: art}))
		add(t, p, "", root+"\n"+deadCID)
		awaitProgress(t, p, "1 of 2 safe, 1 not found")
		expectLinks(image, otherDeadCID)
	})
}

func TestPathWaitsUntilItsFolderTurnsUp(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := newRig(t, nil)
		a, b := r.Peers[0], r.Peers[1]
		addFolder := func(options url.Values) (root string) {
			folder := files.NewMapDirectory(map[string]files.Node{
				"1.png": files.NewBytesFile([]byte("one")), "same.png": files.NewBytesFile([]byte("one")), "2.png": files.NewBytesFile([]byte("two")),
			})
			for _, added := range collect(t, b.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"art": folder}), options)) {
				if added.CID != nil {
					root = *added.CID
				}
			}
			return root
		}

		root := addFolder(url.Values{"only-hash": {"true"}})
		add(t, a, "", fmt.Sprintf("%s/1.png\n%[1]s/same.png\n%[1]s/2.png\n%[1]s/none.png\n", root))
		awaitProgress(t, b, "0 of 4 safe, 4 not found")
		time.Sleep(2 * time.Minute)
		for _, code := range []string{"copies-missing", "unfinished-add"} {
			if a.WarnsOf(t, code) {
				t.Errorf("an address that was never found causes the warning %s", code)
			}
		}

		addFolder(url.Values{})
		const progress = "3 of 4 safe, 1 not found"
		awaitProgress(t, a, progress)
		cids := map[string]string{}
		for _, row := range collect(t, a.Stream(t.Context(), lists.Show, lists.ShowQuery{ByName: art})) {
			cids[strings.TrimPrefix(row.Address, "ipfs://"+root+"/")] = row.CID
		}
		if len(cids) != 4 {
			t.Errorf("the report has %v, want 4 rows", cids)
		}
		if cids["1.png"] == "" || cids["1.png"] != cids["same.png"] {
			t.Errorf("the report has %v, want one CID for 1.png and same.png", cids)
		}
		if cids["none.png"] != "" {
			t.Errorf("the report has %v, want no CID for none.png", cids)
		}
		if removed := collect(t, a.Stream(t.Context(), history.ListRemoved, history.Query{})); len(removed) > 0 {
			t.Errorf("replaced lookups count as removed: %+v", removed)
		}

		removed := daemontest.Must(a.Call(t.Context(), lists.Remove, lists.RemoveQuery{ByName: art}))
		awaitProgress(t, a, "")
		time.Sleep(time.Minute)
		undo := history.RestoreQuery{Query: history.Query{Owner: &removed.Owner, Since: removed.Since}}
		for _, restored := range collect(t, a.Stream(t.Context(), history.Restore, undo)) {
			if restored.Missing {
				t.Errorf("restored as missing: %+v", restored)
			}
		}
		awaitProgress(t, a, progress)

		// The other address of the same file stays.
		daemontest.Must(a.Unpin(t.Context(), pinset.Removal{CID: lists.RowCID(root + "/1.png"), Owner: removed.Owner}))
		awaitProgress(t, a, "2 of 3 safe, 1 not found")
	})
}
