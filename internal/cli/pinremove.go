package cli

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// removeOptions are the options of `pinfold pin rm`.
type removeOptions struct {
	selection
	allVersions, force, yes bool
	links                   string
}

func removeCommand() *cli.Command {
	var o removeOptions
	return &cli.Command{
		Name: "rm", Usage: "unpin CIDs, or remove files from a folder", ArgsUsage: "CID[/PATH] [CID[/PATH] …]",
		Description: "To protect you from mistakes, this fails if a large part of all items would\n" +
			"be removed within ten minutes. The limit is mass_removal in `pinfold policy\n" +
			"show`. For some time, `pinfold pin restore` brings removed items back.\n" +
			"A name stands for all versions, and the command asks before it removes several.\n" +
			"Only the member who follows a folder, or an admin, can remove its versions.\n\n" +
			"With a path, as in holiday/2019/beach.jpg, the item stays. It gets a new version\n" +
			"without that file or folder. An address that was pinned stands for its item.\n" +
			"With --all-versions, it is withdrawn from all versions: see `pinfold withdraw`.\n\n" +
			"With -, each line of standard input is an argument, and nothing is asked.\n\n" +
			"Example: pinfold pin rm CID",
		Flags: []cli.Flag{o.ownerFlag(), o.versionFlag(),
			&cli.BoolFlag{Name: "all-versions", Usage: "remove all versions, or a path from all versions", Destination: &o.allVersions},
			&cli.BoolFlag{Name: "yes", Usage: "do not ask what a script need not answer, or before a path leaves all versions", Destination: &o.yes},
			dropsFlag(),
			&cli.StringFlag{Name: "links", Usage: "`end|keep` the share links that would go on showing a removed path", DefaultText: "ask", Destination: &o.links},
			&cli.BoolFlag{Name: "force", Usage: "remove even a large part of all items, or a version with files that no other one has", Destination: &o.force}},
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error { return pinRemove(c, running, o) }),
	}
}

func pinRemove(c *cli.Context, running *restclient.Client, o removeOptions) error {
	args, err := allArguments(c)
	if err != nil || len(args) == 0 {
		return err
	}
	onlyFiles, err := removesFiles(c, running, o.selection, args)
	if err != nil {
		return err
	}
	if onlyFiles {
		return removeFromFolders(c, running, o, args)
	}

	act := items.Act{Action: items.Remove, Force: o.force, Drops: c.Bool("drops")}
	if o.force {
		act.Yes = []pinset.QuestionCode{items.OwnFiles, items.OwnEdits}
	}
	spelled := map[cid.Cid]string{}
	for _, arg := range args {
		act.Items = append(act.Items, items.Ref{Name: arg, Version: o.version, Owner: o.owner, AllVersions: o.allVersions})
		if id := parseCID(arg); id.Defined() {
			spelled[pinset.V1(id)] = id.String()
		}
	}

	plan, err := planAct(c, running, &act, o.yes)
	if err != nil {
		return err
	}
	if slices.Contains(plan.Missing, args[0]) {
		return notPinned(args[0], len(args) > 1)
	}

	note, last := trashNote, ""
	var gone []gateway.RemovedData
	_, err = forEach(running.Stream(c.Context, items.DoAct, api.BodyOf(act)), func(d items.Done) (err error) {
		p := d.Pin.Pin
		if p.IsNewRescue(time.Now()) {
			note = pinset.UndoNote
		}
		gone = append(gone, gateway.RemovedData{CID: p.CID})
		last = shownAddress(p)
		if !p.IsAlias() {
			last = cmp.Or(spelled[pinset.V1(p.CID)], last)
		}

		if c.Bool("json") {
			return printJSON(c, d.Pin)
		}
		_, err = fmt.Fprintf(c.App.Writer, "unpinned %s\n", last)
		return err
	})

	switch {
	case len(gone) == 0:
	case len(gone) == 1:
		mentionTrashWith(c, note, last)
	case len(args) == 1:
		mentionTrashWith(c, note, args[0])
	default:
		mentionTrashWith(c, note, "")
	}
	warnOfShares(c, running, gone...)
	if err == nil && len(plan.Missing) > 0 {
		return pinset.NotFound("the others were removed, but these are not pinned: %s", pinset.NamePaths(plan.Missing, len(plan.Missing)))
	}
	return err
}

