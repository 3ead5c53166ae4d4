package daemon_test

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/gateway"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

func TestLinkOutlivesItsVersionOfACodedArchive(t *testing.T) {
	t.Parallel()
	c := &coded{Rig: NewOverTCP(t, 0, nil)}
	version := pinset.Pin{Name: "album", Raid: pinset.UsualRaid}
	first := files.NewMapDirectory(map[string]files.Node{"d": NamedFiles("kept.jpg", "gone.jpg")})
	c.keep(6, map[string]string{"gateway.listen": "127.0.0.1:0"}, first, version)
	old := c.root
	share := func(name string) string {
		q := gateway.ShareRequest{Path: old.String() + "/d/" + name}
		return Must(client.Call(t.Context(), c.Peers[0], gateway.AddShare, api.BodyOf(q))).Shares[0].URL
	}
	links := map[string]int{share("kept.jpg"): http.StatusOK, share("gone.jpg"): http.StatusNotFound}

	source := c.World.Node()
	second := files.NewMapDirectory(map[string]files.Node{"moved": NamedFiles("kept.jpg", "new.jpg")})
	for a, err := range source.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"f": second}), pinset.AddOptions{CIDVersion: 1, Chunker: "size-50000"}, "source") {
		c.root = Must(a, err).CID
	}
	Must(c.Peers[0].PinWith(t.Context(), c.root.String(), url.Values{"pin-update": {old.String()}}))
	c.awaitCopies(3)
	source.Stop()
	Must(c.Peers[0].Unpin(t.Context(), pinset.Removal{CID: old}))
	c.lose(t, 1, false)

	for link, want := range links {
		kubotest.Eventually(t, time.Minute, "the members know the new parts", func() error {
			req := Must(http.NewRequestWithContext(t.Context(), http.MethodGet, link, nil))
			req.Header.Set("X-Forwarded-For", "192.0.2.1")
			resp := Must(http.DefaultClient.Do(req))
			defer resp.Body.Close()
			if body, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != want {
				return fmt.Errorf("%s: got %d %q (%v), want %d", link, resp.StatusCode, body, err, want)
			}
			return nil
		})
	}
}
