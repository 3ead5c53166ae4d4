package cli

import (
	"bytes"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/pinset"
)

func TestTreeFitsTheTerminal(t *testing.T) {
	var out bytes.Buffer
	long := strings.Repeat("north ", 8)
	c := cli.NewContext(&cli.App{Writer: &out}, nil, nil)
	printTree(c, []pinset.TreeCluster{
		{Name: long, Usable: 999e9, Online: 10, Members: 12, Short: 10000},
		{Name: long, Usable: 999e9, Online: 10, Members: 12, Short: 10000, Depth: 1, RoundTrip: 1234 * time.Millisecond},
		{Name: "south", Depth: 2, Error: "cluster south: none of its members can be reached: no member of the other cluster answers"},
	})

	for line := range strings.Lines(out.String()) {
		if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > width {
			t.Errorf("a line has %d columns: %q", n, line)
		}
	}

	for _, want := range []string{"999 GB", "10 of 12", "10000 items", "1234 ms", "    south", "unavailable\n", "none of its members"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the tree lacks %q:\n%s", want, &out)
		}
	}
}
