//go:build secondtier

package clients

import (
	"context"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

var uploadRate = rate.NewLimiter(100, 1)

// slowReader takes a second for about 3 MB.
type slowReader struct{ io.Reader }

func (r slowReader) Read(p []byte) (int, error) {
	_ = uploadRate.Wait(context.Background())
	return r.Reader.Read(p[:min(len(p), 32<<10)])
}

func TestUploadsOutlastKubosCollector(t *testing.T) {
	ref := urlOf(t, kubotest.Start(t))
	kubo := kubotest.StartCollecting(t, 20*time.Millisecond)
	p := startPeer(t, kubo, withREST)
	header := p.bearer("--scope", "add")
	dice := rand.NewChaCha8([32]byte{})

	for _, size := range []int{10, 20, 30, 3 << 20} {
		for path, base := range map[string]string{"add": p.api, "dag/import": p.api, "/add": p.rest, "/add?format=car": p.rest} {
			data := make([]byte, size)
			_, _ = dice.Read(data)
			upload := []file{{name: "f", data: string(data)}}
			want := lastCID(t, ask(t, ref, request{path: "add", files: upload}).body)
			if !strings.HasSuffix(path, "add") {
				upload[0].data = ask(t, ref, request{path: "dag/export?arg=" + want}).body
			}

			body, kind := form(upload)
			header["Content-Type"] = kind
			got := ask(t, base, request{path: path, body: slowReader{body}, header: header})
			pinned, _ := kubo.PinOf(cid.MustParse(want))
			if pins := ask(t, p.kubo, request{path: "pin/ls?type=recursive"}).body; pinned == "" || strings.Contains(pins, "bafya") {
				t.Errorf("%s of %d bytes answers %s %s, and leaves the pins %s; want %s, and no batch", path, size, got.body, got.trailer, pins, want)
			}
		}
	}
}
