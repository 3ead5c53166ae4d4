package cli

import (
	"cmp"
	"fmt"
	"io"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func reportCommand() *cli.Command {
	return &cli.Command{
		Name: "report", Usage: "print an audit report on an item or the whole cluster", ArgsUsage: "[CID]",
		Description: "It is signed, and says who holds what, when each holder last read it, what was\n" +
			"damaged and repaired, and how many members may be lost. It counts only the\n" +
			"members that answer now. Anyone can check it offline.\n\n" +
			"Example: pinfold audit report --html > report.html\n" +
			"         pinfold audit verify report.html",
		Flags:  []cli.Flag{&cli.BoolFlag{Name: "html", Usage: "print a web page for people, instead of JSON"}, versionFlag()},
		Action: withPeer(makeReport),
	}
}

func makeReport(c *cli.Context, running *restclient.Client) error {
	cids, err := findCIDs(c, running)
	if err != nil {
		return err
	}

	var q audit.ReportQuery
	if len(cids) > 0 {
		q.CID = cids[0].String()
	} else if c.IsSet("version") {
		return pinset.Invalid("--version needs the name of an item").WithHint("usage: pinfold audit report NAME --version N")
	}
	if !c.Bool("html") {
		doc, err := running.Call(c.Context, audit.GetReport, q)
		if err != nil {
			return err
		}
		return printJSON(c, doc)
	}

	page, err := running.Call(c.Context, audit.GetReportPage, q)
	if err != nil {
		return err
	}
	if c.Bool("json") {
		return printJSON(c, page)
	}

	_, err = io.WriteString(exactOutput(c), page.HTML)
	return err
}

// exactOutput returns the standard output. It replaces control characters only on a terminal.
func exactOutput(c *cli.Context) io.Writer {
	if out := raw(c.App.Writer); !onTerminal(out) {
		return out
	}
	return c.App.Writer
}

func printReport(c *cli.Context, cl audit.ReceiptClaims) {
	out := c.App.Writer
	r := cl.Report
	fmt.Fprintf(out, "audit report of %s\n%s\n\n", audit.FormatTime(cl.At), r.Verdict())
	t := newTable(c, "MEMBER", "HOLDS", "LAST READ ALL", "SIGNED")
	for _, m := range r.Members {
		t.Row(m.Name, pinset.FormatSize(r.Holds(m)), m.Reading(), audit.FormatTime(m.Signed))
	}

	t.Flush()
	if note := r.VersionsNote(); note != "" {
		fmt.Fprintln(out, wrap(note, 0))
	}
	for _, m := range r.Members {
		if remark := m.Remark(); remark != "" {
			fmt.Fprintf(out, "%s: %s\n", m.Name, remark)
		}
	}

	for _, it := range r.Items {
		fmt.Fprintf(out, "\n%s%s: %s\n  %s\n  %s\n", cmp.Or(oneLine(it.Name), "unnamed item"), owned(it.Owner), it.Verdict(), it.CID, it.Form())
		if !it.Added.IsZero() { // tells the versions of an item apart
			fmt.Fprintf(out, "  added %s\n", audit.FormatTime(it.Added))
		}
		if it.Older {
			fmt.Fprintln(out, "  an older version")
		}
		for _, h := range it.Holders {
			fmt.Fprintf(out, "  %s holds %s, %s\n", h.Name, pinset.FormatSize(h.Bytes), cmp.Or(h.Remark(), "last read all: "+h.Reading()))
		}
	}

	fmt.Fprintln(out)
	for _, d := range r.Damage {
		outcome := d.Outcome()
		if !d.Repaired.IsZero() {
			outcome = "repaired: " + outcome
		}
		fmt.Fprintf(out, "damaged at %s: %s\n  found: %s, %s\n", d.Name, oneLine(d.Subject()), audit.FormatTime(d.Found), outcome)
	}

	if len(r.Damage) == 0 {
		fmt.Fprintln(out, "the members that answered have found no damage in these items")
	}
	fmt.Fprintf(out, "\nfingerprint\n  %s", r.Fingerprint)
}
