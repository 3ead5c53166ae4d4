package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/browse"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/shell"
	"github.com/pinfold/pinfold/internal/spelling"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// withdrawal is `pinfold pin rm NAME/PATH --all-versions`.
type withdrawal struct {
	c       *cli.Context
	running *restclient.Client
	at      api.FolderChange
	newest  pinset.Pin
}

func withdraw(c *cli.Context, running *restclient.Client, arg string) error {
	at, _, err := findFolder(c, running, arg)
	if err != nil {
		return err
	}
	w := &withdrawal{c: c, running: running, at: at}
	paths, err := w.spellings()
	for _, w.at.Path = range paths {
		if err == nil {
			err = w.withdrawPath()
		}
	}
	return err
}

// spellings returns the paths under which the versions have what was typed: a Mac spells accents in its own way.
func (w *withdrawal) spellings() (paths []string, err error) {
	versions, err := w.findNewest()
	if err != nil || !spelling.CanVary(w.at.Path) {
		return []string{w.at.Path}, err
	}

	removed, err := w.removedVersions()
	for _, v := range append(versions, removed...) {
		stored := storedPath(w.c, w.running, v.CID.String()+"/"+w.at.Path)
		if _, path, _ := strings.Cut(stored, "/"); !slices.Contains(paths, path) && !lacksPath(browse.Mark(w.c.Context, browse.Files), w.running, stored) {
			paths = append(paths, path)
		}
	}
	if len(paths) == 0 {
		paths = []string{w.at.Path}
	}
	return paths, err
}

func (w *withdrawal) withdrawPath() error {
	c := w.c
	found, err := restclient.Call(c.Context, w.running, cluster.GetWithdrawal, w.at)
	if err != nil {
		return err
	}

	had := found.Having
	if slices.ContainsFunc(had, isUnreplaced) {
		if err := insist(c, w.question(found)); err != nil {
			return err
		}
	}
	if len(had) > 0 {
		if found, err = w.run(); err != nil {
			return err
		}
	}
	return w.report(had, found)
}

func isUnreplaced(v pinset.Pin) bool { return v.ReplacedBy() == "" }

// findNewest names the item by its newest version, and returns all.
func (w *withdrawal) findNewest() ([]pinset.Pin, error) {
	versions, err := allVersionsOf(w.c, w.running, w.at.CID, &w.at.Owner)
	if len(versions) > 0 {
		w.newest = versions[len(versions)-1]
		w.at.CID, w.at.Owner = w.newest.CID, w.newest.Owner
	}
	return versions, err
}

func (w *withdrawal) question(found cluster.Withdrawal) string {
	text := fmt.Sprintf("This takes %q out of %s of %q, which get new CIDs.", w.at.Path, versionList(found.Having), w.newest.Title())
	if w.newest.IsFollowedFolder() {
		text += " It stays on your disk, and is ignored from now on."
	}
	for _, s := range w.sharesOf(found.Having) {
		if !s.Latest {
			text += fmt.Sprintf(" The share link to %q will end.", s.Name)
		}
	}
	return text + " Go on?"
}

func versionList(versions []pinset.Pin) string {
	var numbers []string
	for _, v := range versions {
		numbers = append(numbers, strconv.Itoa(v.VersionNumber()))
	}
	return map[bool]string{false: "version ", true: "the versions "}[len(numbers) > 1] + strings.Join(numbers, ", ")
}

// sharesOf returns the links that show the path of some versions.
func (w *withdrawal) sharesOf(versions []pinset.Pin) (all []gateway.Share) {
	for _, v := range versions {
		list, _ := restclient.Call(w.c.Context, w.running, gateway.ListShowing, gateway.RemovedData{CID: v.CID, Path: w.at.Path}) // the token of an owner sees no links
		for _, s := range list.Shares {
			if !slices.ContainsFunc(all, func(other gateway.Share) bool { return other.CID == s.CID }) {
				all = append(all, s)
			}
		}
	}
	return all
}

// run repeats the request until the old versions are gone, or wait only for members that are offline.
func (w *withdrawal) run() (left cluster.Withdrawal, err error) {
	endpoint := cluster.Withdraw
	if w.newest.Type().Purpose == pinset.PurposeSource {
		endpoint = follow.Withdraw
	}
	w.running.Notify = nil

	said := ""
	for pause := (wait.Backoff{First: 100 * time.Millisecond, Max: 5 * time.Second}); ; {
		if left, err = restclient.Call(w.c.Context, w.running, endpoint, w.at); err != nil || len(left.Having) == 0 {
			return left, err
		}
		w.at.CID, w.at.Owner = left.Newest.CID, left.Newest.Owner

		a, err := restclient.Get(w.c.Context, w.running, members.GetAgreement)
		isOnline := func(id peer.ID) bool { return !slices.Contains(a.Offline, id) }
		if err != nil || slices.ContainsFunc(left.Having, isUnreplaced) || !slices.ContainsFunc(left.WaitsFor, isOnline) && said != "" {
			return left, err
		}
		if names := cmp.Or(w.names(left.WaitsFor), "the members"); names != said {
			said = names
			fmt.Fprintf(w.c.App.ErrWriter, "waiting until %s have the new versions; the old ones go then, also after Ctrl-C\n", names)
		}
		if err := wait.Sleep(w.c.Context, pause.Next()); err != nil {
			return left, err
		}
	}
}

