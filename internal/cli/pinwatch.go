package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mattn/go-runewidth"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// watchPins is `pinfold pin ls --watch`. It ends with Ctrl-C, or when the peer refuses the watch.
func watchPins(c *cli.Context, running *restclient.Client) error {
	if c.Args().Present() {
		return pinset.Invalid("--watch does not work together with CIDs")
	}
	refused := []string{"quiet", "wide", "parts", "removed"}
	for _, f := range filterFlags() {
		refused = append(refused, f.Names()[0])
	}
	for _, name := range refused {
		if c.IsSet(name) {
			return pinset.Invalid("--%s does not work with --watch, which shows all items", name).WithHint("to select some, filter the output of --json")
		}
	}

	isBroken := false
	retrying := func(err error) {
		if !isBroken {
			fmt.Fprintln(c.App.ErrWriter, "waiting, because "+pinset.Message(err))
		}
		isBroken = true
	}

	lines := watchLines{}
	_, err := forEach(running.Watch(c.Context, retrying), func(e api.WatchEvent) error {
		isBroken = false
		if c.Bool("json") {
			return printJSON(c, e)
		}
		_, err := fmt.Fprint(c.App.Writer, lines.apply(e))
		return err
	})
	return err
}

// watchLines has the pins of each CID that a watch has shown, so that it can name those that go.
type watchLines map[string][]watchedPin

type watchedPin struct {
	owner, text string
	value       string // the encoded pin, in which more can change than the text shows
}

// apply returns the lines for an event.
func (shown watchLines) apply(e api.WatchEvent) string {
	switch {
	case e.Type == api.WatchSynced:
		return "The list is complete. Changes follow; Ctrl-C ends this.\n"
	case e.Type == api.WatchReset && len(shown) > 0:
		clear(shown)
		return "The list begins again.\n"
	case e.Type == api.WatchReset:
		return ""
	}

	var out strings.Builder
	gone := map[string]bool{}
	before := shown[e.CID]
	delete(shown, e.CID)
	for _, p := range before {
		gone[p.owner] = true
	}

	for _, p := range e.Pins {
		text := fmt.Sprintf("%s  %8s  %s\n", runewidth.FillRight(pinName(p), nameColumn), cmp.Or(size(p.Size), "-"), shownAddress(p))
		value, _ := p.Encode() // the peer has stored it, so it is valid
		now := watchedPin{p.Owner, text, string(value)}
		shown[e.CID] = append(shown[e.CID], now)

		switch {
		case !gone[p.Owner]:
			out.WriteString("pinned   " + text)
		case !slices.Contains(before, now):
			out.WriteString("changed  " + text)
		}
		delete(gone, p.Owner)
	}

	for _, p := range before {
		if gone[p.owner] {
			out.WriteString("removed  " + p.text)
		}
	}
	return out.String()
}
