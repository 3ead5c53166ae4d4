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
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/text/spelling"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// withdrawOptions are the options of `pinfold withdraw`.
type withdrawOptions struct {
	selection
	copies, undo, yes bool
}

// searchTime is how long the peer searches other items for withdrawn content.
const searchTime = 30 * time.Second

func withdrawCommand() *cli.Command {
	var o withdrawOptions
	return &cli.Command{
		Name: "withdraw", Usage: "take a file out of all versions of an item, for good", ArgsUsage: "[NAME/PATH]",
		Description: "The versions that have the file or folder get replacements without it, and its\n" +
			"share links end. No scan, add, merge or restore brings its content back into\n" +
			"the item, under any name. The file stays on your own disk.\n\n" +
			"Without an argument, this lists the withdrawals, and says where their content\nremains.\n\n" +
			"Example: pinfold withdraw Photos/private/tax.pdf",
		Flags: []cli.Flag{o.ownerFlag(),
			&cli.BoolFlag{Name: "copies", Usage: "also take out the item's other files with the same content", Destination: &o.copies},
			&cli.BoolFlag{Name: "undo", Usage: "end a withdrawal, so that its content can be added again", Destination: &o.undo},
			&cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "do not ask; a script needs this", Destination: &o.yes}},
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			switch {
			case o.undo:
				return undoWithdrawal(c, running, c.Args().First())
			case c.Args().Present():
				return withdraw(c, running, o, c.Args().First())
			}
			if err := listWithdrawals(c, running); err != nil {
				return err
			}
			return offerPlainCopies(c, running)
		}),
	}
}

func withdraw(c *cli.Context, running *restclient.Client, o withdrawOptions, arg string) error {
	at, newest, err := findToWithdraw(c, running, o.selection, arg)
	if err != nil {
		return err
	}

	act := items.Act{Action: items.Withdraw, Items: []items.Ref{{Name: at.CID.String(), Owner: &at.Owner}}, RawPath: []byte(at.Path), Copies: o.copies}
	if o.yes {
		act.Yes = []pinset.QuestionCode{items.Withdraws}
	}
	if _, err := planAct(c, running, &act, o.yes); err != nil {
		return err
	}
	if _, err := forEach(running.Stream(c.Context, items.DoAct, api.BodyOf(act)), func(items.Done) error { return nil }); err != nil {
		return err
	}

	running.Notify = nil
	describe := func(search time.Duration) (w items.Withdrawal, err error) {
		all, err := running.Call(c.Context, items.ListWithdrawals, items.WithdrawalQuery{Item: newest.ID().String(), Search: search})
		for _, other := range all {
			if cmp.Or(string(other.RawPath), other.Path) == strings.Trim(at.Path, "/") {
				w = other
			}
		}
		return w, err
	}
	if err := awaitReplacements(c, running, describe); err != nil {
		return err
	}

	if err := offerToRemove(c, running, describe, o.yes); err != nil {
		return err
	}

	w, err := describe(searchTime)
	if err != nil {
		return err
	}
	err = printResult(c, w, strings.Join(remainsOf(c, running, w), "\n"))
	if err == nil && !o.yes && asker(c) != nil {
		err = offerToDelete(c, running, w)
	}
	return cmp.Or(err, unfinished(w, namesOf(c, running)))
}

// findToWithdraw names the item by its newest version, and spells the path's accents as the versions do.
func findToWithdraw(c *cli.Context, running *restclient.Client, s selection, arg string) (at api.FolderChange, newest pinset.Pin, err error) {
	if at, _, err = findFolderAsTyped(c, running, s, arg); err != nil {
		return at, newest, err
	}
	versions, err := allVersionsOf(c, running, at.CID, &at.Owner)
	if err != nil {
		return at, newest, err
	}

	newest = versions[len(versions)-1]
	at.CID, at.Owner = newest.CID, newest.Owner
	if spelling.CanVary(at.Path) {
		_, err = forEach(trashed(c, running, history.Query{}), func(r history.Removed) error {
			if r.Pin.ItemKey() == newest.ItemKey() {
				versions = slices.Insert(versions, 0, r.Pin)
			}
			return nil
		})
		_, at.Path, _ = strings.Cut(storedPath(c, running, at.CID.String()+"/"+at.Path, versions...), "/")
	}
	return at, newest, err
}

