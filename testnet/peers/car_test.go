//go:build secondtier

package peers_test

import (
	"bytes"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	car "github.com/ipld/go-car/v2"
	"github.com/ipld/go-car/v2/storage"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

func TestEveryGoodBlockOfCARFilesSurvivesGC(t *testing.T) {
	t.Parallel()
	r := daemontest.NewOverTCP(t, 0, nil)
	r.World = nil
	importPieces(t, r.Join(map[string]string{"tracker.reserve": "0"}))
}

func TestEveryGoodBlockOfCARFilesSurvivesGCWithKubo(t *testing.T) {
	t.Parallel()
	kubo := kubotest.Start(t)
	r := daemontest.NewOverTCP(t, 0, nil)
	r.World = nil
	importPieces(t, r.Join(map[string]string{"ipfs.node": "kubo", "ipfs.api": kubo.API, "tracker.reserve": "0"}))
}

func carWith(t *testing.T, roots []cid.Cid, all ...blocks.Block) []byte {
	var file bytes.Buffer
	w := daemontest.Must(storage.NewWritable(&file, roots, car.WriteAsCarV1(true)))
	for _, b := range all {
		daemontest.NoError(t, w.Put(t.Context(), b.Cid().KeyString(), b.RawData()))
	}
	return file.Bytes()
}

// importPieces imports two files, of which only the second names roots. Garbage is collected between
// them, and afterwards.
func importPieces(t *testing.T, p *daemontest.Peer) {
	var good []blocks.Block
	for i := range tiertest.Pick(t, 8, 40) { // Kubo stores nothing until it has a batch
		good = append(good, merkledag.NewRawNode(daemontest.Noise(byte(i), 1<<20)))
	}
	bad := merkledag.NewRawNode([]byte("will be damaged"))
	whole, torn := unixfs.EmptyDirNode(), unixfs.EmptyDirNode()
	daemontest.NoError(t, whole.AddRawLink("a", &ipld.Link{Cid: good[0].Cid()}))
	daemontest.NoError(t, torn.AddRawLink("b", &ipld.Link{Cid: good[1].Cid()}))
	daemontest.NoError(t, torn.AddNodeLink("c", bad))
	pieces := [][]byte{
		carWith(t, []cid.Cid{}, good...),
		bytes.Replace(carWith(t, []cid.Cid{whole.Cid(), torn.Cid()}, bad, whole, torn), []byte("will be"), []byte("now is "), 1),
	}

	collectGarbage := func() {
		if _, _, err := p.GC(t.Context()); err != nil {
			t.Error(err)
		}
	}
	collected := make(chan struct{})
	upload := folder.Lazy(len(pieces), func(i int) (string, files.Node, error) {
		if i == 1 {
			go func() {
				defer close(collected)
				collectGarbage()
			}()
			select {
			case <-collected:
			case <-time.After(3 * time.Second): // with Kubo, it waits for the import
			}
		}
		return "piece.car", files.NewBytesFile(pieces[i]), nil
	})

	var last api.Added
	var damage error
	for a, err := range p.Add(t.Context(), upload, url.Values{"format": {"car"}, "merge": {"true"}, "name": {"art"}}) {
		damage = err
		if err == nil {
			last = a
		}
	}
	if damage == nil || !strings.Contains(damage.Error(), bad.Cid().String()+" does not match") {
		t.Fatalf("the error does not name the damaged block: %v", damage)
	}
	if last.Name != "art (other blocks)" || last.OtherBlocks != len(good)-2 {
		t.Errorf("the last result is %+v", last)
	}

	<-collected
	collectGarbage()
	for _, b := range append(good, whole, torn) {
		if _, err := p.Daemon.Cluster().Measure(t.Context(), cid.NewCidV1(cid.Raw, b.Cid().Hash()), 0); err != nil {
			t.Error(err)
		}
	}
}
