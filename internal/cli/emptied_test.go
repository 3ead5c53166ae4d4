package cli

import (
	"strings"
	"testing"

	"github.com/pinfold/pinfold/pinset"
)

func TestOnlyErasedDataIsCalledDeleted(t *testing.T) {
	for erasure, want := range map[pinset.Erasure]string{
		pinset.Erased:        "has deleted its data (2 MB)",
		pinset.LeftToKubo:    "(up to 2 MB)\n  The data stays on Kubo's disk until `ipfs repo gc`",
		pinset.LeftToCluster: "stays in the trash of the cluster",
		"":                   "until `pinfold gc`",
	} {
		got := emptiedText("alice", pinset.Amount{Copies: 1, Bytes: 2_000_000}, erasure)
		if !strings.Contains(got, want) || strings.Contains(got, "deleted") != (erasure == pinset.Erased) {
			t.Errorf("for %q, the text is %q, want %q", erasure, got, want)
		}
	}
}
