//go:build secondtier

package peers_test

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/dag/save"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/features/lists/listfolder"
	"github.com/pinfold/pinfold/internal/storage/zipfile"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

func addRows(t *testing.T, p *daemontest.Peer, replication string, rows ...lists.Entry) {
	t.Helper()
	collect(t, p.Stream(t.Context(), lists.Add, lists.AddRequest{ByName: art, Options: lists.Options{Replication: replication}, Entries: rows}))
}

func TestListIsOneItem(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		one := daemontest.SimulatedCID(1)
		two := daemontest.SimulatedCID(2)
		dead := daemontest.SimulatedCID(3)
		huge := daemontest.SimulatedCID(4)
		p := newRig(t, map[cid.Cid]uint64{one: 1024, two: 1024, huge: 500 << 20}).Peers[0]
		items := func(q overview.ItemQuery) overview.ItemPage {
			return daemontest.Must(p.Call(t.Context(), overview.ListItems, q))
		}
		expect := func(when string, state pinset.State) {
			t.Helper()
			o := daemontest.Must(p.Get(t.Context(), overview.Get))
			page := items(overview.ItemQuery{Order: overview.ItemsByName, Limit: 10})
			if o.State != state || o.Items != 2 || !maps.Equal(o.Counts, page.Counts) {
				t.Fatalf("%s: the overview is %+v, and the items are %v", when, o, page.Counts)
			}
			if it := page.Items[0]; it.List == nil || it.State != state || page.Items[1].Pin.Name != "own" {
				t.Errorf("%s: the items are %+v", when, page.Items)
			}
			if warns := p.WarnsOf(t, "copies-missing") || p.WaitsToWarnOf(t, "copies-missing"); warns != state.IsAlarm() {
				t.Errorf("%s: health warns: %t", when, warns)
			}
		}

		daemontest.Must(p.PinWith(t.Context(), one.String(), url.Values{"owner": {"zoe"}, "name": {"own"}}))
		addRows(t, p, "2", lists.Entry{Address: one.String()}, lists.Entry{Address: two.String(), Name: "Dunes"})
		time.Sleep(5 * time.Minute)
		expect("all saved", pinset.StateSafe)
		if found := items(overview.ItemQuery{Search: "dunes", Limit: 10}).Items; len(found) != 1 || found[0].Pin.CID != two {
			t.Errorf("a search for a row finds %+v", found)
		}

		// A CID is one item, so the pin "own" stands for the row with the same CID.
		withRows := items(overview.ItemQuery{Rows: true, Order: overview.ItemsByName, Limit: 10}).Items
		if len(withRows) != 3 || withRows[0].List == nil || withRows[1].Pin.CID != two || withRows[2].Pin.Name != "own" {
			t.Errorf("a query for rows finds %+v, want the list, the row Dunes and the other pin", withRows)
		}

		addRows(t, p, "", lists.Entry{Address: dead.String()}, lists.Entry{Address: deadCID + "/1.png"})
		expect("rows wait", pinset.StatePartlyFound)
		time.Sleep(20 * time.Minute)
		expect("rows are not found", pinset.StatePartlyFound)

		addRows(t, p, "3")
		time.Sleep(5 * time.Minute)
		expect("rows are short", pinset.StateShortOfCopies)

		addRows(t, p, "2")
		addRows(t, p, "", lists.Entry{Address: huge.String()})
		time.Sleep(5 * time.Minute)
		expect("a row is refused", pinset.StateRefused)
	})
}

func TestListOpensLikeAFolder(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		p := newRig(t, nil).Peers[0]
		folder := unixfs.EmptyDirNode()
		kept := merkledag.NewRawNode([]byte(`{"name": "Dunes"}`))
		daemontest.NoError(t, folder.AddNodeLink("1", merkledag.NewRawNode([]byte("lost"))))
		daemontest.NoError(t, folder.AddNodeLink("2", kept))
		car := daemontest.Must(io.ReadAll(ipfsclient.EncodeCAR(folder.Cid(), func(yield func(blocks.Block, error) bool) {
			_ = yield(folder, nil) && yield(kept, nil)
		})))
		collect(t, p.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"": files.NewBytesFile(car)}), url.Values{"format": {"car"}, "merge": {"true"}}))

		root := folder.Cid().String()
		addRows(t, p, "", lists.Entry{Address: root, Name: "partial"}, lists.Entry{Address: root + "/2", Name: "Dunes/metadata"},
			lists.Entry{Address: root + "/3", Name: "wrong"}, lists.Entry{Address: deadCID, Name: "dead"})
		time.Sleep(20 * time.Minute) // virtual time, in which the holders search in vain

		expectFiles := func(dir fs.FS, want string) {
			t.Helper()
			var got []string
			daemontest.NoError(t, fs.WalkDir(dir, "art", func(path string, d fs.DirEntry, err error) error {
				if err == nil && !d.IsDir() && !strings.HasPrefix(d.Name(), save.RecordName) {
					got = append(got, strings.TrimPrefix(path, "art/"))
				}
				return err
			}))
			if fmt.Sprint(got) != want {
				t.Errorf("the files are %v, want %s", got, want)
			}
		}
		const existing = "[Dunes_metadata.json partial/2 report.csv]"
		get := func(dir string, problems int) {
			t.Helper()
			result := daemontest.Must(save.One(t.Context(), listfolder.NewReader(p.Client), listfolder.Path(art), filepath.Join(dir, "art"), save.Options{}))
			if len(result.Problems) != problems {
				t.Errorf("not saved: %+v", result.Problems)
			}
			expectFiles(os.DirFS(dir), existing)
		}

		began := time.Now()
		dir := t.TempDir()
		get(dir, 3)
		addRows(t, p, "", lists.Entry{Address: otherDeadCID, Name: "new"})
		get(dir, 4)
		if report := daemontest.Must(os.ReadFile(filepath.Join(dir, "art", listfolder.ReportName))); !bytes.Contains(report, []byte(",new,")) {
			t.Errorf("the report of the second run is\n%s", report)
		}

		all := t.TempDir()
		daemontest.Must(save.All(t.Context(), listfolder.NewReader(p.Client), p.Pins(t.Context()), all, save.Options{}))
		expectFiles(os.DirFS(all), existing)

		zipped := func(asCARs bool) fs.FS {
			var out bytes.Buffer
			source := listfolder.NewReader(p.Client)
			source.AsCARs = asCARs
			z := zipfile.NewWriter(t.Context(), &out, source)
			daemontest.NoError(t, z.Add("art", zipfile.Item{Link: api.Link{Dir: true}, At: pinset.ListOwner + "art", Partial: true}))
			daemontest.NoError(t, z.Close())
			return daemontest.Must(zip.NewReader(bytes.NewReader(out.Bytes()), int64(out.Len())))
		}
		expectFiles(zipped(false), existing)
		expectFiles(zipped(true), "[Dunes_metadata.car partial.car/incomplete.car report.csv]")
		if took := time.Since(began); took > time.Second {
			t.Errorf("reading took %s", took)
		}
	})
}
