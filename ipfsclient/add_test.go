package ipfsclient

import (
	"context"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/pinset"
)

type uncounted struct{ io.Reader }

func (uncounted) Done(bool) {}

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
