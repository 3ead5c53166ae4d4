package ipfsclient

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	blocks "github.com/ipfs/go-block-format"

	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

func TestSmallAddsShareAnImportAndNoFault(t *testing.T) {
	for _, tc := range []struct {
		name     string
		bad      int // the add whose block Kubo refuses, or -1
		requests int
	}{
		{"all succeed", -1, 2},
		{"one fails", 5, 2 + 9},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stored := make(chan []byte, 100)
				c, _ := served(t, Config{}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if strings.HasSuffix(r.URL.Path, "/version") {
						_, _ = io.WriteString(w, `{"Version": "0.43.0"}`)
						return
					}
					body, _ := io.ReadAll(r.Body)
					time.Sleep(20 * time.Millisecond)
					if bytes.Contains(body, fmt.Appendf(nil, "<add %d>", tc.bad)) {
						body = nil
						http.Error(w, `{"Message": "refused", "Type": "error"}`, http.StatusInternalServerError)
					}
					stored <- body
				}))

				errs := make([]error, 10)
				var adds sync.WaitGroup
				for i := range errs {
					adds.Go(func() {
						small := []blocks.Block{blocks.NewBlock(fmt.Appendf(nil, "<add %d>", i))}
						errs[i] = c.newImport(t.Context(), ImportOptions{}).sendShared(t.Context(), small)
					})
					time.Sleep(time.Millisecond)
				}
				adds.Wait()

				if len(stored) != tc.requests {
					t.Errorf("Kubo has got %d imports, want %d", len(stored), tc.requests)
				}
				var all []byte
				for len(stored) > 0 {
					all = append(all, <-stored...)
				}
				for i, err := range errs {
					isStored := bytes.Contains(all, fmt.Appendf(nil, "<add %d>", i))
					if isGood := i != tc.bad; isStored != isGood || (err == nil) != isGood {
						t.Errorf("add %d: stored = %t, error = %v", i, isStored, err)
					}
				}
			})
		})
	}
}

func TestPinOfASmallAddBeginsAgainIfItHasMissedABlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pins atomic.Int32
		c, _ := served(t, Config{}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch strings.TrimPrefix(r.URL.Path, "/api/v0/") {
			case "version":
				_, _ = io.WriteString(w, `{"Version": "0.43.0"}`)
			case "dag/stat":
				_, _ = io.WriteString(w, `{"UniqueBlocks": 2, "TotalSize": 100}`)
			case "pin/add":
				for isFirst := pins.Add(1) == 1; isFirst && wait.Sleep(r.Context(), time.Second/2) == nil; {
					_, _ = fmt.Fprintln(w, `{"Progress": 1}`)
					w.(http.Flusher).Flush()
				}
				_, _ = io.WriteString(w, `{"Pins": ["it"]}`)
			default:
				http.Error(w, `{"Message": "path is not pinned", "Type": "error"}`, http.StatusInternalServerError)
			}
		}))

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := c.PinAdded(ctx, blocks.NewBlock([]byte("root")).Cid(), "name", pinset.Base{}); err != nil || pins.Load() != 2 {
			t.Errorf("PinAdded = %v after %d requests, want success with the second", err, pins.Load())
		}
	})
}
