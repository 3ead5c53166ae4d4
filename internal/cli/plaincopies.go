package cli

import (
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// maxOffered is the number of commands that are shown for one plain item.
const maxOffered = 20

// offerPlainCopies names the plain items with files of a private one that is safe. On a terminal, it offers to withdraw these.
func offerPlainCopies(c *cli.Context, running *restclient.Client) error {
	all, err := running.Get(c.Context, privacy.ListOffers)
	if pinset.KindOf(err) == pinset.KindForbidden { // only the user may know
		return nil
	}

	for _, copies := range all {
		printProblem(c.App.ErrWriter, "warning", copies.Text)
		switch paths := copies.Paths; {
		case len(paths[0]) == 0:
			printProblem(c.App.ErrWriter, "hint", advise(c, "to remove it: %s", pinset.DoPinRm.With("--all-versions", copies.Version.CID)))
		case agrees(c, fmt.Sprintf("Withdraw that from all versions of %q?", copies.Version.Name)):
			if err := withdrawCopies(c, running, copies); err != nil {
				return err
			}
		default:
			for _, path := range paths[:min(len(paths), maxOffered)] {
				printProblem(c.App.ErrWriter, "hint", advise(c, "to take it out: %s", pinset.DoWithdraw.With(pinset.Name(copies.Version.Name+"/"+string(path)))))
			}
		}
	}
	return err
}

func withdrawCopies(c *cli.Context, running *restclient.Client, copies privacy.Copies) error {
	isSame := func(other privacy.Copies) bool { return other.Private == copies.Private && other.Plain == copies.Plain }
	for range copies.Paths {
		all, err := running.Get(c.Context, privacy.ListOffers) // each withdrawal replaces the newest version
		i := slices.IndexFunc(all, isSame)
		if i < 0 {
			return err
		}

		newest := all[i].Version
		o := withdrawOptions{selection: selection{owner: &newest.Owner}, copies: true, yes: true}
		if err := withdraw(c, running, o, newest.CID.String()+"/"+string(all[i].Paths[0])); err != nil {
			return err
		}
	}
	return nil
}
