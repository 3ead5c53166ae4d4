package cli

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/volunteer"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

func followCommand() *cli.Command {
	force := &cli.BoolFlag{Name: "force", Usage: "accept what the source has lost, or an IPNS record with a lower number"}
	renews := &cli.IntFlag{Name: "renews", Usage: "expect the source to replace up to `N` files a day, as with nightly dumps", DefaultText: "2"}

	// A new option of a pin is not one of a source, because older versions would refuse to scan that source.
	ofSources := []string{"replication", "replication-min", "replication-max", "tags", "on", "meta", "priority", "split", "raid"}
	options := slices.DeleteFunc(pinFlags(), func(f cli.Flag) bool { return !slices.Contains(ofSources, f.Names()[0]) })

	return &cli.Command{
		Name: "follow", Usage: "keep a folder, an IPNS name or a node while it changes",
		Subcommands: []*cli.Command{{
			Name: "add", Usage: "follow a source", ArgsUsage: "SOURCE",
			Description: "SOURCE is a folder on this computer, /ipns/NAME, mfs:/PATH, node (all that\n" +
				"you have pinned on your IPFS node) or node:ADDRESS (the API of any Kubo).\n" +
				"For list:/ipns/NAME, see `pinfold volunteer --help`.\n" +
				"A folder keeps its dates, permissions and hidden files, except secrets.\n" +
				"Adding a source again changes only the options that you give.\n" +
				"On your new computer, a folder first gets the files that it lacks, and then\n" +
				"goes on with its old options. No file is overwritten.\n" +
				"A folder keeps its last 3 versions, and one for each of the last 7 days,\n" +
				"12 months and all years. A new source with any --keep option gets only those\n" +
				"that you give. Later, each changes its own period, and 0 removes that.\n\n" +
				"Example: pinfold follow add ~/Photos",
			Flags: append([]cli.Flag{
				&cli.StringFlag{Name: "name", Usage: "name the source and its versions `NAME`"},
				&cli.IntFlag{Name: "keep-last", Aliases: []string{"keep"}, Usage: "keep the newest `N` versions", DefaultText: "3"},
				periodFlag("hourly", "hours", "none"), periodFlag("daily", "days", "7"), periodFlag("weekly", "weeks", "none"),
				periodFlag("monthly", "months", "12"), periodFlag("yearly", "years", "unlimited"),
				&cli.StringFlag{Name: "keep-within", Usage: "keep all versions within this `TIME` before the newest, as in 1y6m (months) or 2d12h", DefaultText: "none"},
				optionalDurationFlag("hold", "7 days", "keep older versions and removed items for this `TIME`, as in 30d"),
				&cli.StringFlag{Name: "every", Usage: "scan the source after this `TIME`, as in 30m or 1d; never leaves it to follow sync",
					DefaultText: "names 10 minutes, folders 1 hour, MFS 1 minute"},
				&cli.StringFlag{Name: "auth", Usage: "`SECRET` for the API of a node, as in bearer:TOKEN", EnvVars: []string{"PINFOLD_NODE_AUTH"}},
				&cli.BoolFlag{Name: "once", Usage: "scan only now, and do not remember the source"},
				&cli.StringFlag{Name: "from", Usage: "on a new computer, bring back the version with this `CID`", DefaultText: "the newest"},
				&cli.BoolFlag{Name: "new-version", Usage: "continue a stopped item without asking, even from another folder"},
				&cli.BoolFlag{Name: "yes", Usage: "do not ask before files and readers are brought back"},
				&cli.BoolFlag{Name: "accept", Usage: "save the visible files that confirmed members send for the folder, without asking"},
				&cli.BoolFlag{Name: "files", Usage: "for a node: also follow what it has under Files (its MFS)", DefaultText: "ask"},
				&cli.BoolFlag{Name: "repin", Usage: "for a new Kubo: first pin again what the cluster has saved of the earlier one", DefaultText: "ask"},
				timeoutFlag(), force, renews,
			}, slices.Concat(privateFlags(), folderFlags(), options)...),
			Action: withPeer(followAdd),
		}, {
			Name: "ls", Usage: "list the sources",
			Action: shows(follow.List, printSources),
		}, {
			Name: "sync", Usage: "scan a source now", ArgsUsage: "NAME",
			Flags:  []cli.Flag{force, renews, &cli.BoolFlag{Name: "reread", Usage: "read all files of a folder, also those that seem unchanged"}},
			Action: withPeer(followSync),
		}, acceptCommand(), {
			Name: "rm", Usage: "stop following a source", ArgsUsage: "NAME",
			Description: "Its items stay, unless you give --unpin. Only an admin can stop the source of\nanother member.",
			Flags: []cli.Flag{&cli.BoolFlag{Name: "unpin", Usage: "also remove its items"}, dropsFlag(),
				&cli.BoolFlag{Name: "force", Usage: "remove even a large part of all items"}},
			Action: withPeer(followRemove),
		}},
	}
}

