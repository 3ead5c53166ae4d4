package ipfsclient

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/pinset"
)

// The tracker makes room for an upload when it begins, and needs a garbage collection for that.
func TestGarbageCanBeCollectedWhileAnAddWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := served(t, Config{}, kubo(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
		collected := false
		c.CountUploads(func(ctx context.Context, data io.Reader) Upload {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			err := c.collectGarbage(ctx, nil)
			collected = err == nil
			return uncounted{data}
		})

		for range c.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"a": files.NewBytesFile(nil)}), pinset.AddOptions{}, "") {
		}
		if !collected {
			t.Error("Add has blocked the garbage collection")
		}
	})
}

// An ipfs-cluster reports the root first, and ends its response when Kubo has stored all blocks.
// An add that trusted the root alone could end without a pin.
func TestAddPinsOnlyWhatAnIPFSClusterHasStored(t *testing.T) {
	const root = "QmYYbWk3viSKx7iDVUX1g4CW8YH8uvFGuQ36VKui9jrQ8V"
	for name, failure := range map[string]string{"stored": "", "not stored": "failed to put block on all destinations"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var stored, pinned atomic.Bool
				c, _ := served(t, Config{}, kubo(func(w http.ResponseWriter, r *http.Request) {
					w.Header().Set("Server", "ipfs-cluster/ipfsproxy/1.1.6")
					switch r.URL.Path {
					case "/api/v0/add":
						_, _ = io.Copy(io.Discard, r.Body)
						w.Header().Set("Trailer", "X-Stream-Error")
						fmt.Fprintf(w, `{"Name":"a","Hash":%q,"Size":"1"}`+"\n", root)
						w.(http.Flusher).Flush()
						time.Sleep(time.Second)
						stored.Store(failure == "")
						w.Header().Set("X-Stream-Error", failure)
					case "/api/v0/pin/add":
						if !stored.Load() {
							t.Error("the root was pinned before its blocks were stored")
						}
						pinned.Store(true)
						fmt.Fprintf(w, `{"Pins":[%q]}`+"\n", root)
					default:
						message(http.StatusInternalServerError, "path '"+root+"' is not pinned")(w, r)
					}
				}))

				var err error
				for _, err = range c.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"a": files.NewBytesFile(nil)}), pinset.AddOptions{}, "ours") {
				}
				if want := failure == ""; pinned.Load() != want || (err == nil) != want {
					t.Errorf("pinned: %v, error: %v", pinned.Load(), err)
				}
			})
		})
	}
}