func notPinned(arg string, isFirstOfMany bool) error {
	if !isFirstOfMany {
		return pinset.NotFound("%s is not pinned", arg).WithHint("%s", pinset.DoPinLs)
	}
	return pinset.NotFound("nothing was removed: %s is not pinned", arg).
		WithHint("if an earlier command was interrupted, leave out what it has removed. To list what is left: %s", pinset.DoPinLs)
}

// planAct gets the plan of an act, and the user's answers to its questions. With yes, the user passes those that a script may.
func planAct(c *cli.Context, running *restclient.Client, act *items.Act, yes bool) (items.Plan, error) {
	plan, err := running.Call(c.Context, items.PlanAct, api.BodyOf(*act))
	if err != nil {
		return plan, err
	}
	for _, w := range plan.Warnings {
		printProblem(c.App.ErrWriter, "warning", w)
	}

	act.Answer = plan.Answer
	for _, q := range plan.Questions {
		switch passes := q.ScriptMayPass && (yes || asker(c) == nil); {
		case !passes && q.Code == items.CopiesStay:
			if act.Copies = agrees(c, "Mind that "+oneLine(q.Text)+". Take that out, too?"); act.Copies {
				return planAct(c, running, act, yes)
			}
		case passes && !c.Bool("json") && q.Code == items.CopiesStay:
			printProblem(c.App.ErrWriter, "warning", q.Text+"; `pinfold withdraw --copies` takes that out, too")
		case passes && !c.Bool("json"):
			printProblem(c.App.ErrWriter, "warning", q.Text)
		case passes, agrees(c, "Mind that "+oneLine(q.Text)+". Go on?"):
		case q.Code == items.SeveralVersions:
			return plan, pinset.Errorf(pinset.KindConflict, "nothing was removed: %s", q.Text).
				WithHint("add --all-versions to remove all, or --version N to remove one. To list them: %s", pinset.DoPinVersions.With(pinset.Name(act.Items[0].Name)))
		case q.Code == items.OwnFiles:
			return plan, pinset.Errorf(pinset.KindConflict, "nothing was removed: %s", q.Text).WithHint("to remove it anyway, add --force")
		case q.Code == items.KeysLost:
			return plan, pinset.Errorf(pinset.KindRefused, "nothing has changed, because %s", q.Text).
				WithHint("give this computer the sheet of that key: %s\nTo withdraw anyway, run the command in a terminal", pinset.DoKeyAdd.With("FILE"))
		case asker(c) == nil:
			return plan, pinset.Errorf(pinset.KindRefused, "nothing has changed, because this needs your answer: %s", q.Text).WithHint("run the command in a terminal, or add --yes")
		default:
			return plan, errNoYes
		}
		act.Yes = append(act.Yes, q.Code)
	}
	return plan, nil
}

// confirmOwnerRemoval gets the user's answers to the questions about removing all items of a list or a source. A script may pass all of them.
func confirmOwnerRemoval(c *cli.Context, running *restclient.Client, owner string, yes bool) error {
	questions, err := running.Call(c.Context, items.PlanOwnerRemoval, items.OwnerQuery{Owner: owner})
	if err != nil {
		return err
	}

	for _, q := range questions {
		switch passes := yes || asker(c) == nil; {
		case passes && !c.Bool("json"):
			printProblem(c.App.ErrWriter, "warning", q.Text)
		case !passes && !agrees(c, "Mind that "+oneLine(q.Text)+". Go on?"):
			return errNoYes
		}
	}
	return nil
}

var errNoYes = pinset.Errorf(pinset.KindRefused, "nothing has changed, because you did not type yes")
