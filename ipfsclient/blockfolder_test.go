package ipfsclient

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/datastore/dshelp"
	blocks "github.com/ipfs/go-block-format"
	flatfs "github.com/ipfs/go-ds-flatfs"
)

func TestKuboIsAskedOnlyForBlocksThatItsFolderLacks(t *testing.T) {
	const text = "the right bytes"
	block := blocks.NewBlock([]byte(text))
	key := dshelp.MultihashToDsKey(block.Multihash()).BaseNamespace()
	layout := flatfs.NextToLast(3)

	for _, tc := range []struct {
		name, stored string
		requests     int32
	}{{"intact", text, 0}, {"damaged", "the wrong bytes", 1}, {"missing", "", 1}} {
		t.Run(tc.name, func(t *testing.T) {
			repo := t.TempDir()
			shard := filepath.Join(repo, "blocks", layout.Func()(key))
			err := errors.Join(os.MkdirAll(shard, 0o700), flatfs.WriteShardFunc(filepath.Dir(shard), layout), os.WriteFile(filepath.Join(repo, "repo.lock"), nil, 0o600))
			if err == nil && tc.stored != "" {
				err = os.WriteFile(filepath.Join(shard, key+".data"), []byte(tc.stored), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}

			var requests atomic.Int32
			kubo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				answer := `{"Version":"0.40.1"}`
				if strings.HasSuffix(r.URL.Path, "block/get") {
					requests.Add(1)
					answer = text
				}
				_, _ = w.Write([]byte(answer))
			}))
			defer kubo.Close()
			c, err := New(Config{API: kubo.URL, Repo: repo})
			if err != nil {
				t.Fatal(err)
			}

			if data, err := c.LocalBlock(t.Context(), block.Cid()); err != nil || string(data) != text {
				t.Errorf("block = %q, %v, want %q", data, err, text)
			}
			if got := requests.Load(); got != tc.requests {
				t.Errorf("requests = %d, want %d", got, tc.requests)
			}
		})
	}
}

func TestReadOfADiskThatHangsEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		back := make(chan string)
		defer close(back)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		var r folderReader
		if data := r.read(ctx, func() string { return <-back }, blocks.NewBlock(nil).Cid()); data != nil || ctx.Err() == nil {
			t.Errorf("read = %q with context error %v, want nothing after the timeout", data, ctx.Err())
		}
	})
}
