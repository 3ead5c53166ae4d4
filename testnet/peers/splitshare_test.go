//go:build secondtier

package peers_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

func TestLinkOutlivesItsVersionOfACodedPin(t *testing.T) {
	tiertest.Second(t, "six peers compute parity, again and again")
	t.Parallel()
	c := &coded{Rig: daemontest.NewOverTCP(t, 0, nil)}
	version := pinset.Pin{Name: "album", Raid: pinset.UsualRaid}
	first := files.NewMapDirectory(map[string]files.Node{"d": daemontest.NamedFiles("kept.jpg", "gone.jpg")})
	c.keep(6, map[string]string{"gateway.listen": "127.0.0.1:0"}, first, version)
	old := c.root
	share := func(name string) string {
		q := gateway.ShareRequest{Path: old.String() + "/d/" + name}
		return daemontest.Must(c.Peers[0].Call(t.Context(), gateway.AddShare, api.BodyOf(q))).Shares[0].URL
	}
	links := map[string]int{share("kept.jpg"): http.StatusOK, share("gone.jpg"): http.StatusNotFound}

	source := c.World.Node()
	second := files.NewMapDirectory(map[string]files.Node{"moved": daemontest.NamedFiles("kept.jpg", "new.jpg")})
	for a, err := range source.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"f": second}), pinset.AddOptions{CIDVersion: 1, Chunker: "size-50000"}, "source") {
		c.root = daemontest.Must(a, err).CID
	}

	daemontest.Must(c.Peers[0].PinWith(t.Context(), c.root.String(), url.Values{"pin-update": {old.String()}}))
	c.awaitCopies(3)
	source.Stop()
	daemontest.Must(c.Peers[0].Unpin(t.Context(), pinset.Removal{CID: old}))
	c.lose(t, 1, false)

	for link, want := range links {
		kubotest.Eventually(t, tiertest.Hang, "the members know the new parts", func() error {
			req := daemontest.Must(http.NewRequestWithContext(t.Context(), http.MethodGet, link, nil))
			req.Header.Set("X-Forwarded-For", "192.0.2.1")
			resp := daemontest.Must(http.DefaultClient.Do(req))
			defer resp.Body.Close()
			if body, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != want {
				return fmt.Errorf("%s: got %d %q (%v), want %d", link, resp.StatusCode, body, err, want)
			}
			return nil
		})
	}
}

func TestClusterNodeServesACodedPinAfterItsRepair(t *testing.T) {
	t.Parallel()
	stranger := kubotest.Start(t)
	c := newCodedOn(t, daemontest.NewOverTCP(t, 0, nil), 8, daemontest.AnyPort)
	c.SetPolicy("public", "true")
	stranger.Run("swarm", "connect", c.Peers[0].AwaitNode(t, 1)[0])
	c.lose(t, 2, true)
	if got, err := daemontest.KuboCat(t, stranger, c.root.String(), 2*time.Minute, io.Discard); err != nil || !bytes.Equal(got, c.data) {
		t.Fatalf("got %d of %d bytes: %v", len(got), len(c.data), err)
	}
}

// The pins of the parts outlast their split pin.
func TestStrangersGetNoPartsOfARemovedSplitPin(t *testing.T) {
	t.Parallel()
	stranger := kubotest.Start(t)
	c := newCodedOn(t, daemontest.NewOverTCP(t, 0, nil), 6, daemontest.AnyPort)
	c.SetPolicy("public", "true")
	stranger.Run("swarm", "connect", c.Peers[0].AwaitNode(t, 1)[0])
	leaf := func(i int) (data []byte, k string) {
		data = c.data[i*50_000:][:50_000]
		return data, daemontest.Must(cid.V1Builder{Codec: cid.Raw, MhType: multihash.SHA2_256}.Sum(data)).String()
	}
	want, k := leaf(0)
	if got, err := daemontest.KuboCat(t, stranger, k, time.Minute, io.Discard); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("before the removal: %v", err)
	}

	c.End(c.Peers[5]) // so the parts must wait
	c.Peers = c.Peers[:5]
	daemontest.Must(c.Peers[0].Unpin(t.Context(), pinset.Removal{CID: c.root}))
	for _, p := range c.Peers {
		kubotest.Eventually(t, daemontest.Timeout, "the removal has arrived", func() error {
			if _, _, err := p.PinOf(t.Context(), c.root, ""); err == nil {
				return errors.New("it is pinned")
			}
			return nil
		})
	}

	var asking sync.WaitGroup
	for i := 1; i < 30; i++ {
		asking.Go(func() {
			_, k := leaf(i)
			if _, err := daemontest.KuboCat(t, stranger, k, 2*time.Second, io.Discard); err == nil {
				t.Errorf("the stranger has read block %d", i)
			}
		})
	}
	asking.Wait()
}
