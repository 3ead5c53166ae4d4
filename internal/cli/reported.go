package cli

import (
	"fmt"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/features/volunteer"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// volunteerSums returns what the archive's volunteers report, or "" if it has none.
func volunteerSums(c *cli.Context, running *restclient.Client) string {
	lists, _ := running.Get(c.Context, publish.List) // fails if the user's token is limited to its own pins
	if p := publish.Reported(lists); p != nil {
		return volunteer.DescribeSums(p.Volunteers)
	}
	return ""
}

// reportedStatus is the JSON of `pinfold status NAME`.
type reportedStatus struct {
	api.Status
	Volunteers []volunteer.ReportedCopy `json:"volunteers,omitempty"`
}

// reportedCopies returns the volunteers of an item, if they check in at this peer.
func reportedCopies(c *cli.Context, running *restclient.Client, s pinset.Summary) []volunteer.ReportedCopy {
	data := s.CID
	if s.Path != nil {
		data, _ = cid.Decode(s.Path.Target) // undefined until the path is resolved
	}
	if !data.Defined() {
		return nil
	}

	copies, _ := running.Call(c.Context, volunteer.ListCopies, api.ByCID{CID: data}) // fails as in volunteerSums
	return copies
}

func printReportedCopies(c *cli.Context, copies []volunteer.ReportedCopy) {
	if len(copies) == 0 {
		return
	}

	out := c.App.Writer
	fmt.Fprintf(out, "  reported by %s, and not counted as copies:\n", count(len(copies), "volunteer"))
	listed := copies
	if !c.Bool("all") {
		listed = copies[:min(len(copies), shortListed)]
	}

	t := tableTo(out)
	for _, v := range listed {
		t.Row("    "+oneLine(v.Name()), v.Amount(), "checked in "+clock(v.At, time.Now()))
	}
	t.Flush()
	if more := len(copies) - len(listed); more > 0 {
		fmt.Fprintf(out, "    and %d more; to list them, add --all\n", more)
	}
}

// describePublicPage returns the lines of `state publish` about volunteers.
func describePublicPage(p publish.Published) string {
	text := "\nThe page that asks for volunteers is\n  " + p.Share + "/page"
	if p.Volunteers.Count > 0 {
		text += "\n" + wrap(volunteer.DescribeSums(p.Volunteers), 0)
	}
	if p.Volunteers.Unreachable {
		text += "\n" + wrap("This computer has no public address yet, so volunteers cannot check in, and choose at random. If that lasts, open its port in your router.", 0)
	}
	return text
}
