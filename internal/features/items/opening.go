package items

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// PlanOpening is the endpoint for the question before strangers or another cluster can read all items.
var PlanOpening = api.Endpoint[api.None, Opening]{Method: "GET", Path: "/opening", Scope: pinset.ScopeAdmin, BeforePinset: true,
	Doc: "Say what others could read if the whole cluster were opened to them. This searches the items for hidden files, for up to five seconds."}

const (
	openingSearch   = 5 * time.Second
	openingExamples = 3
)

// Opening is what opening a whole cluster includes.
type Opening struct {
	Text       string   `json:"text"`             // all of this, as a sentence without its full stop; empty if there are no items
	Hidden     []string `json:"hidden,omitempty"` // up to three hidden files or folders, each with the name of its item
	Unsearched int      `json:"unsearched"`       // number of items that were not searched in full
}

// IsSurprising reports whether the items can have files that their owners have not seen.
func (o Opening) IsSurprising() bool { return len(o.Hidden) > 0 || o.Unsearched > 0 }

const openingText = "this includes all files of all members, with their older versions and their hidden files"

// UnsearchedOpening returns the Opening of a peer that can search nothing. why continues "because".
func UnsearchedOpening(why string) Opening {
	return Opening{Text: openingText + ". No item was searched for those, because " + why, Unsearched: 1}
}

// PlanOpening searches all versions of all items for hidden names, until it has its examples or the time is over.
func (s *Service) PlanOpening(ctx context.Context) (o Opening, err error) {
	if err := s.cfg.CheckPinset(); err != nil {
		return UnsearchedOpening(pinset.Message(err)), nil
	}
	limited, cancel := context.WithTimeout(ctx, openingSearch)
	defer cancel()

	all := 0
	search := dagwalk.Search{Matches: func(at string, _ bool) bool {
		return pinset.IsHiddenName(path.Base(at)) && !pinset.IsHiddenPath(path.Dir(at))
	}}
	for versions, err := range s.versionsToSearch(ctx, FindQuery{AllVersions: true}) {
		if err != nil {
			return o, err
		}
		all++

		isSearched := limited.Err() == nil && len(o.Hidden) < openingExamples
		if isSearched {
			err = s.findInItem(limited, versions, search, func(f Found) bool {
				isSearched = isSearched && f.Unread == ""
				if f.File != nil && !slices.Contains(o.Hidden, f.Path()) {
					o.Hidden = append(o.Hidden, f.Path())
				}
				return len(o.Hidden) < openingExamples
			})
		}
		if !isSearched || err != nil {
			o.Unsearched++
		}
	}

	if all == 0 {
		return o, nil
	}
	o.Text = openingText + ". pinfold has found no hidden file"
	if len(o.Hidden) > 0 {
		o.Text = openingText + ", such as " + pinset.NamePaths(o.Hidden, len(o.Hidden))
	}
	if o.Unsearched > 0 {
		why := "the time was over, or data is out of reach"
		if len(o.Hidden) == openingExamples {
			why = "the search ends at three examples"
		}
		o.Text += fmt.Sprintf(". Not searched in full: %d of %s, because %s", o.Unsearched, english.Plural(all, "item", ""), why)
	}
	return o, nil
}
