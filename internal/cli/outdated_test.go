package cli

import (
	"bytes"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/pinset"
)

func TestPeersSaysWhoShouldUpdate(t *testing.T) {
	var out bytes.Buffer
	printOutdated(cli.NewContext(&cli.App{Writer: &out}, nil, nil), []pinset.Peer{{Name: "alice", Version: "1.1.0"}, {Name: "bob", Version: "1.0.0", UpdateTo: "1.1.0"}})
	if want := "should update to pinfold 1.1.0: bob (has 1.0.0)\n"; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}
