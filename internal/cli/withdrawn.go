package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func listWithdrawals(c *cli.Context, running *restclient.Client) error {
	all, err := running.Call(c.Context, items.ListWithdrawals, items.WithdrawalQuery{Search: searchTime})
	if err != nil {
		return err
	}
	return show(c, all, func(c *cli.Context, all []items.Withdrawal) {
		if len(all) == 0 {
			fmt.Fprintln(c.App.Writer, "nothing is withdrawn")
		}
		nameOf := namesOf(c, running)
		for _, w := range all {
			fmt.Fprintf(c.App.Writer, "%s\n  withdrawn by %s on %s, ID %s\n", oneLine(w.Item+"/"+w.Path), oneLine(nameOf(w.By)), w.At.Local().Format("2006-01-02 15:04"), oneLine(w.ID))
			for _, line := range remainsOf(c, running, w) {
				fmt.Fprintln(c.App.Writer, "  "+strings.ReplaceAll(line, "\n", "\n  "))
			}
		}
	})
}

// remainsOf says what still has withdrawn content, and whose turn it is.
func remainsOf(c *cli.Context, running *restclient.Client, w items.Withdrawal) (lines []string) {
	nameOf := namesOf(c, running)
	for _, line := range w.Remains(nameOf) {
		lines = append(lines, wrap(oneLine(line), 2))
	}

	// With one command for both, nobody would see what only the earlier ones have.
	for i, pins := range [][]pinset.Pin{w.Replaced, w.Earlier} {
		var cids []any
		for _, p := range pins {
			cids = append(cids, p.CID)
		}
		if len(cids) > 0 {
			lines = append(lines, advise(c, "to delete the %s now, an admin types: %s", []string{"replaced versions", "earlier ones"}[i], pinset.DoTrashEmpty.With(cids...)))
		}
	}
	if len(w.Replaced)+len(w.Earlier) > 0 { // without the --dir of this computer
		lines = append(lines, pinset.Advise("then each other member: %s\nthen each member with Kubo: ipfs repo gc", pinset.DoTrashAccept).Advice)
	} else if len(w.Holders) > 0 && len(w.Left.Having) == 0 {
		lines = append(lines, pinset.Advise("each of these members: %s\nor with Kubo: ipfs repo gc", pinset.DoGC).Advice)
	}
	return lines
}

func unfinished(w items.Withdrawal, nameOf func(peer.ID) string) error {
	switch left := w.Left; {
	case len(left.Unread) > 0:
		return pinset.Errorf(pinset.KindUnavailable, "%s could not be read, and may still have %q", count(len(left.Unread), "version"), w.Path).
			WithHint("pinfold goes on when more members are online. To check: %s", pinset.DoWithdraw)
	case len(left.WaitsFor) > 0:
		return pinset.Errorf(pinset.KindUnavailable, "%q stays in %s until the new versions have reached %s", w.Path, count(len(left.Having), "version"), joinNames(left.WaitsFor, nameOf)).
			WithHint("pinfold goes on by itself. To check: %s", pinset.DoWithdraw)
	case len(left.Removable) > 0:
		remove := []any{"--force"}
		for _, v := range left.Removable {
			remove = append(remove, v.CID)
		}
		if owner := left.Removable[0].Owner; owner != "" {
			remove = append([]any{"--owner", owner}, remove...)
		}
		return pinset.Errorf(pinset.KindConflict, "%q is still in %s in parts", w.Path, count(len(left.Removable), "version")).
			WithHint("to remove that, with all files that no other version has: %s", pinset.DoPinRm.With(remove...))
	case len(left.InParts) > 0:
		return pinset.Errorf(pinset.KindUnavailable, "%q stays out of new versions, but is still in %s in parts", w.Path, count(len(left.InParts), "version")).
			WithHint("add or scan the folder again. When that version is safe, repeat this command, which then offers to remove the older ones")
	case len(left.Having) > 0:
		return pinset.Errorf(pinset.KindUnavailable, "%q is still in %s", w.Path, count(len(left.Having), "version")).
			WithHint("an old version goes when it has expired, or its replacement has enough copies. To check: %s", pinset.DoWithdraw)
	}
	return nil
}

func joinNames(ids []peer.ID, nameOf func(peer.ID) string) string {
	var names []string
	for _, id := range ids {
		names = append(names, oneLine(nameOf(id)))
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}
