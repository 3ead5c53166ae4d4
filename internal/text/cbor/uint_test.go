package cbor

import "testing"

func TestUint(t *testing.T) {
	for _, b := range [][]byte{nil, {0x18}, {0x18, 0x17}, {0x00, 0x00}, {0x20}, {0x41, 0x00}, {0x1f}, {0xf6}} {
		if n, ok := Uint(b); ok {
			t.Errorf("%x is read as %d", b, n)
		}
	}
}
