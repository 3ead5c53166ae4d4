package cli

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cli/background"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
)

func TestSocketOfAKilledDaemonIsIgnored(t *testing.T) {
	path := filepath.Join(disktest.ShortDir(t), "s")
	if background.Listening(path) {
		t.Error("there is none")
	}

	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}

	l.SetUnlinkOnClose(false)
	if !background.Listening(path) {
		t.Error("somebody listens")
	}

	l.Close()
	if background.Listening(path) {
		t.Error("nobody listens any more")
	}
}

// TestControlCharactersAreReplaced checks that names from other members cannot control
// the terminal, and that data is printed unchanged.
func TestControlCharactersAreReplaced(t *testing.T) {
	const name = "a\x1b[31m\u202e"
	const want = `a�[31m\u202e a�[31m\u202e ` + name + `"a\u001b[31m\u202e"` + "\n"
	for _, args := range []string{"x", "--json x"} {
		var out bytes.Buffer
		a := app(Streams{Out: &out, Err: &out})
		a.Commands = section("", &cli.Command{Name: "x", Action: func(c *cli.Context) error {
			fmt.Fprint(c.App.Writer, name+" ")
			fmt.Fprint(c.App.ErrWriter, name+" ")
			fmt.Fprint(raw(c.App.Writer), name)
			return printJSON(c, name)
		}})
		if err := a.Run(append([]string{"pinfold"}, strings.Fields(args)...)); err != nil || out.String() != want {
			t.Errorf("%s: %q, %v; want %q", args, out.String(), err, want)
		}
	}
}

func TestOnlyYesOrEnterMeansYes(t *testing.T) {
	for typed, want := range map[string]bool{"\n": true, "Yes\n": true, "q\ny\n": true, "n\n": false, "cancel\nno\n": false, "q\n": false, "": false} {
		keys := iotest.OneByteReader(strings.NewReader(typed))
		c := cli.NewContext(&cli.App{Reader: keys, ErrWriter: io.Discard}, nil, nil)
		if got := askYesOrNo(c, "Delete it?"); got != want {
			t.Errorf("answer to %q = %v, want %v", typed, got, want)
		}
	}
}
