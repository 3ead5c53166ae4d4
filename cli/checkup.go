package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/daemon"
	"github.com/pinfold/pinfold/daemon/datadir"
	"github.com/pinfold/pinfold/features/follow"
	"github.com/pinfold/pinfold/features/overview"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// checkup answers whether everything is all right. `status` prints it in short, and `health`
// in full, so that the two cannot disagree.
type checkup struct {
	overview overview.Overview // what the web page shows
	findings []health.Finding
	ok       bool // whether no finding is an error
}

// Codes of the findings that a checkup adds to those of the peer.
const (
	codeOtherCluster = "other-cluster" // the peer has it too, for a cluster that cannot start
	codeOneCopy      = "one-copy"
	codeNotCounted   = "not-counted"
)

// otherClusterTimeout limits the wait for the peer of another cluster.
const otherClusterTimeout = 10 * time.Second

// checkComputer checks the selected cluster, and adds a warning for each other cluster of this
// computer that has a problem. With --api, the other clusters are out of reach.
func checkComputer(c *cli.Context, running *client.Client) (checkup, error) {
	result, err := checkCluster(c.Context, running)
	if err != nil || c.String("api") != "" {
		return result, err
	}

	dir, err := directory(c)
	if err != nil {
		return result, err
	}

	knowsOfFailure := slices.ContainsFunc(result.findings, func(f health.Finding) bool { return f.Code == codeOtherCluster })
	var others []health.Finding
	for _, k := range dir.Clusters() {
		other := datadir.Dir(k.Directory)
		if other == dir || knowsOfFailure && !listening(other.Socket()) {
			continue
		}
		others = append(others, checkOtherCluster(c.Context, k)...)
	}

	notes := slices.IndexFunc(result.findings, func(f health.Finding) bool { return !isProblem(f) })
	if notes < 0 {
		notes = len(result.findings)
	}

	result.findings = slices.Insert(result.findings, notes, others...)
	return result, nil
}

// checkCluster asks one peer. Its findings include a note for each answer of the web page that
// is not "safe" although nothing is wrong.
func checkCluster(ctx context.Context, running *client.Client) (result checkup, err error) {
	// This comes first, because it makes the peer fetch the latest reports.
	if result.overview, err = client.Get(ctx, running, overview.Get); err != nil {
		result.overview = overview.Overview{State: overview.SafetyUnknown} // the findings may say why
	}

	uncounted := err
	if result.ok, result.findings, err = running.Health(ctx); err != nil {
		return result, err
	}

	switch o := result.overview; {
	case uncounted != nil:
		result.findings = append(result.findings, health.Finding{Code: codeNotCounted, Severity: health.Info,
			Title: "the copies cannot be counted", Detail: pinset.Message(uncounted)})
	case o.Reading:
		result.findings = append(result.findings, health.Finding{Code: codeNotCounted, Severity: health.Info,
			Title: "the peer has just started, and has not counted the copies yet", Todo: pinset.Todo{Advice: "try again in half a minute"}})
	case o.Counting:
		result.findings = append(result.findings, health.Finding{Code: codeNotCounted, Severity: health.Info,
			Title: "the peer is counting the copies; these figures are from " + pinset.FormatRoughly(o.Age) + " ago", Todo: pinset.Todo{Advice: "try again in half a minute"}})
	case o.Volunteer: // the archive has the other copies
	case o.State == overview.SafetySafe && o.Items > 0 && o.Fewest == 1:
		result.findings = append(result.findings, health.Finding{Code: codeOneCopy, Severity: health.Info,
			Title: "some pins are set to one copy, so one broken disk destroys them",
			Todo:  pinset.Todo{Advice: "to keep more copies: pinfold pin add --replication 2 CID"}})
	}
	return result, nil
}

// checkOtherCluster returns the most severe problem of a cluster, if it has one. That is never
// an error, because the exit code of `health` is about the selected cluster.
func checkOtherCluster(ctx context.Context, k api.Cluster) []health.Finding {
	ctx, cancel := context.WithTimeout(ctx, otherClusterTimeout)
	defer cancel()
	dir := datadir.Dir(k.Directory)
	result, err := checkCluster(ctx, client.New(dir.Socket(), ""))
	if err != nil {
		return []health.Finding{{Code: codeOtherCluster, Severity: health.Warning,
			Title: fmt.Sprintf("cluster %q does not answer", k.Name), Todo: pinset.Advise("to see why: %s cluster ls", dir.Program())}}
	}

	for _, f := range result.findings {
		if f.Code == codeOtherCluster || !isWorthMention(f) {
			continue
		}
		if f.Severity == health.Error {
			f.Severity = health.Warning
		}
		return []health.Finding{{Code: codeOtherCluster, Severity: f.Severity, Since: f.Since,
			Title: fmt.Sprintf("cluster %q: %s", k.Name, f.Title), Todo: pinset.Advise("to see more: %s health", dir.Program())}}
	}

	if lack := lackOfCopies(result.overview); lack != "" {
		return []health.Finding{{Code: codeOtherCluster, Severity: health.Info,
			Title: fmt.Sprintf("cluster %q: %s", k.Name, lack), Todo: pinset.Advise("to see more: %s status", dir.Program())}}
	}
	return nil
}