func followSync(c *cli.Context, running *restclient.Client) error {
	q := follow.SyncQuery{Name: storedSourceName(c, running, c.Args().First()), Force: c.Bool("force"), Reread: c.Bool("reread")}
	if err := checkSourceName(q.Name); err != nil {
		return err
	}
	renews, err := renewsOption(c)
	if err != nil {
		return err
	}
	q.Renews = int(renews)

	stop := showWork(c, running, pinset.WorkScan, q.Name)
	s, err := running.Call(c.Context, follow.Sync, q)
	stop()
	if err != nil {
		sayThatScanGoesOn(c, running, q.Name)
		return err
	}
	return show(c, s, func(c *cli.Context, s follow.Source) { printSources(c, []follow.Source{s}) })
}

// sayThatScanGoesOn tells the user what Ctrl-C has not stopped. name is the beginning of the source's name.
func sayThatScanGoesOn(c *cli.Context, running *restclient.Client, name string) {
	if c.Context.Err() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.Context), nameLookTime)
	defer cancel()

	all, _ := running.Get(ctx, api.GetWork) // a peer that does not answer scans nothing
	for _, w := range all {
		if w.Kind == pinset.WorkScan && strings.HasPrefix(w.Name, name) && w.Step != follow.StepFetching {
			fmt.Fprint(c.App.ErrWriter, advise(c, "\nThe backup of %q goes on while pinfold runs.\n  to see how far it is: %s\n  to stop it: %s\n",
				w.Name, pinset.DoFollowSync.With(shell.Quote(w.Name)), pinset.DoFollowRm.With(shell.Quote(w.Name))))
		}
	}
}

func renewsOption(c *cli.Context) (uint32, error) {
	n := c.Int("renews")
	if c.IsSet("renews") && (n < 1 || n > follow.MaxRenews) {
		return 0, pinset.Invalid("--renews %d: want a number from 1 to %d", n, follow.MaxRenews)
	}
	return uint32(n), nil
}

// checkSourceName refuses a path in place of the name of a source.
func checkSourceName(name string) error {
	if strings.HasPrefix(name, "/") {
		return pinset.NotFound("%q is a path, and not the name of a source", name).WithHint("list the names: pinfold follow ls")
	}
	return nil
}

// folderFlags are the options that say how a followed folder is read. Most are those of `pinfold add`.
func folderFlags() []cli.Flag {
	flags := slices.DeleteFunc(importFlags(), func(f cli.Flag) bool {
		return slices.Contains([]string{"wrap-with-directory", "only-hash", "preserve-mtime", "preserve-mode"}, f.Names()[0])
	})
	return slices.Concat(readFlags(), flags, []cli.Flag{
		&cli.BoolFlag{Name: "preserve-mtime", Value: true, Usage: "store the dates in a folder, unless you add =false"},
		&cli.BoolFlag{Name: "preserve-mode", Value: true, Usage: "store the permissions in a folder, unless you add =false"},
		&cli.BoolFlag{Name: "ignore-ctime", Usage: "do not read a file again only because its ctime or its permissions have changed"},
		&cli.BoolFlag{Name: "ignore-inode", Usage: "like --ignore-ctime, and also if its inode has changed, as after a new mount"},
	})
}

func folderOptions(c *cli.Context) follow.FolderOptions {
	// given returns whether a switch has the value, or nil if the command does not name the switch.
	given := func(name string, value bool) *bool {
		if !c.IsSet(name) {
			return nil
		}
		return new(c.Bool(name) == value)
	}

	o := follow.FolderOptions{Hidden: hiddenFlag(c), Dereference: given("dereference-symlinks", true), Ignore: ignorePatterns(c),
		NoMtime: given("preserve-mtime", false), NoMode: given("preserve-mode", false), Chunker: c.String("chunker"),
		RawLeaves: given("raw-leaves", true), IgnoreCtime: given("ignore-ctime", true), IgnoreInode: given("ignore-inode", true)}
	o.Accept = given("accept", true)
	o.LikeIPFS = c.Bool("like-ipfs")
	o.NoMtime = cmp.Or(o.NoMtime, given("like-ipfs", true))
	o.NoMode = cmp.Or(o.NoMode, given("like-ipfs", true))
	if c.IsSet("cid-version") {
		o.CIDVersion = new(c.Int("cid-version"))
	}
	return o
}