func (w *withdrawal) names(ids []peer.ID) string {
	var names []string
	for p, err := range w.running.KnownPeers(w.c.Context) {
		if err == nil && slices.Contains(ids, p.ID) {
			names = append(names, oneLine(cmp.Or(p.Name, p.ID.String())))
		}
	}
	return strings.Join(names, ", ")
}

// report says what still has the content, and whose turn it is. had are the versions that had the path at first.
func (w *withdrawal) report(had []pinset.Pin, left cluster.Withdrawal) error {
	c := w.c
	removed, err := w.removedVersions()
	if err != nil {
		return err
	}
	q := cluster.TraceQuery{Path: w.at.Path}
	for _, v := range slices.Concat(removed, left.Having) {
		q.Versions = append(q.Versions, v.CID)
	}
	traces, err := restclient.Call(c.Context, w.running, cluster.FindTraces, q)
	if err != nil {
		return err
	}
	removed = slices.DeleteFunc(removed, func(v pinset.Pin) bool { return !slices.ContainsFunc(traces.Versions, v.CID.Equals) })
	name := w.newest.Title()
	if len(had)+len(removed)+len(left.Unread) == 0 {
		return pinset.NotFound("no version of %q has %q, and neither has the trash", name, w.at.Path).WithHint("%s", pinset.DoPinVersions.With(shell.Quote(name)))
	}

	var lines []string
	say := func(format string, a ...any) { lines = append(lines, advise(c, format, a...)) }
	if len(left.Having)+len(left.Unread) == 0 {
		say("no version of %q has %q now", name, w.at.Path)
	}
	for _, t := range traces.Files {
		say("the same content is still in %q, version %d", strings.TrimSuffix(t.Item+"/"+t.Path, "/"), t.Version)
	}
	if traces.Unsearched > 0 {
		say("%s could not be searched for the same content", count(traces.Unsearched, "item"))
	}
	for _, s := range w.sharesOf(slices.Concat(removed, left.Having)) {
		say("the share link to %q still shows it; to end it: %s", s.Name, pinset.DoShareRm.With(s.CID))
	}
	if a, err := restclient.Get(c.Context, w.running, members.GetAgreement); err == nil && len(a.Offline) > 0 {
		say("%s will hear of this when they are online again", w.names(a.Offline))
	}
	if len(removed) > 0 {
		say("the trash still has it, in %s. To delete that now:", count(len(removed), "removed version"))
		say("  an admin: %s", pinset.DoTrashEmpty.With(cidsOf(removed)...))
		say("  then each other member: %s", pinset.DoTrashAccept)
		say("  then each member with Kubo: ipfs repo gc")
	}

	fields := map[string]any{"item": name, "path": w.at.Path, "left": left, "removed": removed, "traces": traces}
	return cmp.Or(printResult(c, fields, strings.Join(lines, "\n")), w.unfinished(left))
}

func cidsOf(pins []pinset.Pin) (cids []any) {
	for _, p := range pins {
		cids = append(cids, p.CID)
	}
	return cids
}

func (w *withdrawal) removedVersions() (versions []pinset.Pin, err error) {
	seen := cid.NewSet()
	for r, err := range restclient.Stream(w.c.Context, w.running, history.ListRemoved, history.Query{}) {
		if err != nil {
			return nil, err
		}
		if r.Change == "" && r.Pin.ItemKey() == w.newest.ItemKey() && seen.Visit(r.Pin.CID) {
			versions = append(versions, r.Pin)
		}
	}
	return versions, nil
}

func (w *withdrawal) unfinished(left cluster.Withdrawal) error {
	switch {
	case len(left.Unread) > 0:
		return pinset.Errorf(pinset.KindUnavailable, "%s could not be read, and may still have %q", count(len(left.Unread), "version"), w.at.Path).
			WithHint("run the same command when more members are online")
	case len(left.Having) > 0:
		return pinset.Errorf(pinset.KindUnavailable, "%q stays in %s until %s have the new versions", w.at.Path, versionList(left.Having), cmp.Or(w.names(left.WaitsFor), "enough members")).
			WithHint("pinfold goes on by itself. To check, run the same command again")
	}
	return nil
}
