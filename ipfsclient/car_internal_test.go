package ipfsclient

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
)

type notedUpload struct {
	io.Reader
	pinned *[]bool
}

func (u notedUpload) Done(pinned bool) { *u.pinned = append(*u.pinned, pinned) }

func TestImportedDataWithoutAPinCountsAsUnpinned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := served(t, Config{}, kubo(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
		var got []bool
		c.CountUploads(func(_ context.Context, data io.Reader) Upload { return notedUpload{data, &got} })
		for _, pinned := range []uint64{0, 100, 99_000} {
			ctx, done := PinnedLater(t.Context())
			if err := c.ImportCAR(ctx, bytes.NewReader(make([]byte, 100_000))); err != nil {
				t.Fatal(err)
			}
			done(pinned)
		}

		if want := []bool{false, false, true}; !slices.Equal(got, want) {
			t.Errorf("counted as pinned: %v, want %v", got, want)
		}
	})
}
