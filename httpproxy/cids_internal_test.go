package httpproxy

import (
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"
)

func TestOnlySHA256ConvertsToCIDv0(t *testing.T) {
	for _, tc := range []struct {
		hash   uint64
		length int
		ok     bool
	}{{multihash.SHA2_256, 32, true}, {multihash.SHA2_256, 20, false}, {multihash.BLAKE3, 32, false}} {
		k, err := cid.Prefix{Version: 1, Codec: cid.DagProtobuf, MhType: tc.hash, MhLength: tc.length}.Sum(nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := (cidForm{format: "%s", version: "0", base: -1}).apply(k.String()); (err == nil) != tc.ok {
			t.Errorf("%s as version 0 = %q, %v; want success: %v", k, got, err, tc.ok)
		}
	}
}
