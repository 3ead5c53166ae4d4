package web

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// inactiveFolder is a followed folder that no computer saves any more, as after a laptop has died.
type inactiveFolder struct {
	name string
	item overview.Item // the version to bring back
}

// inactiveFolder returns the first such folder that has a version, or nil. It also returns nil after
// an error, because a finding still warns the user then. replaced is the result of view.replaced.
func (s *Server) inactiveFolder(ctx context.Context, findings []health.Finding, replaced []peer.ID) *inactiveFolder {
	if len(replaced) == 0 && !slices.ContainsFunc(findings, isInactiveSource) {
		return nil
	}

	sources, _ := client.Get(ctx, s.API, follow.List)
	i := slices.IndexFunc(sources, func(source follow.Source) bool {
		isInactive := source.State == follow.StateInactive || slices.Contains(replaced, source.Peer)
		return isInactive && source.Kind == follow.KindFolder && len(source.Versions) > 0
	})
	if i < 0 {
		return nil
	}

	// Versions after the last good one can be damaged. Without such a loss, take the newest.
	versions := sources[i].Versions
	good := max(0, slices.IndexFunc(versions, func(v follow.SourceVersion) bool { return v.LastGood }))
	item, err := client.Call(ctx, s.API, overview.GetItem, overview.OneItem{CID: versions[good].CID})
	if err != nil {
		return nil
	}
	return &inactiveFolder{sources[i].Name, item}
}

func isInactiveSource(f health.Finding) bool {
	return f.IsSourceAlarm() && f.Code == "source-"+string(follow.StateInactive)
}

// withInactive says whether the files of a folder are safe, and offers to bring them back. An answer
// that is more urgent, or that cannot tell, keeps its title.
func (a answer) withInactive(o *overview.Overview, f *inactiveFolder, now time.Time) answer {
	name := "“" + isolate(f.name) + "”"
	download := action{"Bring the files back", "/web/download?cid=" + refOf(&f.item.Pin)}
	if isUrgent(o) {
		a.Text = strings.TrimSpace(a.Text + " The cluster still has the files of " + name + ", but no computer saves new ones.")
		a.Actions = slices.Concat(a.Actions[:min(len(a.Actions), 1)], []action{download})
		return a
	}

	title := "The files of " + name + " are safe"
	if f.item.State != pinset.StateSafe || f.item.Copies == 1 {
		title = "The files of " + name + " are not lost, but have too few copies"
	}

	saved := date(f.item.Pin.Created, now, "today at 15:04", "on Monday at 15:04", "on 2 Jan 2006")
	return answer{
		Icon: "triangle-alert", Title: title, Short: "Check a source",
		Text: "The cluster has them as they were " + saved + ". New files are not saved, because no computer follows the folder now. " +
			"Download the files, unpack them, and follow the folder again under the same name.",
		Actions: []action{download, {"Follow a folder", followPath}, {"Show sources", "/web/sources"}},
	}
}
