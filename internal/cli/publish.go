package cli

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/restclient"
)

// shownToStrangers returns lines that say what a published list contains.
func shownToStrangers() string {
	return "Everybody can then fetch the files, and read:\n- " + strings.Join(publish.Shown(), "\n- ") + "\n"
}

func statePublish(c *cli.Context, running *restclient.Client) error {
	if c.Bool("stop") {
		if _, err := running.Get(c.Context, publish.Stop); err != nil {
			return err
		}
		return printDone(c, "stopped publishing; those who have read the list can keep it")
	}
	if asker(c) != nil && !c.Bool("yes") {
		fmt.Fprint(c.App.ErrWriter, shownToStrangers())
	}
	if err := confirmOpening(c, running, "This publishes the list of all items.", true); err != nil {
		return err
	}

	p, err := running.Get(c.Context, publish.Start)
	if err != nil {
		return err
	}

	text := fmt.Sprintf("published %s as\n  %s\nThis version is\n  %s", count(p.Pins, "item"), p.Share, p.CID)
	text += describePublicPage(p)
	if p.Warning != "" {
		text += "\n" + wrap("Warning: "+p.Warning, 0)
	}
	if p.Error != "" {
		text += "\n" + wrap("The name does not work yet, and pinfold tries again: "+p.Error, 0)
	}
	return printResult(c, p, text)
}
