package web

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// massRemovals returns the mass removals that nobody has undone. It sends a request only if the
// health findings show that there is one.
func (s *Server) massRemovals(r *http.Request, v *view) ([]history.MassRemoval, error) {
	if !slices.ContainsFunc(v.Findings, func(f health.Finding) bool { return f.Code == history.MassRemovalCode }) {
		return nil, nil
	}
	return s.API.Get(r.Context(), history.ListMassRemovals)
}

// undoRemoval restores all pins that a member has removed since a certain time.
func (s *Server) undoRemoval(r *http.Request) (*notice, error) {
	if old := r.PostForm.Get("replication"); old != "" {
		_, err := s.API.Call(r.Context(), rights.SetPolicy, api.BodyOf(map[string]string{"replication": old}))
		return &notice{Text: "Items get as many copies as before"}, err
	}
	by, err := peer.Decode(r.PostForm.Get("by"))
	since, timeErr := strconv.ParseInt(r.PostForm.Get("since"), 10, 64)
	if err != nil || timeErr != nil {
		return nil, pinset.Invalid("the form does not say which removal to undo")
	}
	return s.restore(r, history.Query{By: by, Since: time.Unix(since, 0)})
}

// emptyTrash deletes the data of the removed pins in the field "cid". Without that field, it deletes that of all.
func (s *Server) emptyTrash(r *http.Request) (*notice, error) {
	q := history.EmptyQuery{All: !r.PostForm.Has("cid"), Ask: isRemote(r)}
	for text := range strings.FieldsSeq(r.PostForm.Get("cid")) {
		key, err := removedKey(text)
		if err != nil {
			return nil, err
		}
		q.Keys = append(q.Keys, key)
	}

	emptied, err := s.API.Call(r.Context(), history.EmptyTrash, q)
	if err != nil {
		return nil, err
	}

	var freed uint64
	var missed, asked, remainders []string
	for _, m := range emptied.Members {
		if m.Erasure == pinset.Erased {
			freed += m.Freed.Bytes
		} else if m.Freed.Copies > 0 {
			remainders = append(remainders, m.Name+" has taken it out of the trash. "+m.Erasure.Remainder())
		}
		if m.Error != "" {
			missed = append(missed, m.Name)
		} else if m.Waiting.Copies > 0 {
			asked = append(asked, m.Name)
		}
	}

	if freed > 0 || len(remainders) == 0 {
		remainders = slices.Insert(remainders, 0, "Freed "+size(freed))
	}
	text := strings.Join(remainders, ". ")
	if freed == 0 {
		text += ". Data that another item also has stays on the disk"
	}
	if len(asked) > 0 {
		text += ". Asked " + names(asked) + " to delete the rest"
	}
	if len(missed) > 0 {
		text += ". No answer from " + names(missed) + ", so try again later"
	}
	return &notice{Text: text}, nil
}

// acceptEmptying deletes the data on this computer that an admin has asked to delete.
func (s *Server) acceptEmptying(r *http.Request) (*notice, error) {
	if isRemote(r) {
		return nil, errRemote()
	}
	freed, err := s.API.Get(r.Context(), history.AcceptEmptying)
	if freed.Copies > 0 && freed.Erasure != pinset.Erased {
		return &notice{Text: "Emptied the trash. " + freed.Erasure.Remainder()}, err
	}
	return &notice{Text: "Freed " + size(freed.Bytes)}, err
}

// trashRequest returns the finding about an admin's request to empty the trash, or nil.
func trashRequest(findings []health.Finding) *health.Finding {
	i := slices.IndexFunc(findings, func(f health.Finding) bool { return f.Code == pinset.TrashRequestCode })
	if i < 0 {
		return nil
	}
	return new(findings[i])
}

// removedItem is the newest of the versions that were removed together, with the holders of any of them.
type removedItem struct {
	history.Removed
	Name string
	Refs []string // of all these versions; see removedRef
}

// groupRemoved returns the rows of the list of removed items.
func groupRemoved(all []history.Removed) (items []removedItem) {
	for _, versions := range history.GroupRemoved(all) {
		item := removedItem{Removed: versions[0], Name: history.NameRemoved(nameOf(&versions[0].Pin), versions)}
		for _, r := range versions {
			item.Holders = slices.Concat(item.Holders, slices.DeleteFunc(slices.Clone(r.Holders), func(id peer.ID) bool { return slices.Contains(item.Holders, id) }))
			item.Refs = append(item.Refs, removedRef(&r.Pin))
		}
		items = append(items, item)
	}
	return items
}
