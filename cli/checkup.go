package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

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

	isUncounted bool // whether the peer gave no overview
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
	result.isUncounted = err != nil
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
			Title: "some items are set to one copy, so each depends on a single member",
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
		isNextStep := f.Code == "only-member" && result.overview.New
		if f.Code == codeOtherCluster || isNextStep || !isWorthMention(f) {
			continue
		}
		if f.Severity == health.Error {
			f.Severity = health.Warning
		}
		return []health.Finding{{Code: codeOtherCluster, Severity: f.Severity, Since: f.Since,
			Title: fmt.Sprintf("cluster %q: %s", k.Name, f.Title), Todo: pinset.Advise("to see more: %s health", dir.Program())}}
	}

	// The cluster is new, or its copies may still come by themselves.
	if o := result.overview; o.State != overview.SafetySafe && o.Items > 0 {
		return []health.Finding{{Code: codeOtherCluster, Severity: health.Info,
			Title: fmt.Sprintf("cluster %q: %s", k.Name, o.Verdict().Title), Todo: pinset.Advise("to see more: %s status", dir.Program())}}
	}
	return nil
}

func isProblem(f health.Finding) bool { return f.Severity.AtLeast(health.Warning) }

// isWorthMention reports whether `status` shows a finding.
func isWorthMention(f health.Finding) bool {
	return isProblem(f) || follow.IsAlarm(f) || slices.Contains([]string{codeOtherCluster, codeOneCopy, codeNotCounted, overview.CodeOneHousehold}, f.Code)
}