// lackOfCopies describes the pins that are not safe, or returns "". A peer has no finding about
// them while the copies may still come by themselves.
func lackOfCopies(o overview.Overview) string {
	unsafe := o.Items - o.Counts[overview.ItemSafe] - o.Counts[overview.ItemIncomplete]
	switch {
	case o.State == overview.SafetySafe || o.Items == 0:
		return ""
	case o.State == overview.SafetyUnknown:
		return "it is not known whether its pins are safe"
	case o.State == overview.SafetyNotFound && o.Partial() > 0:
		return fmt.Sprintf("%s found only in part, %d not found", count(o.Partial(), "pin"), o.NotFound)
	case o.State == overview.SafetyNotFound:
		return count(o.NotFound, "pin") + " not found"
	case awaited(o) != "":
		return fmt.Sprintf("too few copies of %s, while %s is offline", count(unsafe, "pin"), awaited(o))
	}
	return "too few copies of " + count(unsafe, "pin")
}

// awaited returns the name of the offline member for which the most copies wait, or "".
func awaited(o overview.Overview) string {
	for _, b := range o.Obstacles {
		if b.Cause == overview.CauseOffline {
			return oneLine(b.Name)
		}
	}
	return ""
}

func isProblem(f health.Finding) bool { return f.Severity.AtLeast(health.Warning) }

// isWorthMention reports whether `status` shows a finding.
func isWorthMention(f health.Finding) bool {
	return isProblem(f) || follow.IsAlarm(f) || slices.Contains([]string{codeOtherCluster, codeOneCopy, codeNotCounted, overview.CodeOneHousehold}, f.Code)
}

// print writes the problems, and then the verdict. more is the command that tells more.
func (k checkup) print(out io.Writer, more string) {
	for _, f := range k.findings {
		if isWorthMention(f) {
			fmt.Fprintln(out, wrap(string(f.Severity)+": "+f.Title, 2))
		}
		if f.Code == daemon.CodeOwnPins { // an offer, which does not change the verdict
			fmt.Fprintf(out, "%s\n  %s\n", wrap(f.Title, 2), f.Advice)
		}
	}
	fmt.Fprintf(out, "\n%s\n", k.verdict(more))
}

func (k checkup) verdict(more string) string {
	o, whatToDo := k.overview, "To see what to do: "+more
	isCounted := !o.Reading && !o.Counting
	switch {
	case o.State == overview.SafetyUnknown && isCounted && o.Items > 0:
		return "This peer hears no other member, so it cannot tell whether your pins are safe.\n" + whatToDo
	case o.State == overview.SafetyLost:
		lost := o.Lost()
		return fmt.Sprintf("Something is wrong: there is no copy online of %s.\n%s", count(lost, "item"), whatToDo)
	case o.State == overview.SafetyShort, slices.ContainsFunc(k.findings, isProblem):
		return "Something needs your attention.\n" + whatToDo
	case o.Counting:
		return "The peer is still counting the copies. Try again in half a minute."
	case o.State == overview.SafetyUnknown:
		return "It is not known yet whether your pins are safe.\nTo see why: " + more
	case o.State == overview.SafetyBusy && awaited(o) != "":
		return fmt.Sprintf("Some copies wait for %s, which is offline.\nTo see since when: %s", awaited(o), strings.TrimSuffix(more, "health")+"peers")
	case o.State == overview.SafetyBusy:
		return "The members are still making copies. You need to do nothing."
	case o.State == overview.SafetyNotFound && o.Partial() > 0:
		return fmt.Sprintf("The members have not found all of %s, and keep searching. What exists has its copies.", count(o.NotFound+o.Partial(), "pin"))
	case o.State == overview.SafetyNotFound:
		return fmt.Sprintf("The members have not found %s, and keep searching. No other pin lacks copies.", count(o.NotFound, "pin"))
	case slices.ContainsFunc(k.findings, isWorthMention):
		return "Nothing is wrong, but see the note above.\nTo see more: " + more
	case o.Counts[overview.ItemIncomplete] > 0:
		return fmt.Sprintf("Nothing is wrong. The members keep searching for the rest of %s.", count(o.Counts[overview.ItemIncomplete], "list"))
	}
	return "Everything is all right."
}