func followAdd(c *cli.Context, running *restclient.Client) (err error) {
	r, err := sourceRequest(c)
	if err != nil {
		return err
	}

	options, err := pinOptions(c, running)
	if err != nil {
		return err
	}

	options.Del("name")
	for name := range options {
		r.Options[name] = options.Get(name)
	}

	awaitPlace(c, running)
	shown, err := askAboutEarlier(c, running, &r)
	if err != nil {
		return err
	}

	defer awaitHolders(c, running)(&err)
	send := func() (follow.Source, error) {
		defer showWork(c, running, pinset.WorkScan, r.LikelyName())()
		return running.Call(c.Context, follow.Add, api.BodyOf(r))
	}
	s, err := send()
	for err != nil {
		if err = answerFor(c, &r, err); err != nil {
			break
		}
		s, err = send()
	}
	if err == nil && s.OmitsFiles && asker(c) != nil {
		r.Files = new(asker(c)("This Kubo also has data under Files (ipfs files), which is not pinned. Follow that, too?"))
		s, err = send()
	}
	if err != nil {
		if !r.Once {
			sayThatScanGoesOn(c, running, r.LikelyName())
		}
		return err
	}

	has := count(s.Pins, "item")
	if len(s.Versions) > 0 {
		has = "now " + s.Versions[0].CID.String()
	}
	for _, change := range s.Changes {
		has += "\nchanged: " + oneLine(change.String())
	}
	if s.Privacy != "" {
		has += "\n" + wrap(oneLine(s.Privacy), 2)
	}
	if s.Inbox != nil && s.Inbox.Text != "" {
		has += "\n" + oneLine(s.Inbox.Text) + " in its inbox: " + advise(c, "%s", pinset.DoFollowAccept.With(pinset.Name(s.Name)))
	}
	if s.Keeps != "" && !r.Once {
		has += "\n" + wrap("it keeps "+s.Keeps, 2)
	}
	if c.IsSet("hold") {
		has += "\nwhat it no longer keeps goes after " + pinset.FormatDuration(c.Duration("hold"))
	}
	if s.OnRequest && !r.Once {
		has += "\nit scans again only when you run: " + advise(c, "%s", pinset.DoFollowSync.With(shell.Quote(s.Name)))
	}
	if s.Earlier != nil {
		has += broughtBack(c, s, r.Source)
		if options := earlierOptions(s.Earlier); options != shown {
			has += "\n" + options
		}
	} else if s.ReadsAll != "" {
		has += "\n" + wrap(s.ReadsAll, 2)
	}
	if len(s.Freed) > 0 {
		has += "\n" + follow.DescribeFreed(s.Freed)
	}
	if s.FilesSource != "" {
		has += fmt.Sprintf("\nits ipfs files are followed as %q", s.FilesSource)
	}
	if s.IsFirst && s.Kind == follow.KindFolder {
		has += "\nit does not keep hard links, extended attributes or owners"
	}

	text := fmt.Sprintf("following %q: %s\nnext: %s", s.Name, has, inCluster(c.App, "pinfold follow ls"))
	if r.Once {
		text = fmt.Sprintf("scanned %q: %s", s.Name, has)
	}
	switch {
	case c.Bool("json"):
	case s.State == follow.StateLocked, s.State == follow.StateShrunk, s.State == follow.StateWaiting:
		printProblem(c.App.ErrWriter, "warning", s.Detail)
	case s.Earlier != nil && len(s.Earlier.Differing) > 0: // the text says why a version stays
	case s.Kept != nil && s.Kept.Advice != "":
		printProblem(c.App.ErrWriter, "note", s.Kept.Detail)
	}

	if r.Repin != nil && *r.Repin {
		printProblem(c.App.ErrWriter, "note", "what an earlier Kubo had under Files does not come back with its pins; see "+pinset.Document("guide/follow-a-node.md"))
	}
	if s.OmitsFiles {
		printProblem(c.App.ErrWriter, "warning", "only the pins are kept, and not the ipfs files of this Kubo; to follow them too, add --files")
	}
	if s.IsFirst && len(s.Mounts) > 0 {
		printMounts(c, s.Name, s.Mounts)
	}
	if s.Copies != "" {
		printProblem(c.App.ErrWriter, "warning", s.Copies)
	}
	printOmissions(c, s.Omitted)
	if err := printResult(c, s, text); err != nil || !r.Once {
		return err
	}
	return unreadableError(s.Omitted) // no later pass and no health check will tell
}

