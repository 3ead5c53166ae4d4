package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// remains is what still has the content of a withdrawn path.
type remains struct {
	Item    string             `json:"item"`
	Path    string             `json:"path"`
	Left    folders.Withdrawal `json:"left"`
	Removed []pinset.Pin       `json:"removed"`        // versions of the item in the trash
	Others  []pinset.Pin       `json:"removed_others"` // those of other items
	Holders []peer.ID          `json:"holders"`        // members that have Removed in their trash
	Unasked bool               `json:"unasked"`        // whether a member that is offline can have a removed version
	Traces  items.Traces       `json:"traces"`
}

func (w *withdrawal) findRemains(left folders.Withdrawal) (remains, error) {
	out := remains{Item: w.newest.Title(), Path: w.at.Path, Left: left}
	all, err := w.removedPins()
	if err != nil {
		return out, err
	}

	q := items.TraceQuery{Path: w.at.Path}
	for _, v := range left.Having {
		q.Versions.Own = append(q.Versions.Own, v.CID)
	}
	for _, r := range all {
		switch {
		case !isStored(r):
			out.Unasked = out.Unasked || w.isOwn(r) && r.NotAsked > 0
		case w.isOwn(r):
			q.Versions.Own = append(q.Versions.Own, r.Pin.CID)
		default:
			q.Versions.Other = append(q.Versions.Other, r.Pin.CID)
		}
	}
	out.Traces, err = restclient.Call(w.c.Context, w.running, items.FindTraces, q)

	for _, r := range all {
		switch {
		case !slices.ContainsFunc(out.Traces.Versions, r.Pin.CID.Equals):
		case w.isOwn(r):
			out.Removed = append(out.Removed, r.Pin)
			out.Holders = append(out.Holders, r.Holders...)
		default:
			out.Others = append(out.Others, r.Pin)
		}
	}
	slices.Sort(out.Holders)
	out.Holders = slices.Compact(out.Holders)
	return out, err
}

func (w *withdrawal) removedPins() (all []history.Removed, err error) {
	for r, err := range restclient.Stream(w.c.Context, w.running, history.ListRemoved, history.Query{}) {
		if err != nil {
			return nil, err
		}
		if r.WasRemoved() {
			all = append(all, r)
		}
	}
	return all, nil
}

func (w *withdrawal) isOwn(r history.Removed) bool { return r.Pin.ItemKey() == w.newest.ItemKey() }

// isStored reports whether a member that is online has the data of a removed pin.
func isStored(r history.Removed) bool { return len(r.Holders)+r.Garbage > 0 }

// report says what still has the content, and whose turn it is. had are the versions that had the path at first.
func (w *withdrawal) report(had []pinset.Pin, left folders.Withdrawal) error {
	r, err := w.findRemains(left)
	if err != nil {
		return err
	}
	if len(had)+len(r.Removed)+len(left.Unread)+r.Traces.Unsearched == 0 && !r.Unasked {
		return pinset.NotFound("no version of %q has %q, and neither has the trash", r.Item, r.Path).WithHint("%s", pinset.DoPinVersions.With(pinset.Name(r.Item)))
	}

	var lines []string
	say := func(format string, a ...any) { lines = append(lines, advise(w.c, format, a...)) }
	if len(left.Having)+len(left.Unread) == 0 {
		say("no version of %q has %q now; the newest is version %d", r.Item, r.Path, left.Newest.VersionNumber())
	}
	for _, t := range r.Traces.Files {
		say("the same content is still in %q, version %d", strings.TrimSuffix(t.Item+"/"+t.Path, "/"), t.Version)
	}
	for _, p := range r.Others {
		say("the same content is in the trash, in version %d of %q; to delete that: %s", p.VersionNumber(), p.Title(), pinset.DoTrashEmpty.With(p.CID))
	}
	if n := r.Traces.Unsearched; n > 0 {
		say("%s could not be searched for the same content; run this again when more members are online", count(n, "item"))
	}
	for _, s := range w.sharesOf(slices.Concat(r.Removed, left.Having)) {
		say("the share link to %q still shows it; to end it: %s", s.Name, pinset.DoShareRm.With(s.CID))
	}
	if a, err := restclient.Get(w.c.Context, w.running, members.GetAgreement); err == nil && len(a.Offline) > 0 {
		say("offline, and perhaps still with a copy: %s; run this again when they are back", w.names(a.Offline))
	}

	lines = append(lines, w.stepsToDelete(r)...)
	return cmp.Or(printResult(w.c, r, strings.Join(lines, "\n")), w.unfinished(left))
}

func (w *withdrawal) stepsToDelete(r remains) []string {
	if len(r.Removed) == 0 {
		return nil
	}
	gc := "  then each member with Kubo: ipfs repo gc"
	if len(r.Holders) == 0 {
		return []string{"it has left the trash, but a disk still has it. To delete it:", pinset.Advise("  each member: %s", pinset.DoGC).Advice, gc}
	}

	var cids []any
	for _, p := range r.Removed {
		cids = append(cids, p.CID)
	}
	return []string{
		fmt.Sprintf("it is still in the trash of %s, in %s. To delete that now:", w.names(r.Holders), count(len(r.Removed), "removed version")),
		advise(w.c, "  an admin: %s", pinset.DoTrashEmpty.With(cids...)),
		pinset.Advise("  then each other member: %s", pinset.DoTrashAccept).Advice, // without the --dir of this computer
		gc,
	}
}

func (w *withdrawal) unfinished(left folders.Withdrawal) error {
	switch {
	case len(left.Unread) > 0:
		return pinset.Errorf(pinset.KindUnavailable, "%s could not be read, and may still have %q", count(len(left.Unread), "version"), w.at.Path).
			WithHint("run the same command when more members are online")
	case len(left.Having) > 0 && len(left.WaitsFor) == 0:
		return pinset.Errorf(pinset.KindUnavailable, "%q is still in %s", w.at.Path, versionList(left.Having)).
			WithHint("an old version goes when it has expired, or its replacement has enough copies. Run the same command again in a few minutes")
	case len(left.Having) > 0:
		return pinset.Errorf(pinset.KindUnavailable, "%q stays in %s until the new versions have reached %s", w.at.Path, versionList(left.Having), w.names(left.WaitsFor)).
			WithHint("pinfold goes on by itself. To check, run the same command again")
	}
	return nil
}
