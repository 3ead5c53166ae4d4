package privacy

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// A new private item hides nothing that the members have in plain already. So this peer searches the user's plain items
// for its files. Once it is safe, she is offered to withdraw them there.

// ListOffers is the endpoint for those offers.
var ListOffers = api.Endpoint[api.None, []Copies]{Method: "GET", Path: "/private/copies", Scope: pinset.ScopeAdmin,
	Doc: "List the plain items that have files of a new private item which is safe."}

// Copies describes the files of a private item in a plain one.
type Copies struct {
	Private pinset.ItemID `json:"private_id"`
	Plain   pinset.ItemID `json:"plain_id"`

	PrivateName string     `json:"private"`
	Version     pinset.Pin `json:"version,omitzero"` // the newest one of the plain item
	Files       int        `json:"files"`            // how many there were at first
	Paths       [][]byte   `json:"paths"`            // the topmost ones with only such files, in base64; an empty one is the whole item

	Text string `json:"text,omitempty"` // all of this, for people

	IsInside bool      `json:"inside,omitempty"` // whether the plain item's folder lies in the private one, and so is meant to be read
	IsPlaced bool      `json:"placed,omitempty"` // whether that is known
	Found    time.Time `json:"found"`
}

// copyFile is in the directory of Keys.
const copyFile = "plain-copies"

const (
	searchWait = 3 * time.Second     // how long a command waits for the search
	offerTime  = 30 * 24 * time.Hour // after this, she evidently wants the copies
)

// copyList is safe for concurrent use.
type copyList struct {
	wake chan struct{}

	mu sync.Mutex
	storedCopies
	searched  chan struct{} // is closed and replaced after each search
	untold    map[pinset.ItemID]bool
	hasOffers bool
}

type storedCopies struct {
	Pending []pinset.ItemID `json:"pending,omitempty"` // the private items that were not searched for yet
	Found   []Copies        `json:"found,omitempty"`
}

func openCopies(path string) *copyList {
	l := &copyList{wake: make(chan struct{}, 1), searched: make(chan struct{}), untold: map[pinset.ItemID]bool{}}
	raw, _ := os.ReadFile(path) // without the file, only some offers are lost
	_ = json.Unmarshal(raw, &l.storedCopies)
	return l
}

func (s *Service) changeCopies(change func(*copyList)) error {
	l := s.copies
	l.mu.Lock()
	defer l.mu.Unlock()
	change(l)
	raw, _ := json.Marshal(l.storedCopies) // cannot fail for these types
	return writeFile(s.keys.path(copyFile), raw)
}

// searchLater must be called when a private item has its first version.
func (s *Service) searchLater(id pinset.ItemID) error {
	defer wait.Signal(s.copies.wake)
	return s.changeCopies(func(l *copyList) {
		l.Pending = append(l.Pending, id)
		l.untold[id] = true
	})
}

// awaitSearch returns all copies once, when those of a new private item are among them.
func (s *Service) awaitSearch(ctx context.Context, id pinset.ItemID) (_ []Copies, isRunning bool) {
	l := s.copies
	ctx, cancel := context.WithTimeout(ctx, searchWait)
	defer cancel()

	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.untold[id] {
		return nil, false
	}
	delete(l.untold, id)

	for slices.Contains(l.Pending, id) {
		searched := l.searched
		l.mu.Unlock()
		select {
		case <-searched:
		case <-ctx.Done():
		}
		l.mu.Lock()
		if ctx.Err() != nil {
			return nil, true
		}
	}
	return slices.Clone(l.Found), false
}

// DescribeCopies says once, for a new private item, which plain ones have its files. Otherwise it returns "".
func (s *Service) DescribeCopies(ctx context.Context, id pinset.ItemID) string {
	found, isRunning := s.awaitSearch(ctx, id)
	if isRunning {
		return "pinfold still searches your plain items for the same files. If it finds some, its list of problems says so"
	}

	var parts []string
	offer := ""
	for _, c := range found {
		if c.Private != id {
			continue
		}
		parts = append(parts, fmt.Sprintf("%s in %q", english.Plural(c.Files, "file", ""), c.Version.Name))
		if !s.withInside(c).IsInside {
			offer = fmt.Sprintf(". Once the private item is safe, %q offers to take them out", pinset.DoWithdraw.With().String())
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return "all members can still read " + english.WordSeries(parts, "and") + ", because " + english.PluralWord(len(parts), "that item is", "these items are") + " plain" + offer
}

// RunCopies searches for the files of new private items until ctx ends.
func (s *Service) RunCopies(ctx context.Context) error {
	return wait.Loop{Wake: s.copies.wake}.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		if err := s.searchPending(ctx); err != nil {
			s.cfg.Log.Debug("cannot search the plain items for private files, will retry", "err", err)
			return time.Minute, nil
		}
		if _, isOpen, err := s.offers(ctx); isOpen || err != nil {
			return time.Minute, nil
		}
		return offerTime, nil
	})
}

