package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

func receiptCommand() *cli.Command {
	return &cli.Command{
		Name: "receipt", Usage: "print a signed proof of who holds a CID", ArgsUsage: "CID",
		Description: "The receipt contains the status reports of the members that hold the CID. Anyone\n" +
			"can check it offline. For a split item, the receipt is an audit report, as\n" +
			"`pinfold audit report` makes it.\n" +
			"For an item that is called verify, type: pinfold audit receipt -- verify\n\nExample: pinfold audit receipt CID > receipt.json\n" +
			"         pinfold audit verify receipt.json",
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			cids, err := findCIDs(c, running)
			if err != nil {
				return err
			}
			doc, err := running.Call(c.Context, audit.GetReceipt, api.ByCID{CID: cids[0]})
			if err != nil {
				return err
			}
			return printJSON(c, doc)
		}),
	}
}

func verifyReceiptCommand() *cli.Command {
	return &cli.Command{
		Name: "verify", Usage: "check a receipt or an audit report, also as a page", ArgsUsage: "FILE",
		Description: "Works offline; pinfold need not run. With -, reads standard input. The exit\n" +
			"code is 0 only if the file is valid.\n\n" +
			"The steward signs the list of members. If you are not a member, ask one for the\n" +
			"steward's ID, which `pinfold steward` shows. Members need --steward only for a\n" +
			"file that a former steward has signed.",
		Flags:  []cli.Flag{&cli.StringFlag{Name: "steward", Usage: "the peer `ID` of the steward", DefaultText: "your cluster's steward"}},
		Action: verifyReceipt,
	}
}

func verifyReceipt(c *cli.Context) error {
	doc, exact, err := readReceipt(c, c.Args().First())
	if err != nil {
		return err
	}

	found, err := checkReceipt(c, doc)
	if err != nil {
		return err
	}
	if !exact && !slices.Contains(found.Faults, doc.ChangedFault()) {
		found.Valid = false
		found.ValidIfSteward = nil
		found.Faults = append(found.Faults, doc.ChangedFault())
	}

	if err := show(c, found, printReceipt); err != nil || found.Valid {
		return err
	}
	if found.ValidIfSteward != nil {
		return pinset.Errorf(pinset.KindInternal, "cannot tell whether the %s is valid without the steward's ID", doc.Kind()).
			WithHint("ask a member that you trust for it, and run: pinfold audit verify --steward ID FILE")
	}
	return pinset.Errorf(pinset.KindInternal, "the %s is not valid: %s", doc.Kind(), found.Faults[0]).WithHint("do not rely on it as it is; a member can make a new one")
}

// checkReceipt asks the running peer, which has locked its state. Without one, it checks offline.
func checkReceipt(c *cli.Context, doc audit.SignedReceipt) (found audit.ReceiptCheck, err error) {
	var steward peer.ID
	if c.IsSet("steward") {
		if steward, err = peer.Decode(c.String("steward")); err != nil {
			return found, pinset.Invalid("--steward %q is not a peer ID", c.String("steward")).WithHint("a member sees the ID with: pinfold steward")
		}
	}

	if running, err := connect(c); err == nil {
		if found, err := running.Call(c.Context, audit.VerifyReceipt, audit.VerifyQuery{Steward: steward, Receipt: doc}); err == nil {
			return found, nil
		}
	}

	dir, err := directory(c)
	if err != nil {
		return found, err
	}
	return daemon.VerifyReceipt(c.Context, dir, doc, steward)
}

func readReceipt(c *cli.Context, name string) (doc audit.SignedReceipt, exact bool, err error) {
	in := c.App.Reader
	if name != "-" {
		f, err := openFile(name)
		if err != nil {
			return doc, false, err
		}
		defer f.Close()
		in = f
	}

	file, err := io.ReadAll(wait.Reader(c.Context, in))
	if err == nil {
		doc, exact, err = audit.Parse(file)
	}
	if err != nil {
		return doc, false, pinset.Invalid("receipt %s: %w", name, err).WithHint("create one with: pinfold audit receipt CID > receipt.json")
	}
	return doc, exact, nil
}

func printReceipt(c *cli.Context, r audit.ReceiptCheck) {
	out := c.App.Writer
	for _, f := range r.Faults {
		fmt.Fprintf(out, "NOT VALID: %s\n", wrap(f, 2))
	}

	if len(r.Faults) > 0 {
		return // an invalid receipt could be forged, so do not print its content
	}

	verdict := "valid"
	if r.ValidIfSteward != nil {
		verdict = fmt.Sprintf("valid if %s is the steward. Ask a member.", r.ValidIfSteward)
	}
	fmt.Fprintf(out, "%s\n\n", wrap(verdict, 0))

	cl := r.Claims
	if cl.Report != nil {
		printReport(c, cl)
	} else {
		printHolders(c, cl)
	}

	fmt.Fprintf(out, "\ncluster %s\n  %s\nissued by %s\n  %s\n", cl.Name, cl.Cluster, cl.IssuerName, cl.Issuer)
	for _, n := range r.Notes {
		fmt.Fprintln(out, wrap(n, 0))
	}
}

