package cli

import (
	"fmt"
	"os"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/pinset"
)

// recall lets a folder go on with the item, the patterns and the readers that it had on the user's earlier computer.
func (in input) recall(c *cli.Context) error {
	isOwnItem := !c.IsSet("to") && !c.IsSet("owner") && !c.Bool("wrap-with-directory") && !c.Bool("only-hash")
	if info, err := os.Stat(in.path); err != nil || !info.IsDir() || !isOwnItem || !hasPeerHere(c) {
		return nil //nolint:nilerr // the scan reports the error
	}
	running, err := connect(c)
	if err != nil {
		return nil //nolint:nilerr // the command fails later, when it has checked its arguments
	}

	all, err := running.Call(c.Context, privacy.RecallFolder, api.BodyOf(privacy.FolderPath{Path: []byte(in.path)}))
	i := slices.IndexFunc(all, func(r privacy.Recalled) bool {
		hasItsName := c.String("name") == "" || c.String("name") == r.Version.Name
		return hasItsName && r.Version.IsPrivate() == addsPrivate(c)
	})
	if i < 0 {
		return err
	}

	in.recalled = &all[i]
	return confirmChoices(c, all[i])
}

// confirmChoices asks once. Any writer can bring back an older record, so a script cannot agree to readers by silence.
func confirmChoices(c *cli.Context, r privacy.Recalled) error {
	text := "your earlier computer has added this folder with " + r.Text
	switch {
	case r.IsConfirmed:
		return nil
	case c.Bool("new-version"):
	case asker(c) != nil:
		if !asker(c)(fmt.Sprintf("%s.\nGo on with that item, in the same way?", wrap(oneLine(text), 0))) {
			return errNothingAdded.WithHint("for a new item, choose another name with --name")
		}
		return nil
	case len(r.Readers) > 0 && !c.IsSet("readers"):
		return pinset.Errorf(pinset.KindConflict, "%s", text).WithHint("to go on in the same way, add --new-version. Or name the readers with --readers")
	}
	printProblem(c.App.ErrWriter, "note", text+", and this one goes on with that")
	return nil
}

// confirmWithoutChoices asks before a folder continues an item whose patterns this computer cannot know.
func (in input) confirmWithoutChoices(c *cli.Context) error {
	if len(in.patterns) > 0 || c.Bool("unignore-all") || !in.tree.IsDir() {
		return nil
	}

	refusal := pinset.Errorf(pinset.KindConflict, "your earlier computer may have left files out of %q, and only its key opens those patterns", in.itemName(c)).
		WithCause(pinset.ErrClosedWithdrawals).
		WithHint("give this computer your sheet: %s\nOr give each pattern again with --ignore, or do without them: --unignore-all", pinset.DoKeyAdd.With("FILE"))
	if yes, err := askAboutFolder(c, refusal); yes || err != nil {
		return err
	}
	return refusal
}

// readers returns the value for the parameter of that name, or nil if they stay as they are.
func (in input) readers(c *cli.Context) *[]string {
	if _, named := privateChoice(c); named != nil || in.recalled == nil || len(in.recalled.Readers) == 0 {
		return named
	}
	return &in.recalled.Readers
}
