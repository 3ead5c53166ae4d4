package cli

import (
	"context"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cli/background"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// codeOtherCluster is the code of a finding about another cluster of this computer. The peer has one
// too, if that cluster cannot start.
const codeOtherCluster = "other-cluster"

// otherClusterTimeout limits the wait for the peer of another cluster.
const otherClusterTimeout = 10 * time.Second

// otherClusters returns a finding for each other cluster of this computer whose verdict is not ok. These
// do not change the verdict of the selected cluster. With --api, the other clusters are out of reach.
func otherClusters(c *cli.Context, own []health.Finding) (others []health.Finding, err error) {
	if c.String("api") != "" {
		return nil, nil
	}
	dir, err := directory(c)
	if err != nil {
		return nil, err
	}

	knowsOfFailure := slices.ContainsFunc(own, func(f health.Finding) bool { return f.Code == codeOtherCluster })
	for _, k := range dir.Clusters() {
		other := datadir.Dir(k.Directory)
		if other == dir || knowsOfFailure && !background.Listening(other.Socket()) {
			continue
		}
		others = append(others, checkOtherCluster(c.Context, k)...)
	}
	return others, nil
}

func checkOtherCluster(ctx context.Context, k api.Cluster) []health.Finding {
	ctx, cancel := context.WithTimeout(ctx, otherClusterTimeout)
	defer cancel()

	dir := datadir.Dir(k.Directory)
	o, err := restclient.New(dir.Socket(), "").Get(ctx, overview.Get)
	if err != nil {
		f := kindOtherClusterFails.Found(health.Args{"cluster": k.Name, "problem": "it does not answer"}).About(k.Name)
		return []health.Finding{f.WithCure(pinset.Advise("to see why: %s", dir.Do(pinset.DoClusterLs)))}
	}

	kind := kindOtherClusterNote
	switch o.Verdict {
	case pinset.VerdictOK:
		return nil
	case pinset.VerdictDanger, pinset.VerdictAttention:
		kind = kindOtherClusterFails
	}

	// The most severe finding says more than the title, unless it only repeats that.
	problem := o.Title
	i := slices.IndexFunc(o.Findings, func(g health.Finding) bool { return g.Code != codeOtherCluster })
	if i >= 0 && o.Findings[i].Severity.AtLeast(health.Note) && !o.Findings[i].InOverview {
		problem = o.Findings[i].Title
	}

	f := kind.Found(health.Args{"cluster": k.Name, "problem": problem}).About(k.Name)
	return []health.Finding{f.WithCure(pinset.Advise("to see more: %s", dir.Do(pinset.DoStatus)))}
}

// withOtherClusters returns all findings that a command shows, the most severe first.
func withOtherClusters(c *cli.Context, own []health.Finding) ([]health.Finding, error) {
	others, err := otherClusters(c, own)
	all := slices.Concat(own, others)
	health.Sort(all)
	return all, err
}
