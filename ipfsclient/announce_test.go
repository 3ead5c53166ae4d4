package ipfsclient

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
)

func TestAnnouncer(t *testing.T) {
	var roots []cid.Cid
	for i := range 3 {
		roots = append(roots, blocks.NewBlock([]byte{byte(i)}).Cid())
	}
	firstAloneThenTheRest := []string{roots[0].String(), roots[1].String() + " " + roots[2].String()}

	for _, tc := range []struct {
		name, agent, config string
		provide             http.HandlerFunc
		want                []string // the roots of each request
	}{
		{"Kubo", "kubo/0.40.0/", `{}`, ends, firstAloneThenTheRest},
		{"a slow network", "kubo/0.40.0/", `{}`, hangs, firstAloneThenTheRest},
		{"no network", "kubo/0.40.0/", `{}`, message(500, "cannot provide, no connected peers"), firstAloneThenTheRest},
		{"Kubo announces nothing", "kubo/0.40.0/", `{"Provide":{"Enabled":false}}`, ends, nil},
		{"Kubo announces only its files", "kubo/0.40.0/", `{"Provide":{"Strategy":"mfs"}}`, ends, nil},
		{"the proxy of another cluster", "pinfold/1.0.0", `{}`, ends, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var got []string
				c, _ := served(t, Config{}, kubo(func(w http.ResponseWriter, r *http.Request) {
					switch r.URL.Path {
					case "/api/v0/id":
						fmt.Fprintf(w, `{"ID":"QmNnooDu7bfjPFoTZYxMNLWUQJyrVwtbZg5gBMjTezGAJN","AgentVersion":%q}`, tc.agent)
					case "/api/v0/config/show":
						fmt.Fprint(w, tc.config)
					case "/api/v0/routing/provide":
						file, _, _ := r.FormFile("data")
						lines, _ := io.ReadAll(file)
						got = append(got, strings.Join(strings.Fields(string(lines)), " "))
						tc.provide(w, r)
					}
				}))

				a := NewAnnouncer(c, slog.New(slog.DiscardHandler))
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				go func() { _ = a.Run(ctx) }()

				time.Sleep(time.Minute)
				a.Announce(cid.MustParse("bafkqaaa")) // an identity CID, as those of batches, guards and fallbacks
				for _, root := range roots {
					a.Announce(root)
					synctest.Wait()
				}
				time.Sleep(time.Minute)
				synctest.Wait()
				if !slices.Equal(got, tc.want) {
					t.Errorf("announced %q, want %q", got, tc.want)
				}
			})
		})
	}
}
