package web

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// inactiveFolder is a followed folder that no computer saves any more, as after a laptop has died.
type inactiveFolder struct {
	name string
	item overview.Item // the version to bring back

	isOwn    bool // whether this browser can go on with it, because it is that of an earlier computer
	isComing bool // whether its files are being brought back

	allOwn []string // names of all folders with which this browser can go on
}

// inactiveFolder returns the first such folder that has a version, or nil. It also returns nil after
// an error, because a finding still warns the user then. The user's own folders come first.
func (s *Server) inactiveFolder(ctx context.Context, v *view) *inactiveFolder {
	if !slices.ContainsFunc(v.Findings, isInactiveSource) {
		return nil
	}

	sources, _ := s.API.Get(ctx, follow.List)
	sources = slices.DeleteFunc(sources, func(source follow.Source) bool {
		return source.State != follow.StateInactive || source.Kind != follow.KindFolder || len(source.Versions) == 0
	})
	if len(sources) == 0 {
		return nil
	}
	source := sources[max(0, slices.IndexFunc(sources, v.mayBringBack))]

	// Versions after the last good one can be damaged. Without such a loss, take the newest.
	versions := source.Versions
	good := max(0, slices.IndexFunc(versions, func(v follow.SourceVersion) bool { return v.LastGood }))
	item, err := s.API.Call(ctx, overview.GetItem, overview.OneItem{CID: versions[good].CID})
	if err != nil {
		return nil
	}
	isComing := slices.ContainsFunc(v.FirstPasses, func(p firstPass) bool { return p.Earlier == source.Name && p.Err == nil })
	f := &inactiveFolder{name: source.Name, item: item, isOwn: v.mayBringBack(source), isComing: isComing}
	for _, other := range sources {
		if v.mayBringBack(other) {
			f.allOwn = append(f.allOwn, other.Name)
		}
	}
	return f
}

// withoutOffered leaves out the folders that this browser can bring back, if the answer offers that.
// It offers one after the other.
func (s *Server) withoutOffered(ctx context.Context, v *view, problems []health.Finding) []health.Finding {
	offered := s.inactiveFolder(ctx, v)
	if offered == nil || !offered.isOwn || !isReadable(&offered.item) {
		return problems
	}
	return slices.DeleteFunc(problems, func(f health.Finding) bool { return isInactiveSource(f) && slices.Contains(offered.allOwn, f.Subject) })
}

func isInactiveSource(f health.Finding) bool {
	return f.IsSourceAlarm() && f.Code == "source-"+string(follow.StateInactive)
}

// withInactive says whether the files of a folder are safe, and offers to bring them back. An answer
// that is more urgent, or that cannot tell, keeps its title.
func (a answer) withInactive(o *overview.Overview, f *inactiveFolder, now time.Time) answer {
	name := "“" + isolate(f.name) + "”"
	offer := []action{{"Download the files", "/web/download?cid=" + refOf(&f.item.Pin)}}
	next := "New files are not saved, because no computer follows the folder now."
	if f.isComing {
		offer = nil
		next = "They are coming back to this computer."
	} else if f.isOwn {
		offer = []action{{"Bring the files back", bringBackURL(f.name)}}
	}

	if isUrgent(o) {
		a.Text = strings.TrimSpace(a.Text + " The cluster still has the files of " + name + ", but no computer saves new ones.")
		a.Actions = slices.Concat(a.Actions[:min(len(a.Actions), 1)], offer)
		return a
	}

	title := "The files of " + name + " are safe"
	switch {
	case f.item.State == pinset.StateNoKey:
		title = "The files of " + name + " are not lost, but no member has their key"
	case f.item.State == pinset.StateOneKey:
		title = "The files of " + name + " are not lost, but their key exists only once"
	case f.item.State != pinset.StateSafe || f.item.Copies == 1:
		title = "The files of " + name + " are not lost, but have too few copies"
	}

	saved := date(f.item.Pin.Created, now, "today at 15:04", "on Monday at 15:04", "on 2 Jan 2006")
	return answer{
		Icon: "triangle-alert", Title: title, Short: "Check a source",
		Text:    "The cluster has them as they were " + saved + ". " + next,
		Actions: append(offer, action{"Show sources", "/web/sources"}),
	}
}

const bringBackPath = followPath + "/back"

func bringBackURL(source string) string {
	return bringBackPath + "?" + url.Values{"source": {source}}.Encode()
}

// mayBringBack reports whether this browser is offered to go on with a folder of an earlier computer.
func (v *view) mayBringBack(source follow.Source) bool {
	return source.Earlier != nil && v.MayReadFolders && v.Writes()
}

type bringBackData struct {
	*follow.Earlier // nil if there is nothing to bring back
	Source          string
	Path            string // the suggested folder
}

// bringBackPage asks where the files of an earlier computer's folder belong.
func (s *Server) bringBackPage(r *http.Request, v *view) (string, error) {
	d := &bringBackData{Source: r.FormValue("source")}
	sources, err := s.API.Get(r.Context(), follow.List)
	for _, source := range sources {
		if source.Name == d.Source && v.mayBringBack(source) {
			d.Earlier = source.Earlier
			name := strings.TrimLeft(filepath.Base(d.Folder), ".") // any writer can have chosen it
			d.Path = cmp.Or(r.PostFormValue("folder"), s.firstPasses.pathOf(d.Source), filepath.Join(homeFolder(), name))
		}
	}

	v.Title = "Bring the files back"
	v.Data = d
	return "bringback", err
}

// bringBack fetches the files into the folder in the form, and follows it. That can go on after the response.
func (s *Server) bringBack(r *http.Request) (*notice, error) {
	path := typedFolder(strings.TrimSpace(r.PostForm.Get("folder")))
	if hasHome(path) || strings.HasPrefix(path, "/ipns/") {
		return nil, pinset.Invalid("choose a folder for just these files, because every member can read all that is in it")
	}

	request := follow.SourceRequest{Source: path, Name: r.PostForm.Get("source")}
	request.Private = chosenPrivacy(r)
	request.Confirm = request.Private == nil // "As before", which the form shows
	request.UnignoreAll = r.PostForm.Has("unignore-all")
	request.Folder.Ignore = strings.FieldsFunc(r.PostForm.Get("ignore"), func(r rune) bool { return r == '\r' || r == '\n' })
	sources, _ := s.API.Get(r.Context(), follow.List) // the peer checks the patterns, too
	if i := slices.IndexFunc(sources, request.Continues); i >= 0 && len(request.Folder.Ignore) < sources[i].Earlier.Ignored && !request.UnignoreAll {
		return nil, pinset.Invalid("type all patterns for files to leave out, or tick that you do without them")
	}
	request.From, _ = cid.Decode(r.PostForm.Get("from")) // without it, the peer chooses, or refuses
	return s.startFollowing(request, request.Name, "The files of "+isolate(request.Name)+" are back")
}
