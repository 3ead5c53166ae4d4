package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func pinRemove(c *cli.Context, running *restclient.Client) error {
	args, err := allArguments(c)
	if err != nil {
		return err
	}
	onlyFiles, err := removesFiles(c, running, args)
	if err != nil {
		return err
	}
	if onlyFiles {
		return removeFromFolders(c, running, args)
	}

	u := unpinner{c: c, running: running}
	tasks, err := u.plan(args)
	if err != nil || len(tasks) == 0 {
		return err
	}

	note := trashNote
	if slices.ContainsFunc(u.removals, func(r removal) bool { return r.pin.IsNewRescue(time.Now()) }) {
		note = pinset.UndoNote
		if err := confirmRescueRemoval(c, running); err != nil {
			return err
		}
	}

	// The peer compares the total with its limit at the first removal. If that fails, nothing is removed.
	switch err := tasks[0].send(); {
	case err == nil:
	case len(tasks) == 1 || c.Context.Err() != nil:
		return err
	case pinset.KindOf(err) == pinset.KindNotFound:
		return pinset.NotFound("nothing was removed: %s", pinset.Message(err)).
			WithHint("if an earlier command was interrupted, leave out what it has removed. To list what is left: %s", pinset.DoPinLs)
	default:
		return pinset.Wrap(pinset.KindOf(err), err, "nothing was removed")
	}
	tasks[0].send = func() error { return nil }
	err = runTasks(c, running, "removing", tasks)

	switch {
	case len(tasks) == 1:
		mentionTrashWith(c, note, u.last)
	case len(args) == 1:
		mentionTrashWith(c, note, args[0])
	default:
		mentionTrashWith(c, note, "")
	}
	warnOfShares(c, running, u.gone...)
	return err
}

// unpinner removes the items that the arguments of pin rm name.
type unpinner struct {
	c        *cli.Context
	running  *restclient.Client
	removals []removal

	gone []gateway.RemovedData
	last string // address of the last pin that was removed
}

type removal struct {
	pinset.Removal
	arg      string
	pin      pinset.Pin // zero if there is none, which the removal itself reports
	versions int        // number of versions of its item
}

// plan resolves all arguments, and removes nothing yet.
func (u *unpinner) plan(args []string) (tasks []task, err error) {
	bar := newProgressBar(u.c, "checking", -1)
	defer bar.Clear()
	for i, arg := range args {
		if !parseCID(arg).Defined() { // a name can lead to a question or a warning
			bar.Clear()
		}
		found, err := findRemovals(u.c, u.running, arg)
		if err != nil {
			return nil, err
		}
		for _, r := range found {
			u.removals = append(u.removals, u.describe(arg, r))
		}
		if len(args) > 1 {
			bar.countItems(i+1, len(args))
		}
	}

	named := map[cid.Cid]bool{}
	for i, r := range u.removals {
		r.Force = u.c.Bool("force")
		if i == 0 {
			r.Batch = uint64(len(u.removals))
		}

		// Whether a version has files of its own depends on which others are left.
		t := u.task(r)
		if r.versions > 1 || named[pinset.V1(r.CID)] {
			t.pace = inTurn
		}
		named[pinset.V1(r.CID)] = true
		tasks = append(tasks, t)
	}
	return tasks, nil
}

func (u *unpinner) describe(arg string, r pinset.Removal) removal {
	versions, _ := allVersionsOf(u.c, u.running, r.CID, &r.Owner) // the removal itself reports a missing pin
	out := removal{Removal: r, arg: arg, versions: len(versions)}
	if i := slices.IndexFunc(versions, func(p pinset.Pin) bool { return pinset.V1(p.CID) == pinset.V1(r.CID) }); i >= 0 {
		out.pin = versions[i]
	}
	return out
}

func (u *unpinner) task(r removal) task {
	var removed api.Pin
	send := func() (err error) {
		if r.versions > 1 {
			err = confirmRemoval(u.c, u.running, r.Removal)
		}
		if err == nil {
			removed, err = u.running.Unpin(u.c.Context, r.Removal)
		}
		return err
	}

	print := func() error {
		u.gone = append(u.gone, gateway.RemovedData{CID: r.CID})
		u.last = r.CID.String() // as the user has spelled it
		if removed.IsAlias() {
			u.last = shownAddress(removed.Pin)
		}
		if u.c.Bool("json") {
			return printJSON(u.c, removed)
		}
		_, err := fmt.Fprintf(u.c.App.Writer, "unpinned %s\n", u.last)
		return err
	}
	return task{arg: r.arg, send: send, print: print}
}