func printHolders(c *cli.Context, cl audit.ReceiptClaims) {
	out := c.App.Writer
	for _, p := range cl.Pins {
		fmt.Fprintf(out, "%s%s\n", cmp.Or(oneLine(p.Name), "unnamed item"), owned(p.Owner))
	}
	fmt.Fprintf(out, "  %s\n", cl.CID)
	fmt.Fprintf(out, "on %s, %d of %s held this data (copies needed: %d)\n\n", cl.At.Local().Format(time.DateTime), len(cl.Holders), count(cl.Members, "member"), cl.Needed)
	t := newTable(c, "MEMBER", "HELD SINCE", "STATUS REPORT")
	for _, h := range cl.Holders {
		t.Row(h.Name, h.Since.Local().Format(time.DateTime), h.LastReport.Local().Format(time.DateTime))
	}
	t.Flush()
}

func openFile(name string) (*os.File, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, pinset.Wrap(pinset.KindNotFound, err, "read the file")
	}
	if info, err := f.Stat(); err == nil && info.IsDir() {
		f.Close()
		return nil, pinset.Invalid("read the file: %s is a directory", name)
	}
	return f, nil
}

func auditCommand() *cli.Command {
	return &cli.Command{
		Name: "audit", Usage: "check the members' copies; print receipts and audit reports",
		Description: "Compares the status reports of all members. The exit code is 1 if a member lost\n" +
			"a copy that it had reported, contradicted itself, or failed a challenge. In a\n" +
			"challenge, a member has to send random blocks of an item.\n\n" +
			"Example: pinfold audit --since 7d --challenge 10",
		Flags: []cli.Flag{
			durationFlag("since", 30*24*time.Hour, "check the status reports of the last `TIME`, as in 7d"),
			&cli.IntFlag{Name: "challenge", Usage: "make `N` random challenges", DefaultText: "none"},
		},
		Subcommands: []*cli.Command{receiptCommand(), reportCommand(), verifyReceiptCommand()},
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			a, err := running.Call(c.Context, audit.Get, audit.Query{Since: c.Duration("since"), Challenges: c.Int("challenge")})
			if err != nil {
				return err
			}
			err = show(c, a, func(c *cli.Context, a audit.Audit) { printAudit(c.App.Writer, a, c.Bool("wide")) })
			if err == nil && a.Broken > 0 {
				err = pinset.Errorf(pinset.KindInternal, "found problems at %d of %s: reported items are missing, or a check failed", a.Broken, count(len(a.Members), "member"))
			}
			return err
		}),
	}
}

func printAudit(out io.Writer, a audit.Audit, wide bool) {
	now := time.Now()
	fmt.Fprintf(out, "%s, %s, since %s\n", count(a.Pins, "item"), count(len(a.Members), "member"), a.From.Local().Format(time.DateOnly))
	t := tableTo(out, "MEMBER", "LOST", "MISSING", "HELD", "ASSIGNED", "STATUS REPORT", "NOTE")
	t.Wide = wide
	number := func(n uint64) string { return strconv.FormatUint(n, 10) }
	for _, m := range a.Members {
		t.Row(m.Name, number(m.Lost), number(m.Missing), number(m.Held), number(m.Assigned), ago(m.LastReport), auditNote(m, now))
	}

	t.Flush()
	for _, l := range a.Lost {
		what := "a copy"
		if l.Parts > 0 {
			what = count(l.Parts, "part")
		}
		fmt.Fprintf(out, "LOST: %s\n  %s\n  %s reported %s on %s, and none on %s\n", l.Pin, l.CID, l.Name, what,
			l.Promised.Local().Format(time.DateTime), l.Lost.Local().Format(time.DateTime))
	}

	for _, m := range a.Members {
		for _, c := range m.Contradictions {
			fmt.Fprintf(out, "CONTRADICTION: %s signed status reports that do not agree (%s), so do not rely on its copies\n  %s\n", m.Name, c.At.Local().Format(time.DateTime), wrap(c.Detail, 2))
		}
	}

	passed := 0
	for _, ch := range a.Tests {
		switch {
		case ch.Met:
			passed++
		case ch.Inconclusive:
			fmt.Fprintf(out, "could not check whether %s has this data\n  %s\n  %s\n", ch.Name, ch.Subject(), wrap(ch.Error, 2))
		default:
			fmt.Fprintf(out, "FAILED: %s did not prove that it still has this data\n  %s\n  %s\n", ch.Name, ch.Subject(), wrap(ch.Error, 2))
		}
	}

	if len(a.Tests) > 0 {
		fmt.Fprintf(out, "%d of %s passed\n", passed, count(len(a.Tests), "challenge"))
	}
	if a.Broken == 0 {
		fmt.Fprintln(out, "every member still has the items that it reported")
	}
}

func auditNote(m audit.AuditedPeer, now time.Time) string {
	var notes []string
	if !m.Online {
		notes = append(notes, "offline")
	}
	if m.Reports == 0 {
		notes = append(notes, "has never reported")
	}
	if !m.IncompleteSince.IsZero() {
		notes = append(notes, "reports incomplete "+since(m.IncompleteSince, now))
	}
	if m.Refused > 0 {
		notes = append(notes, count(m.Refused, "item")+" refused")
	}
	if m.Unreported > 0 {
		notes = append(notes, count(m.Unreported, "item")+" not reported yet")
	}
	if m.Repaired > 0 {
		notes = append(notes, count(m.Repaired, "item")+" lost and fetched again")
	}
	if m.Failed > 0 {
		notes = append(notes, count(m.Failed, "failed challenge"))
	}
	return strings.Join(notes, ", ")
}
