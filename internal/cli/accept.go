package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/internal/text/spelling"
	"github.com/pinfold/pinfold/pinset"
)

func acceptCommand() *cli.Command {
	return &cli.Command{
		Name: "accept", Usage: "save the files that members have sent for your folder", ArgsUsage: "NAME [PATH …]",
		Description: "Lists the files in the inbox, saves them in the folder, and scans it. With\n" +
			"paths, it saves only those. Nothing is overwritten: a taken name gets a number.\n\n" +
			"Example: pinfold follow accept Photos",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "dry-run", Usage: "only list the files"},
			&cli.BoolFlag{Name: "decline", Usage: "save only the given paths, if any, and let the rest go to the trash"},
			&cli.BoolFlag{Name: "hidden", Usage: "also save hidden files and symbolic links", DefaultText: "ask"},
			&cli.BoolFlag{Name: "yes", Usage: "do not ask, except about hidden files and symbolic links"},
		},
		Action: withPeer(followAccept),
	}
}

func followAccept(c *cli.Context, running *restclient.Client) error {
	name := storedSourceName(c, running, c.Args().First())
	if err := checkSourceName(name); err != nil {
		return err
	}
	files, err := running.Call(c.Context, follow.ListInbox, follow.InboxQuery{Name: name})
	if err != nil {
		return err
	}

	r, err := chooseFromInbox(c, name, files)
	if err != nil {
		return err
	}
	if c.Bool("dry-run") || len(r.Save)+len(r.Decline) == 0 {
		return show(c, files, printInbox)
	}
	if asker(c) != nil && !c.Bool("yes") {
		printInbox(c, planned(files, r))
		if !asker(c)("Do that? What you decline goes to the trash.") {
			return pinset.Errorf(pinset.KindRefused, "nothing has changed").WithHint("to choose files, name them: %s", pinset.DoFollowAccept.With(shell.Quote(name), "PATH"))
		}
	}

	send := func() ([]follow.InboxFile, error) {
		defer showWork(c, running, pinset.WorkScan, name)()
		return running.Call(c.Context, follow.Accept, api.BodyOf(r))
	}
	after, err := send()
	if errors.Is(err, pinset.ErrRiskyFiles) {
		if r.Risky, _ = askAboutFolder(c, err); !r.Risky { // without an answer, they go on waiting
			isRisky := func(id string) bool {
				return slices.ContainsFunc(files, func(f follow.InboxFile) bool { return f.ID == id && f.IsRisky })
			}
			r.Save = slices.DeleteFunc(r.Save, isRisky)
			defer printProblem(c.App.ErrWriter, "note", "hidden files and symbolic links still wait; save them with --hidden, or let them go with --decline")
		}
		after, err = send()
	}
	if err != nil {
		return err
	}
	wasDone := func(f follow.InboxFile) bool {
		return f.State != follow.FileWaiting && f.State != follow.FileLeftOut && slices.ContainsFunc(files, func(old follow.InboxFile) bool { return old.ID == f.ID && old.State == f.State })
	}
	return show(c, slices.DeleteFunc(after, wasDone), printInbox)
}

// planned returns the files that a request names, with what it does to them in place of their state.
func planned(files []follow.InboxFile, r follow.AcceptRequest) (named []follow.InboxFile) {
	for _, f := range files {
		switch {
		case slices.Contains(r.Decline, f.ID):
			f.State = "decline"
		case !slices.Contains(r.Save, f.ID):
			continue
		case f.IsRisky && !r.Risky:
			f.State = "ask"
		default:
			f.State = "save"
		}
		named = append(named, f)
	}
	return named
}

// chooseFromInbox returns the request that the arguments stand for.
func chooseFromInbox(c *cli.Context, name string, files []follow.InboxFile) (follow.AcceptRequest, error) {
	r := follow.AcceptRequest{Name: name, Risky: c.Bool("hidden")}
	paths := c.Args().Tail()
	contains := func(path string, f follow.InboxFile) bool {
		names := strings.Split(f.Path, "/")
		path = strings.Trim(path, "/")
		return spelling.Alike(path, strings.Join(names[:min(len(names), strings.Count(path, "/")+1)], "/"))
	}
	for _, path := range paths {
		if !slices.ContainsFunc(files, func(f follow.InboxFile) bool { return contains(path, f) }) {
			return r, pinset.NotFound("the inbox has no %q", path).WithHint("list its files: %s", pinset.DoFollowAccept.With("--dry-run", shell.Quote(name)))
		}
	}

	for _, f := range files {
		isChosen := slices.ContainsFunc(paths, func(path string) bool { return contains(path, f) }) || len(paths) == 0 && !c.Bool("decline")
		switch {
		case f.State == follow.FileWaiting && isChosen:
			r.Save = append(r.Save, f.ID)
		case c.Bool("decline") && (f.State == follow.FileWaiting || f.State == follow.FileLeftOut):
			r.Decline = append(r.Decline, f.ID)
		}
	}
	return r, nil
}

func printInbox(c *cli.Context, files []follow.InboxFile) {
	if len(files) == 0 {
		_, _ = fmt.Fprintln(c.App.Writer, "no files wait in the inbox")
	}
	for _, f := range files {
		_, _ = fmt.Fprintf(c.App.Writer, "%-8s  %9s  %s\n", f.State, pinset.FormatSize(f.Size), oneLine(f.Path+"  ("+f.Remark()+")"))
	}
}

func dropsFlag() cli.Flag {
	return &cli.BoolFlag{Name: "drops", Usage: "also remove the files that wait in the inbox of a removed folder"}
}

// askAboutInbox reports whether the user wants to remove the drops of a source with it.
func askAboutInbox(c *cli.Context, running *restclient.Client, name string) bool {
	sources, _ := running.Get(c.Context, follow.List) // after an error, the drops stay
	i := slices.IndexFunc(sources, func(s follow.Source) bool { return (s.Name == name || s.Item == name) && s.Inbox != nil })
	if i < 0 {
		return false
	}

	text := oneLine(cmp.Or(sources[i].Inbox.Text, "its inbox has files"))
	if asker(c) != nil {
		return agrees(c, text+". Remove them, too? With no, they stay as items of their own.")
	}
	printProblem(c.App.ErrWriter, "note", text+"; they stay as items of their own")
	return false
}
