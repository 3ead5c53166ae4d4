package exportdag

import (
	"testing"

	blocks "github.com/ipfs/go-block-format"
	"github.com/libp2p/go-libp2p/core/peer"
)

// Volunteers that know only format 1 must be able to read later lists. If this fails, change the code.
func TestPublishedListKeepsItsFormat(t *testing.T) {
	steward, err := peer.Decode("12D3KooWAw5Bais7f4MRZ8rQiPmzLD2DveHU1ZgtPf4kRk8T9NmZ")
	if err != nil {
		t.Fatal(err)
	}
	about := About{
		Steward: steward, Admins: []peer.ID{steward}, Contact: []string{"/ip4/192.0.2.1/tcp/9096"},
		Units: []Unit{{PlacementKey: 1, Size: 300}, {PlacementKey: 1 << 63, Size: 1 << 40}}, Page: []byte("<p>Help"),
	}
	lines := func(yield func([]byte, error) bool) {
		for _, line := range []string{`{"pinfold_export":1}`, `{"cid":"bafkqaaa"}`, `{"pinfold_export_pins":1}`} {
			if !yield([]byte(line), nil) {
				return
			}
		}
	}

	root, err := Write(lines, about, "", func(blocks.Block) error { return nil })
	if want := "bafyreiaeoga7fj6qks7g5piategc4uxgptcjm6vo2v6dl37ypehrbgesvm"; err != nil || root.String() != want {
		t.Errorf("got %s, %v; want %s", root, err, want)
	}
}