// askAboutEarlier sets r.From, on a terminal, if the request brings back a folder of an earlier computer.
// It returns the options that it has shown.
func askAboutEarlier(c *cli.Context, running *restclient.Client, r *follow.SourceRequest) (shown string, err error) {
	if asker(c) == nil || c.Bool("yes") || r.From.Defined() {
		return "", nil
	}
	sources, err := running.Get(c.Context, follow.List)
	i := slices.IndexFunc(sources, r.Continues)
	if i < 0 {
		return "", err
	}
	e := sources[i].Earlier
	lacksPatterns := len(r.Folder.Ignore) < e.Ignored && !r.UnignoreAll
	if e.Waits != "" || lacksPatterns || len(e.Versions) == 0 { // the peer refuses, or writes nothing
		return "", nil
	}

	out := c.App.ErrWriter
	fmt.Fprintf(out, "your earlier computer has followed %q\n%s\n", sources[i].Name, earlierOptions(e))
	if e.Choices != "" {
		fmt.Fprintln(out, "your choices for it: "+oneLine(e.Choices))
	}
	fmt.Fprintf(out, "%s gets the files that it lacks, and no file is overwritten\n", oneLine(r.Source))
	if e.Doubt != "" {
		printProblem(c.App.ErrWriter, "warning", e.Doubt)
	}
	for _, v := range e.Versions {
		if asker(c)(fmt.Sprintf("Bring back %s (%s)?", v.Label(), pinset.FormatSize(v.Size))) {
			r.From = v.CID
			r.Confirm = true
			return earlierOptions(e), nil
		}
	}
	return "", pinset.Errorf(pinset.KindRefused, "nothing has changed").WithHint("to follow the folder as a new item, choose another name with --name")
}

func earlierOptions(e *follow.Earlier) string {
	return strings.TrimSpace(e.Warning + "\nits options: " + oneLine(cmp.Or(e.Options, "the defaults")))
}

// broughtBack returns the lines that say what a folder has got.
func broughtBack(c *cli.Context, s follow.Source, path string) string {
	e := s.Earlier
	if e.Fetched.IsZero() {
		return "\nthe cluster had no version to bring back"
	}
	text := "\nits files are back in " + oneLine(path) + ", from the version of " + e.Fetched.Local().Format(follow.DateLayout)
	if len(e.Differing) == 0 {
		return text
	}

	text += "\nthese were there already with other content, and were not overwritten:"
	for _, name := range e.Differing {
		text += "\n  " + oneLine(name)
	}
	return text + "\n" + advise(c, "that version stays until you accept them: %s", pinset.DoFollowSyncForce.With(shell.Quote(s.Name)))
}

func sourceRequest(c *cli.Context) (r follow.SourceRequest, err error) {
	r = follow.SourceRequest{Source: c.Args().First(), Name: c.String("name"), Options: map[string]string{},
		Folder: folderOptions(c), Unignore: *c.Generic("unignore").(*patterns), UnignoreAll: c.Bool("unignore-all"), Once: c.Bool("once"), Force: c.Bool("force"),
		NoSecrets: c.Bool("no-secrets"), NewVersion: c.Bool("new-version")}
	if err := checkHiddenFlags(c); err != nil {
		return r, err
	}
	r.Private, r.Readers = privateChoice(c)
	r.CanAsk = asker(c) != nil
	r.Confirm = c.Bool("yes")
	if r.Mounts, err = mountFlag(c); err != nil {
		return r, err
	}
	if c.IsSet("files") {
		r.Files = new(c.Bool("files"))
	}
	if c.IsSet("repin") {
		r.Repin = new(c.Bool("repin"))
	}

	switch prefix, _, _ := strings.Cut(r.Source, ":"); {
	case prefix == follow.KindNode:
		r.Auth = secretOption(c, "auth", "PINFOLD_NODE_AUTH")
	case isIPNS(r.Source), strings.HasPrefix(r.Source, "mfs:"), strings.HasPrefix(r.Source, "list:"), r.Source == "":
	default:
		if r.Source, err = filepath.Abs(r.Source); err != nil {
			return r, err
		}
	}

	if c.IsSet("from") {
		if r.From, err = pinset.ParseRoot(c.String("from")); err != nil {
			return r, pinset.Invalid("--from %q: want the CID of a version", c.String("from"))
		}
	}
	if n := c.Int("keep-last"); c.IsSet("keep-last") && (n < 1 || n > math.MaxInt32) {
		return r, pinset.Invalid("--keep-last %d: want at least 1", n)
	}
	if r.Hold, err = optionSeconds(c, "hold", c.Duration("hold")); err != nil {
		return r, err
	}
	if r.Every, err = everySeconds(c); err != nil {
		return r, err
	}

	if r.Renews, err = renewsOption(c); err != nil {
		return r, err
	}

	r.Keep = uint32(c.Int("keep-last"))
	r.Schedule, err = schedule(c)
	return r, err
}

