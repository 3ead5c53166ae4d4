package ipfsclient

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/pinset"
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
		{"the same without chunks", "kubo/0.41.0/", `{"Provide":{"Strategy":"mfs+entities"}}`, ends, nil},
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

				a := NewAnnouncer(c, testMark, slog.New(slog.DiscardHandler))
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

const testMark = "0123456789abcdef"

func wrapperOf(mark string, item cid.Cid) cid.Cid {
	return wrapper.Wrapper{Mark: mark, Item: item}.CID()
}

func TestItemsAreAnnouncedWhileTheirWrappersArePinned(t *testing.T) {
	item := func(name string) cid.Cid { return blocks.NewBlock([]byte(name)).Cid() }
	old, fetched, failed := item("old"), item("fetched"), item("failed")

	for config, announces := range map[string]bool{
		`{"Strategy":"roots"}`:                 true,
		`{"Strategy":"roots+mfs"}`:             true,
		`{"Strategy":"roots","Enabled":false}`: false,
		`{"Strategy":"pinned"}`:                false, // Kubo follows the link itself
		`{}`:                                   false,
	} {
		t.Run(config, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var mu sync.Mutex
				var got []string
				var isOffline bool
				pins := []cid.Cid{wrapperOf(testMark, old), wrapperOf("of another peer.", item("theirs")), item("the owner's")}
				c, _ := served(t, Config{}, kubo(func(w http.ResponseWriter, r *http.Request) {
					mu.Lock()
					defer mu.Unlock()
					switch k, _ := cid.Decode(r.URL.Query().Get("arg")); r.URL.Path {
					case "/api/v0/id":
						fmt.Fprint(w, `{"ID":"QmNnooDu7bfjPFoTZYxMNLWUQJyrVwtbZg5gBMjTezGAJN","AgentVersion":"kubo/0.40.0/"}`)
					case "/api/v0/config/show":
						fmt.Fprintf(w, `{"Provide":%s}`, config)
					case "/api/v0/pin/ls":
						for _, k := range pins {
							fmt.Fprintf(w, "{\"Cid\":%q,\"Type\":\"recursive\"}\n", k)
						}
					case "/api/v0/pin/add":
						if k == wrapperOf(testMark, failed) {
							message(500, "no space")(w, r)
							return
						}
						pins = append(pins, k)
						fmt.Fprintf(w, `{"Pins":[%q]}`, k)
					case "/api/v0/routing/provide":
						if isOffline {
							message(500, "cannot provide, no connected peers")(w, r)
							return
						}
						file, _, _ := r.FormFile("data")
						lines, _ := io.ReadAll(file)
						got = append(got, strings.Fields(string(lines))...)
					}
				}))

				// expect waits, compares what was announced meanwhile, and then calls next.
				expect := func(when string, d time.Duration, next func(), items ...cid.Cid) {
					t.Helper()
					time.Sleep(d)
					mu.Lock()
					defer mu.Unlock()
					var want []string
					for _, k := range items {
						if announces || strings.Contains(config, "pinned") && when == "after a pin" { // later, Kubo's own round has it
							want = append(want, k.String())
						}
					}
					if !slices.Equal(got, want) {
						t.Errorf("%s: announced %q, want %q", when, got, want)
					}
					got = nil
					next()
				}

				a := NewAnnouncer(c, testMark, slog.New(slog.DiscardHandler))
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				go func() { _ = a.Run(ctx) }()
				expect("at the start", time.Minute, func() {}, old)

				for _, k := range []cid.Cid{fetched, failed} {
					_ = c.pin(ctx, wrapperOf(testMark, k), pinset.PinOptions{}, pinning{})
				}
				expect("after a pin", time.Minute, func() { pins = pins[1:] }, fetched)
				expect("a day after an unpin", 24*time.Hour, func() { isOffline = true }, fetched)
				expect("without a network", 24*time.Hour, func() { isOffline = false })
				expect("when it is back", 3*time.Hour, func() {}, fetched)
			})
		})
	}
}
