package ipfsclient

import (
	"context"
	"io"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/ipfs/boxo/files"
	blocks "github.com/ipfs/go-block-format"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/pinset"
)

type notedUpload struct {
	io.Reader
	pinned *[]bool
}

func (notedUpload) Used() uint64       { return 0 }
func (u notedUpload) Done(pinned bool) { *u.pinned = append(*u.pinned, pinned) }

func TestImportedDataWithoutAPinCountsAsUnpinned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := served(t, Config{}, kubo(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
		var got []bool
		c.CountUploads(func(_ context.Context, data io.Reader) Upload { return notedUpload{data, &got} })
		for _, pinned := range []uint64{0, 100, 99_000} {
			uploads := new(pinset.PendingUploads)
			if err := c.ImportBlocks(t.Context(), batch.Of(blocks.NewBlock(make([]byte, 100_000))), ImportOptions{Pending: uploads}); err != nil {
				t.Fatal(err)
			}
			uploads.Done(pinned)
		}

		if want := []bool{false, false, true}; !slices.Equal(got, want) {
			t.Errorf("counted as pinned: %v, want %v", got, want)
		}
	})
}

func TestOnlyUploadsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := served(t, Config{}, kubo(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
		var got []bool
		c.CountUploads(func(_ context.Context, data io.Reader) Upload { return notedUpload{data, &got} })
		for notUpload, want := range map[bool]int{false: 2, true: 0} {
			got = nil
			if err := c.ImportBlocks(t.Context(), batch.Of[blocks.Block](), ImportOptions{NotUpload: notUpload}); err != nil {
				t.Fatal(err)
			}
			dir := files.NewMapDirectory(map[string]files.Node{"a": files.NewBytesFile(nil)})
			for range c.Add(t.Context(), dir, pinset.AddOptions{NotUpload: notUpload}, "") {
			}

			if len(got) != want {
				t.Errorf("NotUpload is %t: %d uploads were counted, want %d", notUpload, len(got), want)
			}
		}
	})
}
