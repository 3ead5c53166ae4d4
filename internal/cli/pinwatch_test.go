package cli

import (
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

func TestWatchNamesWhatComesChangesAndGoes(t *testing.T) {
	k := cid.MustParse("bafkqaalb")
	change := func(pins ...pinset.Pin) api.WatchEvent {
		return api.WatchEvent{Type: api.WatchChange, CID: k.String(), Pins: pins}
	}
	mine := pinset.Pin{CID: k, Name: "note"}
	renamed := pinset.Pin{CID: k, Name: "letter", Size: 8}
	hers := pinset.Pin{CID: k, Name: "draft", Owner: "ann"}

	lines := watchLines{}
	for _, step := range []struct {
		event api.WatchEvent
		want  string
	}{
		{api.WatchEvent{Type: api.WatchReset}, ""},
		{change(mine), "pinned note - bafkqaalb"},
		{api.WatchEvent{Type: api.WatchSynced}, "The list is complete. Changes follow; Ctrl-C ends this."},
		{change(renamed), "changed letter 8 B bafkqaalb"},
		{change(renamed, hers), "pinned draft (ann) - bafkqaalb"},
		{change(hers), "removed letter 8 B bafkqaalb"},
		{api.WatchEvent{Type: api.WatchReset}, "The list begins again."},
		{change(hers), "pinned draft (ann) - bafkqaalb"},
		{change(), "removed draft (ann) - bafkqaalb"},
	} {
		if got := strings.Join(strings.Fields(lines.apply(step.event)), " "); got != step.want {
			t.Errorf("%+v: got %q, want %q", step.event, got, step.want)
		}
	}
}
