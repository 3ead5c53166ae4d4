package cache

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestBytesKeepsItsLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewBytes[int](16)
		for i := range 100 {
			c.Add(i/2, make([]byte, 4), time.Second)
		}
		_, hasFirst := c.Get(0)
		_, hasLast := c.Get(49)
		if c.size != 16 || hasFirst || !hasLast {
			t.Errorf("%d bytes, first entry %t, last entry %t", c.size, hasFirst, hasLast)
		}

		time.Sleep(2 * time.Second)
		if _, ok := c.Get(49); ok || !c.DropExpired() {
			t.Error("an entry has outlived its time")
		}
	})
}
