package ipfsclient

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"

	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/pinset"
)

// Kubo holds its pin lock while it searches for the data below a wrapper, and counts the wrapper as a block.
func TestPinOfAWrapperGetsTheRootFirstAndCountsOnlyTheData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var arrived atomic.Bool
		block := merkledag.NewRawNode([]byte("x"))
		wrapped := wrapper.Wrapper{Mark: "abcdefghijklmnop", Item: block.Cid()}.Block()
		c, _ := served(t, Config{}, kubo(func(w http.ResponseWriter, r *http.Request) {
			switch strings.TrimPrefix(r.URL.Path, "/api/v0/") {
			case "block/get":
				time.Sleep(time.Minute)
				arrived.Store(r.FormValue("arg") == block.Cid().String())
				says(200, "text/plain", "x")(w, r)
			case "pin/add":
				if !arrived.Load() {
					t.Error("pin/add comes before the root block")
				}
				streams(ends, fmt.Sprintf(`{"Progress":2,"Bytes":%d,"Pins":[%q]}`+"\n", len(wrapped.RawData())+1, wrapped.Cid()))(w, r)
			}
		}))

		var last pinset.Progress
		err := c.fetchAndPin(t.Context(), wrapped.Cid(), pinset.PinOptions{Progress: func(p pinset.Progress) { last = p }})
		if err != nil || last != (pinset.Progress{Blocks: 1, Bytes: 1}) {
			t.Errorf("progress = %+v, %v, want one block of one byte", last, err)
		}
	})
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
