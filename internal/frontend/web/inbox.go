package web

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/pinset"
)

type inboxData struct {
	Source string
	Files  []follow.InboxFile
	More   int // number of the files that are not shown
}

func inboxAddress(source string) string {
	return followPath + "/inbox?source=" + url.QueryEscape(source)
}

// inbox lists the files that members have sent for a folder of this computer.
func (s *Server) inbox(r *http.Request, v *view) (string, error) {
	d := inboxData{Source: r.URL.Query().Get("source")}
	all, err := s.API.Call(r.Context(), follow.ListInbox, follow.InboxQuery{Name: d.Source})
	all = slices.DeleteFunc(all, func(f follow.InboxFile) bool { return f.State == follow.FileSaved || f.State == follow.FileDeclined })
	d.Files = all[:min(len(all), maxFileRows)]
	d.More = len(all) - len(d.Files)

	v.Title = "Inbox"
	v.Data = d
	return "inbox", err
}

// acceptFiles saves or declines the ticked files of an inbox.
func (s *Server) acceptFiles(r *http.Request) (*notice, error) {
	request := follow.AcceptRequest{Name: r.URL.Query().Get("source"), Save: r.PostForm["file"], Risky: r.PostForm.Has("agreed")}
	if len(request.Save) == 0 {
		return nil, pinset.Invalid("tick at least one file")
	}
	if r.PostForm.Get("do") == "decline" {
		if q := ask(r, "Decline", "The cluster stops keeping "+plural(len(request.Save), "ticked file")+" for this folder, and you do not get them."); q != nil {
			return nil, q
		}
		request.Save, request.Decline = nil, request.Save
	}

	files, err := s.API.Call(r.Context(), follow.Accept, api.BodyOf(request))
	if errors.Is(err, pinset.ErrRiskyFiles) {
		return nil, ask(r, "Save them all", sentence(pinset.Message(err)))
	}
	if len(request.Save) == 0 {
		return &notice{Text: "Declined " + plural(len(request.Decline), "file")}, err
	}

	text := "Saved " + plural(len(request.Save), "file") + " in your folder"
	if i := slices.IndexFunc(files, func(f follow.InboxFile) bool { return slices.Contains(request.Save, f.ID) && f.SavedAs != f.Path }); i >= 0 {
		text += fmt.Sprintf(". Where a name was taken, the new file has a number, as in %.200s", files[i].SavedAs)
	}
	return &notice{Text: text}, err
}

// inboxNote is what the page of a followed folder says about its inbox.
type inboxNote struct {
	Owner   string // of the versions
	Waiting string
	Drops   []string // references of the items
	Address string   // of the page that accepts them; "" on another computer
}

// inboxOf returns nil unless a pin is a version of a folder that a member follows.
func (s *Server) inboxOf(r *http.Request, v *view, p pinset.Pin) *inboxNote {
	name, _ := pinset.PurposeSource.NameOf(p.Owner)
	if !p.IsFollowedFolder() || p.IsPrivate() {
		return nil
	}
	all, _ := s.API.Get(r.Context(), follow.List) // after an error, the peer still takes the files
	if i := slices.IndexFunc(all, func(source follow.Source) bool { return source.Name == name }); i >= 0 {
		return v.inboxNote(all[i])
	}
	return nil
}

func (v *view) inboxNote(source follow.Source) *inboxNote {
	note := &inboxNote{Owner: pinset.FollowOwner + source.Name}
	if source.Inbox == nil {
		return note
	}

	note.Waiting = source.Inbox.Text
	for _, drop := range source.Inbox.Drops {
		note.Drops = append(note.Drops, refText(drop.CID, drop.Owner))
	}
	if source.Peer == v.Self.ID && v.MayReadFolders {
		note.Address = inboxAddress(source.Name)
	}
	return note
}
