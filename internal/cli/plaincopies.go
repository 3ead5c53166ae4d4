package cli

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// maxOffered is the number of paths that are named for one plain item.
const maxOffered = 20

// offerPlainCopies names the plain items with files of a private one that is safe. On a terminal, it offers to withdraw these.
func offerPlainCopies(c *cli.Context, running *restclient.Client) error {
	all, err := running.Get(c.Context, privacy.ListOffers)
	if pinset.KindOf(err) == pinset.KindForbidden { // only the user may know
		return nil
	}

	for _, copies := range all {
		plain := copies.Version
		text := fmt.Sprintf("all members can read %s of your private %q in %q", count(copies.Files, "file"), copies.PrivateName, plain.Name)
		printProblem(c.App.ErrWriter, "warning", text)

		if len(copies.Paths[0]) == 0 {
			printProblem(c.App.ErrWriter, "hint", advise(c, "it has nothing else. To remove it: %s", pinset.DoPinRm.With("--all-versions", plain.CID)))
			continue
		}
		if asker(c) == nil || !agrees(c, "Withdraw them there?") {
			for _, path := range copies.Paths[:min(len(copies.Paths), maxOffered)] {
				printProblem(c.App.ErrWriter, "hint", advise(c, "to take them out: %s", pinset.DoWithdraw.With(pinset.Name(plain.Name+"/"+string(path)))))
			}
			continue
		}

		for _, path := range copies.Paths {
			o := withdrawOptions{selection: selection{owner: &plain.Owner}, copies: true, yes: true}
			if err := withdraw(c, running, o, plain.CID.String()+"/"+string(path)); err != nil {
				return err
			}
		}
	}
	return err
}
