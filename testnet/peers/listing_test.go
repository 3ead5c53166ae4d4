//go:build secondtier

package peers_test

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/frontend/dav"
	"github.com/pinfold/pinfold/ipfsclient"
)

// searchingNode keeps searching for a block that nobody has, as real nodes do.
type searchingNode struct{ ipfsclient.Node }

func (searchingNode) Reader(context.Context) ipld.DAGService {
	return unixfs.NewReader(1, func(ctx context.Context, _ cid.Cid) ([]byte, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	})
}

func TestNoListingWaitsForDataWithoutACopy(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := newRig(t, nil)
		p := r.Prepare(map[string]string{"give": "100MB"})
		gone := r.Peers[1]
		p.Node = searchingNode{p.Node}
		r.Add(p, "")

		access := dav.AccessOf(daemontest.Must(p.AddToken(t.Context(), dav.Token("laptop"), "")), api.PhoneAccess{})
		ask := func(method, path string) (body string, took time.Duration) {
			began := time.Now()
			request := daemontest.Must(http.NewRequestWithContext(t.Context(), method, "http://localhost"+path, nil))
			if method == "PROPFIND" {
				request.SetBasicAuth(access.User, access.Password)
				request.Header.Set("Depth", "1")
			}
			response := daemontest.Must(p.HTTP().Do(request))
			defer response.Body.Close()
			return string(daemontest.Must(io.ReadAll(response.Body))), time.Since(began)
		}
		atOnce := func(method, path, want string) {
			t.Helper()
			if body, took := ask(method, path); took > time.Second/2 || !strings.Contains(body, want) {
				t.Errorf("%s %s took %s: %s", method, path, took, body)
			}
		}

		folder := files.NewMapDirectory(map[string]files.Node{"away": daemontest.NamedFiles("a", "b")})
		added := collect(t, gone.Add(t.Context(), folder, url.Values{"name": {"away"}, "replication": {"1"}, "user-allocations": {gone.ID(t).String()}}))
		away := cid.MustParse(*added[len(added)-1].CID)
		r.HeldBy(away, gone.ID(t))

		dead := merkledag.NodeWithData([]byte("dead")).Cid()
		atOnce("POST", "/pins/"+dead.String()+"?name=dead", dead.String())
		atOnce("PROPFIND", "/dav/", "dead") // the first search has only begun

		time.Sleep(5 * time.Minute)
		r.End(gone)
		time.Sleep(time.Minute)
		atOnce("PROPFIND", "/dav/", "away")
		for name, k := range map[string]cid.Cid{"away": away, "dead": dead} {
			const missing = "no member that is online"
			atOnce("PROPFIND", "/dav/"+name+"/", missing)
			for _, query := range []string{"format=list", "format=links", "format=stat&browse=true"} {
				atOnce("GET", "/data/"+k.String()+"?"+query, missing)
			}
			atOnce("GET", "/folders/"+k.String(), missing)
		}

		if _, took := ask("GET", "/data/"+away.String()+"/a"); took < 10*time.Second {
			t.Errorf("a download has waited only %s for the member", took)
		}
	})
}
