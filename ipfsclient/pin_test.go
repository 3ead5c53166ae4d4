package ipfsclient

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"

	"github.com/pinfold/pinfold/pinset"
)

// The node's owner pins only the root block while our pin waits for that block. A
// recursive pin would replace the owner's pin.
func TestPinKeepsDirectPinThatOwnerMadeMeanwhile(t *testing.T) {
	for _, mode := range []pinset.Mode{pinset.Recursive, pinset.Direct} {
		t.Run(mode.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var arrived atomic.Bool
				block := merkledag.NewRawNode([]byte("x"))
				c, _ := served(t, Config{PinPrefix: "mark:"}, kubo(func(w http.ResponseWriter, r *http.Request) {
					switch strings.TrimPrefix(r.URL.Path, "/api/v0/") {
					case "block/stat":
						message(500, "block was not found locally (offline)")(w, r)
					case "block/get":
						time.Sleep(time.Minute)
						arrived.Store(true)
						says(200, "text/plain", "x")(w, r)
					case "pin/ls":
						if !arrived.Load() || r.FormValue("type") != "direct" {
							nothingPinned(w, r)
							return
						}
						streams(ends, fmt.Sprintf(`{"Cid":%q,"Type":"direct","Name":"mine"}`+"\n", block.Cid()))(w, r)
					case "pin/add":
						<-r.Context().Done()
					}
				}))

				err := c.Pin(t.Context(), block.Cid(), pinset.PinOptions{Mode: mode, Name: "mark:ours"})
				if !errors.Is(err, pinset.ErrPinnedByOwner) {
					t.Errorf("%v, want ErrPinnedByOwner", err)
				}
			})
		})
	}
}

// If blocks are missing, Kubo reports the same progress forever. An add then fails
// with the reason, but it waits while Kubo makes progress or collects garbage.
func TestPinAddedNoticesMissingBlocks(t *testing.T) {
	for _, tc := range []struct {
		name     string
		progress func(i int) string
		missing  bool
	}{
		{"blocks are missing", func(int) string { return `{"Progress":3,"Bytes":9}` }, true},
		{"slow", func(int) string { return `{"Progress":3,"Bytes":9}` }, false},
		{"steady progress", func(i int) string { return fmt.Sprintf(`{"Progress":%d,"Bytes":9}`, i) }, true},
		{"waits for a garbage collection", func(int) string { return `{}` }, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := served(t, Config{}, kubo(func(w http.ResponseWriter, r *http.Request) {
					switch strings.TrimPrefix(r.URL.Path, "/api/v0/") {
					case "pin/ls":
						nothingPinned(w, r)
						return
					case "block/stat":
						if tc.missing {
							message(500, "block was not found locally (offline)")(w, r)
						} else {
							says(200, "application/json", `{"Size":9}`)(w, r)
						}
						return
					}

					for i := 1; i < 1200 && r.Context().Err() == nil; i++ {
						fmt.Fprintln(w, tc.progress(i))
						w.(http.Flusher).Flush()
						time.Sleep(500 * time.Millisecond)
					}
					fmt.Fprintf(w, `{"Pins":[%q]}`+"\n", testCID)
				}))

				err := c.PinAdded(t.Context(), testCID, "ours", pinset.Base{})
				if fails := tc.name == "blocks are missing"; (err != nil) != fails || fails && !strings.Contains(err.Error(), "incomplete") {
					t.Errorf("PinAdded: %v; want an error about incomplete data: %v", err, fails)
				}
			})
		})
	}
}

// The root block arrives just when Pin gives up its first request, and Kubo completes that request.
func TestPinKnowsThePinOfItsAbandonedRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pinned atomic.Bool
		block := merkledag.NewRawNode([]byte("x"))
		c, _ := served(t, Config{PinPrefix: "mark:"}, kubo(func(w http.ResponseWriter, r *http.Request) {
			switch strings.TrimPrefix(r.URL.Path, "/api/v0/") {
			case "block/stat":
				message(500, "block was not found locally (offline)")(w, r)
			case "block/get":
				time.Sleep(time.Millisecond)
				says(200, "text/plain", "x")(w, r)
			case "pin/ls":
				if !pinned.Load() {
					nothingPinned(w, r)
					return
				}
				fmt.Fprintf(w, `{"Cid":%q,"Type":"recursive","Name":"mark:ours"}`+"\n", block.Cid())
			case "pin/add":
				if !pinned.Swap(true) {
					<-r.Context().Done()
					return
				}
				fmt.Fprintf(w, `{"Pins":[%q]}`+"\n", block.Cid())
			}
		}))

		if err := c.fetchAndPin(t.Context(), block.Cid(), pinset.PinOptions{Name: "mark:ours"}); err != nil {
			t.Error(err)
		}
	})
}
