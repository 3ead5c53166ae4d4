package split

import (
	"context"
	"io"
	"sync"

	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// meter returns the function that counts what the IPFS node fetches while a pin is split, or nil. An
// erasure code needs every block, and Kubo keeps those that it fetches from the public network. So they
// count for the disk quota like an upload that is not pinned. The caller must call done.
func (s *Splitter) meter(ctx context.Context, p pinset.Pin) (count func(bytes int) error, done func()) {
	if p.Raid == 0 || s.cfg.Upload == nil {
		return nil, func() {}
	}
	var mu sync.Mutex
	var upload ipfsclient.Upload
	count = func(bytes int) error {
		mu.Lock()
		defer mu.Unlock()
		if upload == nil {
			upload = s.cfg.Upload(ctx, endless{})
		}
		_, err := io.CopyN(io.Discard, upload, int64(bytes))
		return pinset.Wrap(pinset.KindOf(err), err, "Kubo has to fetch all data for the erasure code")
	}

	return count, func() {
		mu.Lock()
		defer mu.Unlock()
		if upload != nil {
			upload.Done(false)
		}
	}
}

// endless stands for data of which only the amount matters.
type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }
