package sim_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/pinset"
)

// The check "exact" finds views that count too little. It knows only whole files.

// fileView is what one view says about a file.
type fileView struct {
	path   string
	file   *file
	state  pinset.State
	copies int
}

// fileViews returns what the lists and the views of single items say about the files that the test has added.
func (c *computer) fileViews() (all []fileView) {
	w, ctx := c.w, c.w.t.Context()
	add := func(path string, k cid.Cid, state pinset.State, copies int) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if f := w.files[k]; f != nil && f.data != nil {
			all = append(all, fileView{path, f, state, copies})
		}
	}

	page, err := c.api.Call(ctx, overview.ListItems, overview.ItemQuery{Limit: 1000})
	w.must(err)
	for _, it := range page.Items {
		add("/items", it.Pin.CID, it.State, it.Copies)
	}

	for s, err := range c.api.StatusAll(ctx, nil, nil) {
		w.must(err)
		if len(s.Pins) == 0 {
			continue
		}
		add("/pins", s.CID, s.State, s.Copies)

		one, err := c.api.Status(ctx, s.CID, false)
		w.must(err)
		add("/pins/CID", s.CID, one.State, one.Copies)

		it, err := c.api.Call(ctx, overview.GetItem, overview.OneItem{CID: s.CID})
		w.must(err)
		add("/items/CID", s.CID, it.State, it.Copies)
	}
	return all
}

// keptCopies returns how many copies of a file a view must count, and how many it may count.
func (w *world) keptCopies(f *file) (least, most int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.computers[:len(w.members)] {
		if !w.serves(c.member, f) {
			continue
		}
		most++

		// After a removal, the last report of a stopped member may no longer prove its copy.
		mayBeUnproven := c.api == nil && !f.removed.IsZero()
		if !mayBeUnproven && !c.unknown[f.cid] {
			least++
		}
	}
	return least, most
}

// checkExact checks that each view of each running peer comes to count the copies on the nodes. A stopped
// member must have reported all its copies, and must still count.
func (w *world) checkExact() {
	var wrong []string
	for end := time.Now().Add(reportTime); ; time.Sleep(20 * time.Second) {
		wrong = nil
		for _, c := range w.online() {
			for _, v := range c.fileViews() {
				if least, most := w.keptCopies(v.file); v.copies < least || v.copies > most {
					wrong = append(wrong, fmt.Sprintf("%s of %s gives %s %d copies, want %d to %d", v.path, c, v.file.name, v.copies, least, most))
				}
			}
		}
		if len(wrong) == 0 || !time.Now().Before(end) {
			break
		}
	}
	w.failAll("exact", wrong)
}

// online returns the computers whose peers run.
func (w *world) online() []*computer {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(w.computers), func(c *computer) bool { return c.api == nil })
}

func (w *world) failAll(check string, wrong []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(wrong) > 0 {
		w.fail("%s: %s", check, strings.Join(wrong, "\n"))
	}
}
