package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/spelling"
	"github.com/pinfold/pinfold/internal/storage/folder"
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

func withdraw(c *cli.Context, running *restclient.Client, s selection, arg string) error {
	at, _, err := findFolderAsTyped(c, running, s, arg)
	if err != nil {
		return err
	}
	w := &withdrawal{c: c, running: running, at: at}
	if err := w.findPath(); err != nil {
		return err
	}
	found, err := restclient.Call(c.Context, w.running, folders.GetWithdrawal, w.at)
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
		if err := w.ignoreInLaterAdds(); err != nil {
			return err
		}
		if found, err = w.run(); err != nil {
			return err
		}
	}
	return w.report(had, found)
}

// ignoreInLaterAdds keeps `add -r` on this computer from bringing the path back.
func (w *withdrawal) ignoreInLaterAdds() error {
	if !w.isAddedFolder() {
		return nil
	}
	change := follow.PatternChange{Item: w.newest.ID(), Ignore: []string{folder.PatternFor(w.at.Path)}}
	_, err := restclient.Call(w.c.Context, w.running, follow.Patterns, api.BodyOf(change))
	return err
}

// isAddedFolder reports whether this computer may have added the item from its disk.
func (w *withdrawal) isAddedFolder() bool {
	return w.newest.IsPersonal() && w.newest.Type().Purpose != pinset.PurposeSource && w.c.String("api") == ""
}

func isUnreplaced(v pinset.Pin) bool { return v.ReplacedBy() == "" }

// findPath names the item by its newest version, and spells the path's accents as the versions do.
func (w *withdrawal) findPath() error {
	versions, err := allVersionsOf(w.c, w.running, w.at.CID, &w.at.Owner)
	if len(versions) > 0 {
		w.newest = versions[len(versions)-1]
		w.at.CID, w.at.Owner = w.newest.CID, w.newest.Owner
	}
	if err != nil || !spelling.CanVary(w.at.Path) {
		return err
	}

	removed, err := w.removedPins()
	for _, r := range removed {
		if w.isOwn(r) && isStored(r) {
			versions = slices.Insert(versions, 0, r.Pin)
		}
	}
	_, w.at.Path, _ = strings.Cut(storedPath(w.c, w.running, w.at.CID.String()+"/"+w.at.Path, versions...), "/")
	return err
}

func (w *withdrawal) question(found folders.Withdrawal) string {
	text := fmt.Sprintf("This takes %q out of %s of %q, which get new CIDs.", w.at.Path, versionList(found.Having), w.newest.Title())
	if w.newest.IsFollowedFolder() || w.isAddedFolder() {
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
func (w *withdrawal) run() (left folders.Withdrawal, err error) {
	endpoint := folders.Withdraw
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
			fmt.Fprintf(w.c.App.ErrWriter, "waiting until the new versions have reached %s; the old ones go then, also after Ctrl-C\n", names)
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
