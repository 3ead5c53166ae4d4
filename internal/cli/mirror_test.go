package cli

import (
	"bytes"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/pinset"
)

// The pins of a followed node have no size at first.
func TestMirrorSizeSaysWhatItLeavesOut(t *testing.T) {
	var out bytes.Buffer
	printMirrors(cli.NewContext(app(Streams{Out: &out, Err: &out}), nil, nil), []pinset.Mirror{{Self: true, Of: "alice", Pins: 4, Bytes: 57, Unsized: 3}})
	if !strings.Contains(out.String(), "57 B (3 of unknown size)") {
		t.Errorf("the list is:\n%s", out.String())
	}
}
