//go:build secondtier

package peers_test

import (
	"bytes"
	"fmt"
	"io"
	"net/url"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	blocks "github.com/ipfs/go-block-format"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func TestWhatExistsOfAFolderIsReadAtOnce(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		p := newRig(t, nil).Peers[0]
		picture := ipfsclienttest.CID(1)
		folder := unixfs.EmptyDirNode()
		kept := merkledag.NewRawNode(fmt.Appendf(nil, `{"image": "ipfs://%s"}`, picture))
		daemontest.NoError(t, folder.AddNodeLink("1.json", merkledag.NewRawNode([]byte("lost"))))
		daemontest.NoError(t, folder.AddNodeLink("2.json", kept))
		car := daemontest.Must(io.ReadAll(ipfsclient.EncodeCAR(folder.Cid(), func(yield func(blocks.Block, error) bool) {
			_ = yield(folder, nil) && yield(kept, nil)
		})))

		upload := files.NewMapDirectory(map[string]files.Node{"": files.NewBytesFile(car)})
		collect(t, p.Add(t.Context(), upload, url.Values{"format": {"car"}, "merge": {"true"}}))
		add(t, p, "", folder.Cid().String())
		time.Sleep(20 * time.Minute) // virtual time, in which the holders search in vain

		began := time.Now()
		if links, leftOut := linksOf(t, p); len(links) != 1 || leftOut[lists.NotSaved] != 1 {
			t.Errorf("links: %v, left out: %v", links, leftOut)
		}
		body := daemontest.Must(p.CAR(t.Context(), folder.Cid().String()))
		defer body.Close()
		if got, err := io.ReadAll(body); !bytes.Equal(got, car) || pinset.KindOf(err) != pinset.KindNotFound {
			t.Errorf("the CAR file has %d of %d bytes, and the error %v", len(got), len(car), err)
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("reading took %s", took)
		}
	})
}
