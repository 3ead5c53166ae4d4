package link

import (
	"context"
	"math"
	"slices"
	"testing"

	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

// The texts could change the state of a terminal, and `pinfold` indents each name by its depth.
func TestTreesOfOthersAreSafeToPrint(t *testing.T) {
	hostile := []pinset.TreeCluster{{Depth: -5, Cluster: "a\x1b", Name: "b\x1b", Error: "c\x1b"}, {Depth: math.MaxInt}}
	want := []pinset.TreeCluster{{Cluster: "a ", Name: "b ", Error: "c "}, {Depth: 1}}
	frame, err := cbor.Marshal(hostile)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := belowRequest.Frame(frame); err != nil || !slices.Equal(got, want) {
		t.Errorf("from a member: %#v, %v", got, err)
	}

	lk := Linker{cfg: Config{Below: func(context.Context, []string) []pinset.TreeCluster { return hostile }}}
	if got := lk.belowSelf(t.Context(), nil); !slices.Equal(got, want) {
		t.Errorf("from another cluster: %#v", got)
	}
}