// optionSeconds checks the time d that an option has, and returns it in seconds.
func optionSeconds(c *cli.Context, name string, d time.Duration) (uint32, error) {
	if c.IsSet(name) && (d < time.Second || d/time.Second >= math.MaxUint32) {
		return 0, pinset.Invalid("--%s %s: want a time between one second and 100 years", name, pinset.FormatDuration(d))
	}
	return uint32(d / time.Second), nil
}

// everySeconds returns the option --every as the API wants it.
func everySeconds(c *cli.Context) (uint32, error) {
	text := c.String("every")
	switch {
	case !c.IsSet("every"):
		return 0, nil
	case text == "never":
		return follow.Never, nil
	}

	d, err := pinset.ParseDuration(text)
	if err != nil {
		return 0, pinset.Invalid("--every %q: want a time such as 15m, 12h or 7d, or never", text)
	}
	return optionSeconds(c, "every", d)
}

func periodFlag(name, periods, byDefault string) cli.Flag {
	return &cli.StringFlag{Name: "keep-" + name, Usage: "keep the last version of `N` " + periods + ", or unlimited", DefaultText: byDefault}
}

func schedule(c *cli.Context) (s follow.Schedule, err error) {
	if c.String("keep-within") == "0" {
		s.Within = follow.Never
	} else if c.IsSet("keep-within") {
		if s.Within, err = parseWithin(c.String("keep-within")); err != nil {
			return s, err
		}
	}

	for name, field := range map[string]*int32{"keep-hourly": &s.Hourly, "keep-daily": &s.Daily, "keep-weekly": &s.Weekly, "keep-monthly": &s.Monthly, "keep-yearly": &s.Yearly} {
		text := c.String(name)
		n, err := strconv.ParseUint(text, 10, 31)
		switch {
		case !c.IsSet(name):
		case text == "unlimited":
			*field = follow.Unlimited
		case err != nil:
			return s, pinset.Invalid("--%s %s: want a number, or unlimited", name, text)
		case n == 0:
			*field = follow.None
		default:
			*field = int32(n)
		}
	}
	return s, nil
}

var withinSyntax = regexp.MustCompile(`^(?:(\d{1,5})y(?:ears?)?)?(?:(\d{1,5})m(?:onths?)?)?(?:(\d{1,5})d(?:ays?)?)?(?:(\d{1,5})h(?:ours?)?)?$`)

// parseWithin returns the seconds in one of restic's durations, in which "m" stands for months.
// Months and years count as long ones, so that no version goes earlier than with restic.
func parseWithin(text string) (uint32, error) {
	var hours int64
	if match := withinSyntax.FindStringSubmatch(text); match != nil {
		for i, unit := range []int64{366 * 24, 31 * 24, 24, 1} {
			n, _ := strconv.ParseInt(match[i+1], 10, 64) // 0 if the unit is missing
			hours += n * unit
		}
	}
	if hours == 0 || hours*3600 > math.MaxUint32 {
		return 0, pinset.Invalid("--keep-within %s: want years, months, days and hours, as in 1y6m or 2d12h", text)
	}
	return uint32(hours * 3600), nil
}

