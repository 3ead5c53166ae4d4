package web

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/volunteer"
	"github.com/pinfold/pinfold/pinset"
)

// followed lets sourceRow embed a source without hiding its field Source.
type followed = follow.Source

type sourceRow struct {
	followed
	Share volunteer.Share // zero unless the source is a volunteer's archive

	MayBringBack bool
	InboxNote    *inboxNote
}

// ReaderIDs returns the field Readers as text.
func (row sourceRow) ReaderIDs() (ids []string) {
	for _, id := range row.Readers {
		ids = append(ids, id.String())
	}
	return ids
}

func (s *Server) sources(r *http.Request, v *view) (string, error) {
	all, err := s.API.Get(r.Context(), follow.List)
	rows := make([]sourceRow, len(all))
	for i, source := range all {
		rows[i].followed = source
		rows[i].MayBringBack = v.mayBringBack(source)
		rows[i].InboxNote = v.inboxNote(source)
		if source.Kind == volunteer.Kind {
			rows[i].Share, err = s.API.Get(r.Context(), volunteer.GetShare)
		}
	}

	v.Title = "Sources"
	v.Data = rows
	return "sources", err
}

// followName follows an IPNS name. s.API may also follow folders and nodes, so the source must
// begin with /ipns/, whatever the browser has sent.
func (s *Server) followName(r *http.Request) (*notice, error) {
	keep, err := strconv.ParseUint(r.PostForm.Get("keep"), 10, 31)
	if r.PostForm.Get("keep") != "" && (err != nil || keep == 0) {
		return nil, pinset.Invalid("keep at least one version")
	}
	request := follow.SourceRequest{Source: "/ipns/" + parseName(r.PostForm.Get("address")), Name: strings.TrimSpace(r.PostForm.Get("name")), Keep: uint32(keep)}
	added, err := s.API.Call(r.Context(), follow.Add, api.BodyOf(request))
	if err != nil {
		return nil, err
	}

	text := "Following " + isolate(added.Name)
	for _, change := range added.Changes {
		text += ". Changed: " + change.String()
	}
	return &notice{Text: text}, nil
}

// parseName returns what follows /ipns/ in a name, a path, or the address of a page.
func parseName(text string) string {
	text = pinset.ContentPath(strings.TrimSpace(text))
	if u, err := url.Parse(text); err == nil && u.Host != "" { // a site whose domain has a DNSLink
		return u.Hostname() + u.Path
	}
	return strings.TrimPrefix(text, "/ipns/")
}

// isWatched reports whether some computer scans a source, or will when it is online again.
func isWatched(source follow.Source) bool {
	return source.State != follow.StateInactive && source.State != follow.StateStopped
}

// changeSource scans a source now, or stops following it.
func (s *Server) changeSource(r *http.Request) (*notice, error) {
	name := r.PostForm.Get("source")
	if r.PostForm.Get("do") == "remove" {
		return &notice{Text: "No longer following " + isolate(name) + ". Its items stay"}, s.API.Do(r.Context(), follow.Remove, follow.RemoveQuery{Name: name})
	}
	_, err := s.API.Call(r.Context(), follow.Sync, follow.SyncQuery{Name: name})
	return &notice{Text: "Looked at " + isolate(name)}, err
}

// volunteerSettings reads the fields that all forms for volunteers have.
func volunteerSettings(form url.Values) volunteer.Settings {
	s := volunteer.Settings{Address: strings.TrimSpace(form.Get("archive")), Nickname: strings.TrimSpace(form.Get("nickname"))}
	for pattern := range strings.SplitSeq(form.Get("only"), ",") {
		if pattern := strings.TrimSpace(pattern); pattern != "" {
			s.Only = append(s.Only, pattern)
		}
	}
	return s
}

func (s *Server) changeVolunteer(r *http.Request) (*notice, error) {
	return &notice{Text: "Saved your choice"}, s.API.Do(r.Context(), volunteer.Change, api.BodyOf(volunteerSettings(r.PostForm)))
}
