package cluster

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/internal/cluster/fetch/nodes"
	"github.com/pinfold/pinfold/internal/text/cbor"
)

func TestWhatAMemberSaysAboutItselfIsSafeToPrint(t *testing.T) {
	with := func(text string, addrs int) about {
		return about{Version: text, Traffic: text, Node: nodes.Info{Agent: text, Error: text, Addrs: slices.Repeat([]string{text}, addrs)}}
	}
	frame, err := cbor.Marshal(with("\x1b[2J", 1000))
	if err != nil {
		t.Fatal(err)
	}
	got, err := aboutRequest.Frame(frame)
	if diff := cmp.Diff(with(" [2J", 64), got); diff != "" || err != nil {
		t.Errorf("error %v; frame (-want +got):\n%s", err, diff)
	}
}
