//go:build secondtier

package ipfsclient_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// A pin update can therefore simply pin the new DAG. Kubo's pin/update only saves the
// walk over the blocks that are already there.
func TestKuboFetchesOnlyMissingBlocks(t *testing.T) {
	from, to := kubotest.Start(t), kubotest.Start(t)
	a, b := client(t, from), client(t, to)
	shared := ipfsclienttest.Noise("shared", 8<<18) // eight blocks
	before := addOne(t, a, shared, "")
	after := addOne(t, a, slices.Concat(shared, ipfsclienttest.Noise("new", 2<<18)), "")
	kubotest.Connect(t, to, from)
	if err := b.Pin(t.Context(), before.CID, pinset.PinOptions{Name: "ours"}); err != nil {
		t.Fatal(err)
	}

	had := received(t, to)
	if err := b.Pin(t.Context(), after.CID, pinset.PinOptions{Name: "ours"}); err != nil {
		t.Fatal(err)
	}
	if got := received(t, to) - had; got < 3 || got > 4 {
		t.Errorf("received %d blocks, want the 2 new chunks and 1 or 2 inner nodes", got)
	}

	third := addOne(t, a, slices.Concat(shared, ipfsclienttest.Noise("third", 1<<18)), "")
	to.Run("pin", "update", "--unpin=false", before.CID.String(), third.CID.String())
	if p, err := b.PinOf(t.Context(), third.CID); err != nil || p.Name != "ours" {
		t.Errorf("pin/update gives the pin %+v, %v; want the name of the old one", p, err)
	}
}

// received returns the number of blocks that a node has received, including duplicates.
func received(t *testing.T, d *kubotest.Daemon) uint64 {
	t.Helper()
	var m struct{ BlocksReceived uint64 }
	text := d.Run("bitswap", "stat", "--enc=json")
	if err := json.NewDecoder(strings.NewReader(text)).Decode(&m); err != nil {
		t.Fatalf("decode %q: %v", text, err)
	}
	return m.BlocksReceived
}

// A new version is pinned without a walk over its base, also through wrappers.
func TestKuboUpdatesOneWrapperFromAnother(t *testing.T) {
	const name = "pinfold:abcdefghijklmnop diary"
	d := kubotest.Start(t)
	c, err := ipfsclient.New(ipfsclient.Config{API: d.API, HasOwner: true})
	if err != nil {
		t.Fatal(err)
	}

	shared := ipfsclienttest.Noise("shared", 8<<18)
	before := addOne(t, c, shared, name)
	after := addOne(t, c, slices.Concat(shared, ipfsclienttest.Noise("new", 1<<18)), "")
	var added uint64
	if err := c.PinAdded(t.Context(), after.CID, name, pinset.Base{CID: before.CID, Added: func(n uint64) { added = n }}); err != nil {
		t.Fatal(err)
	}
	if added < 1<<18 || added > 2<<18 {
		t.Errorf("the version adds %d bytes to its base, want one chunk", added)
	}

	for _, k := range []cid.Cid{before.CID, after.CID} {
		if _, err := c.PinOf(t.Context(), k); pinset.KindOf(err) != pinset.KindNotFound {
			t.Errorf("the pin of %s itself: %v, want none", k, err)
		}
		if p, err := c.PinOf(t.Context(), wrapper.Wrapper{Mark: wrapper.MarkIn(name), Item: k}.CID()); err != nil || p.Name != name {
			t.Errorf("the wrapper of %s has the pin %+v, %v", k, p, err)
		}
	}
}
