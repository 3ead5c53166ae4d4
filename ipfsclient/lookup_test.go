package ipfsclient

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

// pinned is a Kubo that answers pin/ls and counts the requests.
type pinned struct {
	mu       sync.Mutex
	pins     map[string]string // CID to mode
	order    []string
	requests map[string]int
	delay    time.Duration // before a list of all pins ends
}

func (p *pinned) pin(mode string, ks ...cid.Cid) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, k := range ks {
		p.pins[k.String()] = mode
		p.order = append(p.order, k.String())
	}
}

func (p *pinned) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	mode := r.FormValue("type")
	about := r.Form["arg"]
	p.requests[mode]++
	var lines []string
	line := func(k string) { lines = append(lines, fmt.Sprintf(`{"Cid":%q,"Type":%q}`+"\n", k, mode)) }
	end := ends
	for _, k := range p.order {
		if len(about) == 0 && p.pins[k] == mode {
			line(k)
		}
	}

	for _, k := range about {
		if p.pins[k] != mode {
			end = trailer(fmt.Sprintf("path '%s' is not pinned", k))
			break
		}
		line(k)
	}

	p.mu.Unlock()
	time.Sleep(time.Millisecond) // in a synctest bubble, all concurrent lookups begin before the first request ends
	if len(about) == 0 {
		time.Sleep(p.delay)
	}
	streams(end, lines...)(w, r)
}

func kuboWith(t *testing.T) (*Client, *pinned) {
	p := &pinned{pins: map[string]string{}, requests: map[string]int{}}
	c, _ := served(t, Config{}, kubo(p.ServeHTTP))
	return c, p
}

func rawCIDs(t *testing.T, n int) []cid.Cid {
	t.Helper()
	var out []cid.Cid
	for i := range n {
		h, err := multihash.Sum(fmt.Appendf(nil, "%s %d", t.Name(), i), multihash.SHA2_256, -1)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, cid.NewCidV1(cid.Raw, h))
	}
	return out
}

// modesOf looks up all pins concurrently and returns their modes, "" for no pin.
func modesOf(t *testing.T, c *Client, ks []cid.Cid) []string {
	t.Helper()
	out := make([]string, len(ks))
	var wg sync.WaitGroup
	for i, k := range ks {
		wg.Go(func() {
			pin, err := c.PinOf(t.Context(), k)
			switch {
			case err == nil && pin.CID.Equals(k):
				out[i] = pin.Mode.String()
			case pinset.KindOf(err) != pinset.KindNotFound:
				t.Errorf("pin of %s: %v, %v", k, pin, err)
			}
		})
	}

	wg.Wait()
	return out
}

func TestConcurrentLookupsShareRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := kuboWith(t)
		ks := rawCIDs(t, 40)
		p.pin("recursive", ks[:30]...)
		p.pin("direct", ks[30])
		want := append(slices.Repeat([]string{"recursive"}, 30), append([]string{"direct"}, make([]string, 9)...)...)
		if diff := cmp.Diff(want, modesOf(t, c, ks)); diff != "" {
			t.Errorf("modes (-want +got):\n%s", diff)
		}
		if p.requests["direct"] > 6 { // separate lookups would take 10 requests
			t.Errorf("calls: %v", p.requests)
		}
	})
}

// A lookup sees every pin that was there when it started.
func TestLookupIsNotOutdated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := kuboWith(t)
		p.delay = time.Second
		ks := rawCIDs(t, 2)
		var wg sync.WaitGroup
		wg.Go(func() { modesOf(t, c, ks[:1]) })
		time.Sleep(p.delay / 2) // the first request is running
		p.pin("direct", ks[1])
		if got := modesOf(t, c, ks[1:]); got[0] != "direct" {
			t.Errorf("a pin made before the lookup: %q", got[0])
		}
		wg.Wait()
	})
}

func TestLookupWithManyDirectPins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := kuboWith(t)
		ks := rawCIDs(t, maxDirect+2)
		p.pin("direct", ks[:maxDirect+1]...)
		for range 3 {
			if got := modesOf(t, c, ks[maxDirect:]); got[0] != "direct" || got[1] != "" {
				t.Errorf("pins: %q", got)
			}
		}
		if p.requests["direct"] > 3*4 {
			t.Errorf("%d requests, want at most two lists and two lookups in each of three rounds", p.requests["direct"])
		}
	})
}

func TestLookupStopsRequestWhenCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var gone sync.WaitGroup
		gone.Add(1)
		c, _ := served(t, Config{IdleTimeout: time.Hour}, kubo(func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("arg") != "" {
				message(http.StatusInternalServerError, "path 'x' is not pinned")(w, r)
				return
			}
			_, _ = io.Copy(io.Discard, r.Body)
			hangs(w, r)
			gone.Done()
		}))

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.PinOf(ctx, testCID); err == nil || ctx.Err() == nil {
			t.Errorf("lookup on a node that hangs: %v", err)
		}
		gone.Wait()
	})
}