// awaitReplacements returns when the old versions are gone, or wait only for members that are offline.
func awaitReplacements(c *cli.Context, running *restclient.Client, describe func(time.Duration) (items.Withdrawal, error)) error {
	said := ""
	idle := time.Duration(0) // how long no member that is online has been awaited
	for pause := (wait.Backoff{First: 100 * time.Millisecond, Max: 2 * time.Second}); ; {
		w, err := describe(0)
		if err != nil || len(w.Left.Having) == 0 {
			return err
		}

		a, err := running.Get(c.Context, members.GetAgreement)
		isOnline := func(id peer.ID) bool { return !slices.Contains(a.Offline, id) }
		isStuck := slices.ContainsFunc(w.Left.Having, func(v pinset.Pin) bool { return v.ReplacedBy() == "" })
		if err != nil || isStuck || idle > 3*time.Second {
			return err
		}
		if names := joinNames(w.Left.WaitsFor, namesOf(c, running)); names != said && names != "" {
			said = names
			fmt.Fprintf(c.App.ErrWriter, "waiting until the new versions have reached %s; the old ones go then, also after Ctrl-C\n", names)
		}

		next := pause.Next()
		idle += next
		if slices.ContainsFunc(w.Left.WaitsFor, isOnline) {
			idle = 0
		}
		if err := wait.Sleep(c.Context, next); err != nil {
			return err
		}
	}
}

// offerToRemove removes the versions in parts that can go, if the user agrees. A script keeps them if they have files of their own.
func offerToRemove(c *cli.Context, running *restclient.Client, describe func(time.Duration) (items.Withdrawal, error), yes bool) error {
	w, err := describe(0)
	if err != nil || len(w.Left.Removable) == 0 {
		return err
	}

	act := items.Act{Action: items.Remove}
	var numbers []int
	for _, v := range w.Left.Removable {
		act.Items = append(act.Items, items.Ref{Name: v.CID.String(), Owner: &v.Owner})
		numbers = append(numbers, v.VersionNumber())
	}
	question := "A later version without it is safe. Remove " + oneLine(pinset.NameVersions(strconv.Quote(w.Item), numbers...)) + "?"
	if only := w.Left.OnlyThere; only != "" {
		question += " No other version has " + oneLine(only) + "."
		yes = false
	}
	if !yes && !agrees(c, question) {
		return nil
	}

	act.Yes = []pinset.QuestionCode{items.OwnFiles, items.OwnEdits}
	if _, err := planAct(c, running, &act, yes); err != nil {
		return err
	}
	_, err = forEach(running.Stream(c.Context, items.DoAct, api.BodyOf(act)), func(items.Done) error { return nil })
	return err
}

// offerToDelete asks an admin whether the removed versions with the content should go for good.
func offerToDelete(c *cli.Context, running *restclient.Client, w items.Withdrawal) error {
	if self, err := running.Self(c.Context); err != nil || self.Role != "admin" {
		return err
	}

	earlier := fmt.Sprintf("The trash also has %s with it, which somebody has removed earlier.", count(len(w.Earlier), "version"))
	if w.OnlyEarlier != "" {
		earlier += " Nothing else has " + oneLine(w.OnlyEarlier) + "."
	}
	for _, row := range []struct {
		pins []pinset.Pin
		text string
	}{{w.Replaced, "The replaced versions are in the trash, and have nothing else of their own."}, {w.Earlier, earlier}} {
		if len(row.pins) == 0 || !agrees(c, row.text+" Delete them for good, and ask the other members to?") {
			continue
		}
		var q history.EmptyQuery
		for _, p := range row.pins {
			q.Keys = append(q.Keys, p.Key())
		}
		if err := emptyAndReport(c, running, q); err != nil {
			return err
		}
	}
	return nil
}

func undoWithdrawal(c *cli.Context, running *restclient.Client, arg string) error {
	all, err := running.Call(c.Context, items.ListWithdrawals, items.WithdrawalQuery{})
	all = slices.DeleteFunc(all, func(w items.Withdrawal) bool {
		return w.ID != arg && !spelling.Alike(w.Item+"/"+cmp.Or(string(w.RawPath), w.Path), strings.TrimRight(arg, "/"))
	})
	switch {
	case err != nil:
		return err
	case len(all) == 0:
		return pinset.NotFound("there is no withdrawal %q", arg).WithHint("give NAME/PATH or the ID, as in: %s", pinset.DoWithdraw)
	case slices.ContainsFunc(all, func(w items.Withdrawal) bool { return w.ItemID != all[0].ItemID }):
		return pinset.Errorf(pinset.KindConflict, "several items have the name %q", all[0].Item).WithHint("give the ID, as in: %s", pinset.DoWithdraw)
	}

	for _, w := range all {
		if err := running.Do(c.Context, items.UndoWithdrawal, items.UndoQuery{ID: w.ID}); err != nil {
			return err
		}
	}
	return printDone(c, fmt.Sprintf("%q is no longer withdrawn; the next add or scan of its folder brings it back", all[0].Item+"/"+all[0].Path))
}
