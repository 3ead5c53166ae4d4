package trustless

import (
	"errors"
	"net/http"
	"net/url"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
)

// failing is a gateway that answers each request with the same status.
type failing struct {
	status     int // 0 for a failed connection
	retryAfter string
	delay      time.Duration

	mu    sync.Mutex
	order string // has a b for each brief request, and a p for each patient one
}

func (g *failing) RoundTrip(r *http.Request) (*http.Response, error) {
	g.mu.Lock()
	g.order += map[string]string{"only-if-cached": "b", "": "p"}[r.Header.Get("Cache-Control")]
	g.mu.Unlock()

	time.Sleep(g.delay)
	if g.status == 0 {
		return nil, errors.New("connection refused")
	}
	return &http.Response{StatusCode: g.status, Header: http.Header{"Retry-After": {g.retryAfter}}, Body: http.NoBody}, nil
}

func askInVain(t *testing.T, c *Client, how Manner) {
	if c.Fetch(t.Context(), &url.URL{Scheme: "https", Host: "gateway.example"}, cid.MustParse("bafkqaaa"), how, nil) == nil {
		t.Error("the request has not failed")
	}
}

func TestPatientRequestsYieldAndLeaveASlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &failing{status: http.StatusGatewayTimeout, delay: time.Second}
		c := New(g)
		began := time.Now()
		var asking sync.WaitGroup
		for _, how := range []Manner{Patient, Patient, Patient, Patient, Brief, Brief, Brief, Brief, Brief} {
			asking.Go(func() { askInVain(t, c, how) })
			time.Sleep(time.Millisecond)
		}

		asking.Wait()
		if took := time.Since(began); g.order != "pppbbbbbp" || took != 3*time.Second {
			t.Errorf("the requests came as %s, and took %s", g.order, took)
		}
	})
}

func TestOnlyFaultsPauseAHost(t *testing.T) {
	for name, c := range map[string]struct {
		gateway  *failing
		requests int // for 20 blocks
		takes    time.Duration
	}{
		"lacks the blocks":    {&failing{status: 504, retryAfter: "60"}, 20, 0},
		"has errors":          {&failing{status: 500}, 20, 0},
		"denies access":       {&failing{status: 403}, 4, 7 * time.Second},
		"is down":             {&failing{}, 4, 7 * time.Second},
		"wants short pauses":  {&failing{status: 429, retryAfter: "10"}, 20, 190 * time.Second},
		"wants a long pause":  {&failing{status: 429, retryAfter: "600"}, 1, 0},
		"names a distant day": {&failing{status: 503, retryAfter: "Sun, 02 Jan 2000 00:00:00 GMT"}, 1, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			client := New(c.gateway)
			began := time.Now()
			for range 20 {
				askInVain(t, client, Brief)
			}
			if took := time.Since(began); len(c.gateway.order) != c.requests || took != c.takes {
				t.Errorf("a gateway that %s has got %d requests in %s", name, len(c.gateway.order), took)
			}

			time.Sleep(maxBusyPause)
			askInVain(t, client, Brief)
			if len(c.gateway.order) == c.requests {
				t.Errorf("a gateway that %s is not asked again", name)
			}
		})
	}
}
