package cli

import (
	"strings"
	"testing"
)

func TestHabitsLeadToWhatWorks(t *testing.T) {
	const reachesPeer = "is not running"
	for typed, want := range map[string]string{
		"peers ls":           reachesPeer,
		"queue ls":           reachesPeer,
		"list ls":            reachesPeer,
		"policy ls":          reachesPeer,
		"peers rm bob":       "peers evict bob",
		"recover":            "queue recover",
		"ipfs gc":            " gc",
		"health graph":       "network",
		"pin add --rmin 2 x": "--replication-min",
		"pin add -r 2 x":     "--replication?",
		"up --secret x":      "PINFOLD_SECRET",

		"join " + strings.Repeat("0123456789abcdef", 4): "PINFOLD_SECRET",
	} {
		var out strings.Builder
		Run(t.Context(), append([]string{"pinfold", "--dir", t.TempDir()}, strings.Fields(typed)...), Streams{Out: &out, Err: &out})
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s prints %q, want %q", typed, out.String(), want)
		}
	}
}
