package peers_test

import (
	"fmt"
	"io"
	"iter"
	"net/url"
	"slices"
	"testing"

	"github.com/ipfs/boxo/files"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

func linksOf(t *testing.T, p *daemontest.Peer) (addresses []string, leftOut map[lists.Omission]int) {
	t.Helper()
	leftOut = map[lists.Omission]int{}
	for _, l := range collect(t, p.Stream(t.Context(), lists.Links, lists.LinksQuery{ByName: art})) {
		if l.LeftOut != nil {
			leftOut[l.LeftOut.Kind]++
		} else {
			addresses = append(addresses, l.Address)
		}
	}
	return addresses, leftOut
}

func addToken(t *testing.T, p *daemontest.Peer, codec uint64, data string) cid.Cid {
	t.Helper()
	k := daemontest.Must(cid.V1Builder{Codec: codec, MhType: multihash.SHA2_256}.Sum([]byte(data)))
	car := daemontest.Must(io.ReadAll(ipfsclient.EncodeCAR(k, func(yield func(blocks.Block, error) bool) {
		yield(blocks.NewBlockWithCid([]byte(data), k))
	})))
	collect(t, p.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"": files.NewBytesFile(car)}), url.Values{"format": {"car"}}))
	return k
}

func TestTokensWithADeadPictureArePartlySaved(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := newRig(t, nil)
		a, b := r.Peers[0], r.Peers[1]
		dunes := addToken(t, a, cid.DagCBOR, "\xa2\x65image\x78\x3b"+deadCID+"\x65title\x61x")
		harbour := addToken(t, a, cid.Raw, `{"image": "ipfs://`+deadCID+`"}`)
		index := addToken(t, a, cid.Raw, "# see "+dunes.String())
		add(t, a, "", fmt.Sprintf("%s Dunes\n%s Harbour\n%s Index", dunes, harbour, index))
		awaitProgress(t, a, "3 of 3 safe")

		pairs := a.Stream(t.Context(), lists.Links, lists.LinksQuery{ByName: art, Pairs: true})
		daemontest.Must(lists.AddAll(art, lists.Options{}, lists.RecordsOf(pairs), func(r lists.AddRequest) iter.Seq2[lists.Tally, error] {
			return a.Stream(t.Context(), lists.Add, r)
		}))
		const progress = "0 of 4 safe, 3 partly found, 1 not found"
		awaitProgress(t, b, progress)

		var got []string
		for _, row := range collect(t, b.Stream(t.Context(), lists.Show, lists.ShowQuery{ByName: art})) {
			got = append(got, row.Name+" "+row.Note)
		}
		if want := []string{"Dunes image: not found", "Harbour image: not found", "Harbour/image ", "Index link: partly found"}; !slices.Equal(got, want) {
			t.Errorf("the report has %q", got)
		}

		removed := daemontest.Must(a.Call(t.Context(), lists.Remove, lists.RemoveQuery{ByName: art}))
		awaitProgress(t, b, "")
		collect(t, a.Stream(t.Context(), history.Restore, history.RestoreQuery{Query: history.Query{Owner: &removed.Owner, Since: removed.Since}}))
		awaitProgress(t, b, progress)

		daemontest.Must(a.Unpin(t.Context(), pinset.Removal{CID: cid.MustParse(deadCID), Owner: removed.Owner}))
		awaitProgress(t, b, "3 of 3 safe")
	})
}

func TestRowWithTooFewCopiesIsShortAndHasASize(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		one := daemontest.SimulatedCID(1)
		p := newRig(t, map[cid.Cid]uint64{one: 1024}).Peers[0]
		add(t, p, "3", one.String()+"\n"+deadCID)
		awaitProgress(t, p, "0 of 2 safe, 1 not found, 1 short of copies")
		if l := daemontest.Must(p.Get(t.Context(), lists.All))[0]; l.Bytes != 1024 {
			t.Errorf("the list is %+v", l)
		}
	})
}

func TestReadingTriesAURLLiterallyFirst(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		p := newRig(t, nil).Peers[0]
		folder := files.NewMapDirectory(map[string]files.Node{"W#5": files.NewBytesFile([]byte("1")), "W": files.NewBytesFile([]byte("22")), "a b": files.NewBytesFile([]byte("333"))})
		var root string
		for _, added := range collect(t, p.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"art": folder}), url.Values{})) {
			if added.CID != nil {
				root = *added.CID
			}
		}

		for i, name := range []string{"W#5", "W#top", "a%20b"} {
			if l, err := p.Stat(t.Context(), "ipfs:"+root+"/"+name); err != nil || int(l.Size) != i+1 {
				t.Errorf("Stat(%q) = %+v, %v; want the size %d", name, l, err, i+1)
			}
		}
	})
}
