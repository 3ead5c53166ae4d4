package fetch_test

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/clustertest"
	"github.com/pinfold/pinfold/pinset"
)

func TestInterruptedCopyContinues(t *testing.T) {
	r := clustertest.New(t, 2)
	from, to := r.Peers[1], r.Peers[0]
	content := make([]byte, 5_000_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content) // never fails
	var file cid.Cid
	for a, err := range from.Node.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(content)}), pinset.AddOptions{CIDVersion: 1}, "test") {
		if err != nil {
			t.Fatal(err)
		}
		file = a.CID
	}

	from.MustPin(pinset.Pin{CID: file})

	var first, second uint64
	copyCounting := func(received *uint64) error {
		opts := pinset.CopyOptions{PinOptions: pinset.PinOptions{Received: func(bytes uint64) { *received = bytes }}}
		return to.Copy(t.Context(), file, []peer.ID{r.IDs.ID(1)}, opts)
	}
	to.Net.Set(1, clustertest.TornAfter(7))
	if err := copyCounting(&first); err == nil || first == 0 {
		t.Fatalf("interrupted copy: %d bytes, %v", first, err)
	}

	to.Net.Set(1, nil)
	if err := copyCounting(&second); err != nil || first+second > 5_010_000 {
		t.Errorf("%d and %d bytes, %v, want each block once", first, second, err)
	}
	if size, err := to.Node.DAGSize(t.Context(), file, pinset.Recursive); err != nil || size.Bytes < uint64(len(content)) {
		t.Errorf("the copy has %d bytes: %v", size.Bytes, err)
	}
}

func TestCopyKeepsTheRateLimits(t *testing.T) {
	for _, limits := range []struct{ send, receive uint64 }{{send: 10_000}, {receive: 10_000}} {
		synctest.Test(t, func(t *testing.T) {
			r := clustertest.New(t, 2)
			from, to := r.Peers[1], r.Peers[0]
			from.LimitRates(limits.send, 0)
			to.LimitRates(0, limits.receive)
			content := make([]byte, pinset.MaxSentBlock+3_000_000) // the limits allow a burst of one block
			_, _ = rand.NewChaCha8([32]byte{}).Read(content)       // never fails
			dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(content)})
			file := clustertest.Value(clustertest.AddFiles(t, from, dir, pinset.AddOptions{CIDVersion: 1}, pinset.Pin{}))[0].CID
			began := time.Now()
			err := to.Copy(t.Context(), file, []peer.ID{r.IDs.ID(1)}, pinset.CopyOptions{})
			if took := time.Since(began); err != nil || took < 300*time.Second || took > 330*time.Second {
				t.Errorf("limits %+v: the copy took %s, want 5 minutes: %v", limits, took, err)
			}
		})
	}
}
