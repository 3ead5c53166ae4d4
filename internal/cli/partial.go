package cli

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/remnants"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// describeRemnant returns a text such as "partly found, 298 of 300 files, 3 copies".
func describeRemnant(r *pinset.Remnant) string {
	return fmt.Sprintf("partly found, %s, %s", r.Amount(), pinset.FormatCopies(r.Copies, r.Short, r.Online))
}

// missingFiles lists the files that the remnant of a pin lacks.
func missingFiles(c *cli.Context, running *restclient.Client, s pinset.Summary) error {
	_, err := forEach(running.Stream(c.Context, remnants.ListMissing, api.ByCID{CID: s.CID}), func(f remnants.MissingFile) error {
		state := "missing"
		if f.HasSome {
			state = "partial"
		}
		return printResult(c, f, fmt.Sprintf("%-8s  %s", state, strings.TrimSuffix(summaryName(s)+"/"+oneLine(f.Path), "/")))
	})
	return err
}
