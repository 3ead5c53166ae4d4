package ipfsclient

import (
	"bytes"
	"context"
	"errors"
	"runtime"
	"sync"
	"time"
)

// storageTime is how long the client relies on what Kubo has said about its storage. A change needs a restart of Kubo.
const storageTime = 10 * time.Second

// storageFacts is what Kubo's configuration says about its blocks. If Kubo does not tell, it is zero.
type storageFacts struct{ syncs, hasFilestore bool }

type storageCache struct {
	mu    sync.Mutex
	value storageFacts
	until time.Time
}

func (s *storageCache) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.until = time.Time{}
}

func (c *Client) storage(ctx context.Context) (storageFacts, error) {
	c.stores.mu.Lock()
	defer c.stores.mu.Unlock()
	if time.Now().Before(c.stores.until) {
		return c.stores.value, nil
	}

	var config struct {
		Datastore    datastoreConfig
		Experimental struct{ FilestoreEnabled, UrlstoreEnabled bool }
	}
	err := c.call(ctx, request{command: "config/show", idle: c.cfg.IdleTimeout}, &config)
	if err != nil && !errors.Is(err, ErrUnauthorized) && !isKuboError(err) {
		return storageFacts{}, err
	}

	c.stores.value = storageFacts{
		syncs:        err == nil && !bytes.Contains(config.Datastore.Spec, []byte(`"sync":false`)),
		hasFilestore: config.Experimental.FilestoreEnabled || config.Experimental.UrlstoreEnabled,
	}
	c.stores.until = time.Now().Add(storageTime)
	return c.stores.value, nil
}

// IsKnownToSync reports whether the data of a pin survives a power cut once Pin has returned: Kubo syncs its blocks, or
// Sync reaches them. A loopback address does not show that, because it can be a tunnel.
func (c *Client) IsKnownToSync(ctx context.Context) bool {
	if c.isCluster() || runtime.GOOS == "linux" && c.BlockFolder() != "" {
		return true
	}
	s, _ := c.storage(ctx) // after an error, nothing is known
	return s.syncs
}

// Beat calls beat at intervals, for as long as Kubo answers on one connection.
func (c *Client) Beat(ctx context.Context, interval time.Duration, beat func()) error {
	r, err := c.do(ctx, request{command: "stats/bw", args: args("poll", "true", "interval", interval.String()), idle: 10 * interval}) // in Go's format
	if err != nil {
		return err
	}
	defer r.close()

	for {
		if err := r.next(&struct{}{}); err != nil {
			return err
		}
		beat()
	}
}
