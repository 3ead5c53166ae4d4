package gossip

import (
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestBandwidthHasTotalsAndRates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c trafficCounter
		for range 1000 {
			time.Sleep(100 * time.Millisecond)
			c.LogRecvMessageStream(100, "/a", "")
		}

		c.LogSentMessageStream(7, "/b", "")
		if got := c.byProtocol(); got["/a"].TotalIn != 100_000 || math.Abs(got["/a"].RateIn-1000) > 10 || got["/b"].TotalOut != 7 {
			t.Errorf("after 1000 bytes per second: %+v", got)
		}

		time.Sleep(2 * time.Minute)
		if got := c.byProtocol()["/a"]; got.TotalIn != 100_000 || got.RateIn > 1 {
			t.Errorf("after a pause: %+v", got)
		}
	})
}