func followRemove(c *cli.Context, running *restclient.Client) error {
	if err := checkSourceName(c.Args().First()); err != nil {
		return err
	}
	q := follow.RemoveQuery{Name: storedSourceName(c, running, c.Args().First()), Unpin: c.Bool("unpin"), Force: c.Bool("force"), Drops: c.Bool("drops")}
	if q.Unpin {
		if err := confirmOwnerRemoval(c, running, pinset.FollowOwner+q.Name, false); err != nil {
			return err
		}
	}
	if q.Unpin && !q.Drops {
		q.Drops = askAboutInbox(c, running, q.Name)
	}
	if err := running.Do(c.Context, follow.Remove, q); err != nil {
		return err
	}
	pins := "its items stay"
	if q.Unpin {
		pins = "removed its items"
	}
	if q.Unpin && !isHelpedArchive(c, running, q.Name) {
		defer mentionTrash(c, q.Name)
	}
	return printResult(c, map[string]string{"removed": q.Name}, fmt.Sprintf("no longer following %q; %s", q.Name, pins))
}

func printSources(c *cli.Context, sources []follow.Source) {
	if len(sources) == 0 {
		fmt.Fprintln(c.App.Writer, inCluster(c.App, "the cluster follows nothing\nnext: pinfold follow add --help"))
		return
	}

	t := newTable(c, "NAME", "SOURCE", "VERSIONS", "CHANGED", "SAVED", "STATE")
	var notes, options []string
	for _, s := range sources {
		source := s.Source
		versions := fmt.Sprint(s.Pins)
		changed := "never"
		if c.Bool("wide") && s.Path != "" {
			source += ": " + s.Path
		} else if letters := []rune(source); !c.Bool("wide") && len(letters) > 32 {
			source = string(letters[:20]) + "…" + string(letters[len(letters)-8:])
		}
		if s.Kind == follow.KindNode || s.Kind == volunteer.Kind {
			versions = count(s.Pins, "item")
		}
		if !s.Changed.IsZero() {
			changed = ago(s.Changed)
		}

		saved := "-"
		if !s.Saved.IsZero() {
			saved = ago(s.Saved)
		}

		if s.Item != "" {
			notes = append(notes, oneLine(fmt.Sprintf("%s: its item has the name %q", s.Name, s.Item)))
		}
		t.Row(s.Name, source, versions, changed, saved, string(s.State))
		notes = append(notes, sourceNotes(c.App, s)...)
		if c.Bool("wide") && len(s.Options) > 0 {
			options = append(options, oneLine(s.Name+": "+s.Options.String()))
		}
		if c.Bool("wide") && s.Ignored > 0 && s.Path == "" {
			notes = append(notes, s.Name+": it has "+count(int(s.Ignored), "pattern")+" of --ignore, which only its computer knows")
		}
	}

	t.Flush()
	for _, line := range options {
		fmt.Fprintln(c.App.Writer, line) // not wrapped, so that people can paste it
	}
	for _, note := range notes {
		fmt.Fprintln(c.App.Writer, wrap(note, 2))
	}
	printFreed(c, sources[0])
}

func printFreed(c *cli.Context, s follow.Source) {
	if len(s.Freed) > 0 {
		fmt.Fprintln(c.App.Writer, follow.DescribeFreed(s.Freed))
		fmt.Fprint(c.App.Writer, advise(c, "To keep one: %s\n", pinset.DoPinAdd.With("CID")))
	}
}

func sourceNotes(app *cli.App, s follow.Source) (notes []string) {
	add := func(text string) { notes = append(notes, inCluster(app, s.Name+": "+text)) }
	if s.Kind == volunteer.Kind && s.Keeps != "" {
		add("keeping " + s.Keeps)
	}
	if s.Inbox != nil && s.Inbox.Text != "" {
		add(s.Inbox.Text)
	}
	if s.Detail != "" {
		add(s.Detail)
	}
	if s.Advice != "" {
		notes = append(notes, "what to do: "+layOut(app, s.Todo))
	}
	if kept := s.Untold(); kept != nil {
		add(kept.Detail)
		if kept.Advice != "" {
			notes = append(notes, "what to do: "+layOut(app, kept.Todo))
		}
	}
	if s.Renews > 0 {
		add("it may replace " + count(int(s.Renews), "file") + " a day without a warning")
	}
	if s.OnRequest {
		add("it is scanned only on request")
	}
	if s.ReadsAll != "" {
		add(s.ReadsAll)
	}

	for _, o := range s.Omitted {
		if o.Text != s.Detail {
			add(o.Text)
		}
	}

	if !s.RecordEnds.IsZero() {
		note := "its IPNS record is valid until " + s.RecordEnds.Local().Format("2 Jan 2006 15:04")
		if time.Until(s.RecordEnds) < 30*24*time.Hour {
			note += ". Only its owner can extend that: ipfs name publish --lifetime 8760h"
		}
		add(note)
	}
	return notes
}