func (s *Service) searchPending(ctx context.Context) error {
	s.copies.mu.Lock()
	pending := slices.Clone(s.copies.Pending)
	s.copies.mu.Unlock()
	if len(pending) == 0 {
		return nil
	}

	found, err := s.searchPlainItems(ctx, pending)
	if err != nil {
		return err
	}
	return s.changeCopies(func(l *copyList) {
		l.Pending = l.Pending[len(pending):]
		l.Found = slices.DeleteFunc(l.Found, func(c Copies) bool { return s.cfg.Clock.Now().Sub(c.Found) > offerTime })
		l.Found = append(l.Found, found...)
		close(l.searched)
		l.searched = make(chan struct{})
	})
}

// offers returns the copies that the user can withdraw now. isOpen says that there are such, or can be later.
func (s *Service) offers(ctx context.Context) (all []Copies, isOpen bool, _ error) {
	s.copies.mu.Lock()
	found := slices.Clone(s.copies.Found)
	s.copies.mu.Unlock()

	for _, c := range found {
		c = s.withInside(c)
		if c.IsInside || s.cfg.Clock.Now().Sub(c.Found) > offerTime {
			continue
		}
		c, err := s.remaining(ctx, c)
		if err != nil {
			return nil, true, err
		}
		if len(c.Paths) == 0 {
			continue
		}

		isOpen = true
		private, err := pinset.FindItem(ctx, s.cfg.State, pinset.ItemKey{ID: c.Private})
		if err == nil && len(private.Versions) > 0 && s.cfg.IsSafe(ctx, private.Newest().CID) {
			all = append(all, c)
		}
	}

	s.copies.mu.Lock()
	defer s.copies.mu.Unlock()
	s.copies.hasOffers = len(all) > 0
	return all, isOpen, nil
}

// remaining returns some copies without the paths that are gone, and with the item's newest version.
func (s *Service) remaining(ctx context.Context, c Copies) (Copies, error) {
	plain, err := s.cfg.Items.Open(ctx, pinset.ItemKey{ID: c.Plain}, item.Access{})
	if err != nil || len(plain.Versions) == 0 {
		return Copies{}, err
	}

	withdrawn, err := plain.Withdrawals(ctx)
	c.Version = plain.Newest()
	c.Paths = slices.DeleteFunc(slices.Clone(c.Paths), func(path []byte) bool { return withdrawn.Covers(string(path)) })
	c.Text = c.describe()
	return c, err
}

func (c Copies) describe() string {
	var paths []string
	for _, path := range c.Paths {
		paths = append(paths, string(path))
	}
	if slices.Contains(paths, "") {
		return fmt.Sprintf("all members can read %q, which has only files of your private %q", c.Version.Name, c.PrivateName)
	}
	return fmt.Sprintf("all members can read files of your private %q in %q: %s", c.PrivateName, c.Version.Name, pinset.NamePaths(paths, len(paths)))
}

// topmost returns the fewest paths that cover some files, and none of the others.
func topmost(files, others []string) (paths [][]byte) {
	isMixed := map[string]bool{"": len(others) > 0}
	for _, path := range others {
		for end := range len(path) {
			if path[end] == '/' {
				isMixed[path[:end]] = true
			}
		}
	}

	var tops []string
	for _, path := range files {
		top := ""
		for name := range strings.SplitSeq(path, "/") {
			if isMixed[top] {
				top = strings.TrimPrefix(top+"/"+name, "/")
			}
		}
		tops = append(tops, top)
	}

	slices.Sort(tops)
	for _, top := range slices.Compact(tops) {
		paths = append(paths, []byte(top))
	}
	return paths
}
