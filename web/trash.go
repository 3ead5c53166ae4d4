package web

import (
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/cluster/history"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// massRemovals returns the mass removals that nobody has undone. It sends a request only if the
// health findings show that there is one.
func (s *Server) massRemovals(r *http.Request, v *view) ([]history.MassRemoval, error) {
	if !slices.ContainsFunc(v.Findings, func(f health.Finding) bool { return f.Code == history.MassRemovalCode }) {
		return nil, nil
	}
	return client.Get(r.Context(), s.API, history.ListMassRemovals)
}

// undoRemoval restores all pins that a member has removed since a certain time.
func (s *Server) undoRemoval(r *http.Request) (*notice, error) {
	by, err := peer.Decode(r.PostForm.Get("by"))
	since, timeErr := strconv.ParseInt(r.PostForm.Get("since"), 10, 64)
	if err != nil || timeErr != nil {
		return nil, pinset.Invalid("the form does not say which removal to undo")
	}
	return s.restore(r, history.Query{By: by, Since: time.Unix(since, 0)})
}

// emptyTrash deletes the data of all removed items.
func (s *Server) emptyTrash(r *http.Request) (*notice, error) {
	emptied, err := client.Call(r.Context(), s.API, history.EmptyTrash, history.EmptyQuery{All: true})
	if err != nil {
		return nil, err
	}
	var freed uint64
	var missed []string
	for _, m := range emptied.Members {
		if freed += m.Freed.Bytes; m.Error != "" {
			missed = append(missed, m.Name)
		}
	}
	text := "Freed " + size(freed)
	if len(missed) > 0 {
		text += ". No answer from " + names(missed) + ", so try again later"
	}
	return &notice{Text: text}, nil
}

// isNew reports whether a pin is so new that it skips the trash if the member who added it removes it.
func isNew(p *pinset.Pin, now time.Time) bool { return now.Sub(p.Created) < 24*time.Hour }

// removedItem is the newest of the versions that were removed together.
type removedItem struct {
	history.Removed
	CIDs []string // of all these versions
}

// groupRemoved makes one item of the versions that a member has removed within a minute. Those
// whose data is gone stay apart from the others.
func groupRemoved(all []history.Removed) (items []removedItem) {
	latest := map[allocation.VersionKey]int{} // index in items
	for _, r := range all {
		key, hasKey := allocation.VersionKeyOf(r.Pin)
		i, found := latest[key]
		if !hasKey || !found || items[i].By != r.By || items[i].At.Sub(r.At).Abs() > time.Minute || (len(items[i].Holders) > 0) != (len(r.Holders) > 0) {
			i, latest[key] = len(items), len(items)
			items = append(items, removedItem{Removed: r})
		} else if pinset.CompareVersions(r.Pin, items[i].Pin) > 0 {
			items[i].Removed = r
		}
		items[i].CIDs = append(items[i].CIDs, r.Pin.CID.String())
	}
	return items
}
