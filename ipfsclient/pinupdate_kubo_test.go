//go:build secondtier

package ipfsclient_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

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

// While a pin waits for its data, the node's owner adds the same file. The file then
// belongs to the owner, whichever pin comes first.
func TestKuboKeepsThePinOfAFileThatTheOwnerAddsMeanwhile(t *testing.T) {
	d := kubotest.Start(t)
	c := client(t, d)
	for i := range 12 {
		data := ipfsclienttest.Noise(fmt.Sprint("file ", i), 1000+i%3*500_000)
		version := fmt.Sprint("--cid-version=", i%2)
		at := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(at, data, 0o600); err != nil {
			t.Fatal(err)
		}

		k, err := cid.Decode(strings.TrimSpace(d.Run("add", "-Q", "--only-hash", version, at)))
		if err != nil {
			t.Fatal(err)
		}

		pinned := make(chan error, 1)
		go func() { pinned <- c.Pin(t.Context(), k, pinset.PinOptions{Name: "ours"}) }()
		time.Sleep(200 * time.Millisecond)
		d.Run("add", "-Q", version, at)
		if err := <-pinned; err != nil && !errors.Is(err, pinset.ErrPinnedByOwner) {
			t.Errorf("pin: %v", err)
		}
		if p, err := c.PinOf(t.Context(), k); err != nil || p.Name != "" {
			t.Errorf("try %d, %d bytes: the owner's pin is now %+v, %v", i, len(data), p, err)
		}
	}
}
