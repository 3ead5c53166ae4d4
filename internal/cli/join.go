package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cli/background"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func joinCommand() *cli.Command {
	return &cli.Command{
		Name:      "join",
		Usage:     "join a friend's cluster with an invite",
		ArgsUsage: "[INVITE]",
		Description: "A member creates the invite with `pinfold invite`. Paste it when this command\n" +
			"asks for it, or pass it on standard input. Other users of this computer can see\n" +
			"an INVITE that is part of the command.\n\n" +
			"After `pinfold key restore` with a whole sheet, you usually need no invite.\n\n" +
			"If you are in a cluster already, you are then in both. Only a cluster without\n" +
			"items and other members is replaced. --cluster gives the new one a name.\n\n" +
			"With --again, a member forgets what it knows about its cluster, and takes the\n" +
			"admins and the pinset from the maker of the invite. It keeps its key and\n" +
			"its data. Use that if `pinfold health` or a new steward tells you to.\n\n" +
			"If pinfold is not running yet, start it afterwards with `pinfold up`.\n\nExample: pinfold join --name bob --give 500GB",
		Flags: append(settingFlags(), kuboFlag(), &cli.BoolFlag{Name: "no-wait", Usage: "give up if no writer is online, instead of trying until one is"},
			&cli.BoolFlag{Name: "again", Usage: "fetch the state of your cluster anew"}, yesFlag("with --again: do not ask")),
		Action: func(c *cli.Context) error {
			options, err := joinOptions(c)
			if err != nil {
				return err
			}

			invite := c.Args().First()
			if invite == "" || invite == "-" {
				if err := checkJoin(c, options); err != nil {
					return err
				}
				var hasJoined bool
				if invite, hasJoined, err = inviteOrSheet(c, options); hasJoined || err != nil {
					return err
				}
			}
			if _, err := identity.ParseSecret(invite); err == nil {
				return pinset.Invalid("this is a shared secret, and not an invite").WithHint(secretHint, pinset.DoUp)
			}
			if c.Bool("again") {
				return joinAgain(c, options, invite)
			}
			return join(c, options, invite)
		},
	}
}

// inviteOrSheet reads an invite. A key that was restored from a whole sheet needs none: a person is asked only if that
// cannot join, and a script can leave the input empty.
func inviteOrSheet(c *cli.Context, options daemon.Options) (invite string, hasJoined bool, _ error) {
	directions := ""
	if c.String("api") == "" && !c.Bool("again") {
		directions = options.Dir.RestoredDirections()
	}

	if directions != "" && onTerminal(c.App.Reader) {
		err := join(c, options, directions)
		if err == nil || c.Err() != nil {
			return "", true, err
		}
		printProblem(c.App.ErrWriter, "note", pinset.Message(err)+". Ask a member for any invite")
		directions = ""
	}

	invite, err := readInvite(c, identity.ParseInvite)
	if strings.TrimSpace(invite) == "" {
		invite = directions
	}
	return invite, false, err
}

// joinOptions checks the flags, so that nobody pastes an invite in vain.
func joinOptions(c *cli.Context) (daemon.Options, error) {
	options, err := namingOptions(c)
	if err != nil {
		return options, err
	}
	if c.Bool("again") && (len(options.Flags) > 0 || options.ClusterName != "") {
		return options, pinset.Invalid("--again keeps the settings and the name of the cluster").WithHint("leave out the other options")
	}
	if options.ClusterName != "" {
		if err := options.Dir.CheckName(options.ClusterName, ""); err != nil {
			return options, err
		}
	}

	cfg := config.Defaults()
	cfg.Name = "peer" // only the flags matter here
	if err := cfg.Apply(options.Flags); err != nil {
		return options, err
	}
	return options, cfg.Validate()
}

// checkJoin returns the errors that no invite would change.
func checkJoin(c *cli.Context, options daemon.Options) error {
	switch {
	case c.String("api") != "":
		running, err := connect(c)
		if err == nil {
			_, err = running.Self(c.Context)
		}
		return err
	case c.Bool("again") && len(options.Dir.LocalClusters()) == 0:
		return pinset.NotFound("this computer is in no cluster").WithHint("to join one, leave out --again")
	}
	return daemon.CheckJoin(c.Context, options, background.Listening(options.Dir.Socket()))
}

func join(c *cli.Context, options daemon.Options, invite string) error {
	options.KeepTrying = !c.Bool("no-wait")
	options.RenewsKey = true
	joined, err := joinWithPeer(c, options, invite)
	if err != nil {
		return err
	}

	dir, err := options.Dir.Select(joined.Cluster)
	if err != nil { // the peer is on another computer
		dir = options.Dir
	}

	next := "pinfold is restarting\nnext: " + dir.Do(pinset.DoStatus).String()
	if joined.Restarts && c.String("api") == "" { // so that the next command reaches the new cluster
		restarted := restclient.New(dir.Socket(), "")
		awaitPeer(c, func(ctx context.Context) bool {
			self, _ := restarted.Self(ctx)
			return self.ClusterID == joined.Cluster && self.State != "left"
		})
		next = "next: " + dir.Do(pinset.DoStatus).String()
	} else if !joined.Restarts && c.String("api") != "" {
		next = "next: " + pinset.DoClusterLs.With().At(dir.Home().Command()).String()
	} else if !joined.Restarts {
		if next, err = startCluster(c, dir, pinset.DoStatus); err != nil {
			return err
		}
	}

	text := fmt.Sprintf("joined cluster %q", joined.Name)
	if joined.Added {
		text += "; your other clusters stay as they are"
	}
	if joined.NewKey {
		text += " with a new key, because the old one was evicted\nyour settings and data stay. What the cluster no longer has is kept: " + dir.Do(pinset.DoUnlisted).String()
	}
	if joined.Known {
		if joined.AllowsKubo { // the next line says what to do in place of --kubo
			delete(options.Flags, "ipfs.node")
		}
		text = alreadyMember(c, options, dir, joined.Name)
	}
	if joined.AllowsKubo {
		text += "\nthis invite lets you change to Kubo. When pinfold runs again: " + dir.Do(pinset.DoConfigSet, "ipfs.node", "kubo").String()
	}
	if joined.NameNote != "" {
		text += "\n" + wrap(joined.NameNote+". To choose another name: "+dir.Do(pinset.DoConfigSet, "name", "NAME").String(), 2)
	}
	if joined.Readers != "" {
		text += "\n" + wrap("who can read its files: "+joined.Readers, 2)
	}
	if joined.Replaced != "" {
		text += "\nthis computer will replace your old one. While pinfold runs, this brings back a folder:\n  " + dir.Do(pinset.DoFollowAdd, "FOLDER").String()
	}
	if joined.ServesStrangers {
		cure := "To give them to members only, type this before you start pinfold: " + dir.Do(pinset.DoConfigSet, "ipfs.node", "embedded").String()
		if joined.Restarts || background.AnyPeer(dir) != nil { // it fetches already, and cannot change its node with copies on it
			cure = "To change that, see docs/guide/who-can-fetch.md."
		}
		text += "\n" + wrap("note: your IPFS node gives this cluster's files to anybody who knows their CIDs, as Kubo does with all that it has. "+cure, 2)
	}
	return printResult(c, joined, text+"\n"+next)
}

// joinAgain makes this computer's peer in the invite's cluster fetch its state anew.
func joinAgain(c *cli.Context, options daemon.Options, text string) error {
	invite, err := identity.ParseInvite(text)
	if err != nil {
		return pinset.Invalid("%v", err).WithHint("copy the whole long line from your friend’s message")
	}

	if c.String("api") == "" {
		if options.Dir, err = options.Dir.Select(string(invite.Cluster)); err != nil {
			return pinset.NotFound("the invite is for cluster %q, and this computer is not in it", invite.Name).WithHint("to join it, leave out --again")
		}
	}

	question := fmt.Sprintf("The maker of this invite then decides who the admins of %q are, and which items it has. Do you have the invite from a member that you trust?", invite.Name)
	if err := insist(c, question); err != nil {
		return err
	}

	joined, next, err := joinAgainWithPeer(c, options, text)
	if err != nil {
		return err
	}
	return printResult(c, joined, fmt.Sprintf("this computer fetches the state of cluster %q anew, and keeps its key and its data\n%s", joined.Name, next))
}

// joinAgainWithPeer also returns the line that tells the user what to type next.
func joinAgainWithPeer(c *cli.Context, options daemon.Options, invite string) (joined api.Joined, next string, err error) {
	running := restclient.New(options.Dir.Socket(), "")
	switch {
	case c.String("api") != "":
		running, err = connect(c)
	case !background.Listening(options.Dir.Socket()):
		if joined, err = daemon.JoinAgain(c.Context, options, invite); err == nil {
			next, err = startCluster(c, options.Dir, pinset.DoStatus)
		}
		return joined, next, err
	}

	if err == nil {
		joined, err = running.Call(c.Context, api.JoinCluster, api.BodyOf(api.Join{Invite: invite, Again: true}))
	}
	return joined, "pinfold is restarting\nnext: " + options.Dir.Do(pinset.DoStatus).String(), err
}

// joinWithPeer joins with the selected peer or a further one.
func joinWithPeer(c *cli.Context, options daemon.Options, invite string) (joined api.Joined, err error) {
	parsed, _ := identity.ParseInvite(invite) // both ways explain a bad invite
	if dir, err := options.Dir.Select(string(parsed.Cluster)); err == nil && parsed.Cluster != "" {
		if self, err := restclient.New(dir.Socket(), "").Self(c.Context); err != nil || self.State == "left" {
			options.Dir = dir // only that peer can get a new key
		}
	}

	var running *restclient.Client
	switch {
	case c.String("api") != "":
		if running, err = connect(c); err != nil {
			return joined, err
		}
	case !background.Listening(options.Dir.Socket()):
		joined, err = daemon.Join(c.Context, options, invite)
		return joined, err
	default:
		running = restclient.New(options.Dir.Socket(), "")
		all, err := running.Get(c.Context, api.ListClusters)
		if err != nil {
			return joined, err
		}
		inUse := func(k api.Cluster) bool {
			return k.Current && k.ID != string(parsed.Cluster) && (k.Pins > 0 || k.Members != 1)
		}
		if slices.ContainsFunc(all, inUse) { // the peer could do this too, but it cannot ask the user
			joined, err = daemon.JoinFurther(c.Context, options, invite)
			return joined, err
		}
	}

	request := api.Join{Invite: invite, Settings: options.Flags}
	if !c.Bool("kubo") && agreesToKubo(c, running, invite) {
		request.Settings["ipfs.node"] = "kubo"
	}
	if err = options.RetryJoin(c.Context, func() (err error) {
		joined, err = running.Call(c.Context, api.JoinCluster, api.BodyOf(request))
		return err
	}); err != nil {
		return joined, err
	}
	if options.ClusterName != "" && !joined.Known && c.String("api") == "" {
		joined.Name = options.ClusterName
		err = options.Dir.Rename(joined.Cluster, options.ClusterName)
	}
	return joined, err
}

// agreesToKubo asks the question that a running peer cannot ask itself. It ignores errors, because
// the join reports them.
func agreesToKubo(c *cli.Context, running *restclient.Client, text string) bool {
	invite, _ := identity.ParseInvite(text)
	if invite.StrangersRead || invite.NoKubo || asker(c) == nil {
		return false
	}
	settings, _ := running.Config(c.Context)
	clusters, _ := running.Get(c.Context, api.ListClusters)
	isMember := slices.ContainsFunc(clusters, func(k api.Cluster) bool { return k.ID == string(invite.Cluster) })
	return !isMember && daemon.HasUnaskedKubo(settings) && agrees(c, daemon.KuboQuestion)
}

func alreadyMember(c *cli.Context, options daemon.Options, dir datadir.Dir, cluster string) string {
	if len(options.Flags) > 0 {
		printProblem(c.App.ErrWriter, "warning", "the options were ignored, because this computer was already a member")
		printProblem(c.App.ErrWriter, "hint", "to change this computer: "+dir.Do(pinset.DoConfigSet, "KEY", "VALUE").String())
		printProblem(c.App.ErrWriter, "hint", "to add a second member on this computer: pinfold --dir DIR join")
	}
	if c.String("api") == "" && wasRemoved(c, restclient.New(dir.Socket(), "")) {
		return wrap(fmt.Sprintf("this computer has lost its place in cluster %q, and now tries to get back in. To see whether that has worked: %s", cluster, dir.Do(pinset.DoHealth)), 0)
	}
	return wrap(fmt.Sprintf("this computer is already in cluster %q; the addresses from the invite were saved", cluster), 0)
}

type leaveOptions struct{ force, yes bool }

func leaveCommand() *cli.Command {
	var o leaveOptions
	return &cli.Command{
		Name:  "leave",
		Usage: "leave the cluster",
		Description: "Stops pinfold and removes the cluster's pins from your IPFS node if enough\n" +
			"other members have the data. Your own pins stay.\n\n" +
			"If other members still need your data, this command tells you and does nothing.\n" +
			"Then run `pinfold drain`, and try again a little later.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "force", Usage: "leave even if others still need your data, or if they or your new computer are offline", Destination: &o.force},
			&cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "do not ask if too few members would remain", Destination: &o.yes},
		},
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error { return leave(c, running, o) }),
	}
}

func leave(c *cli.Context, running *restclient.Client, o leaveOptions) error {
	removed := wasRemoved(c, running)
	query := api.LeaveQuery{Force: o.force, Ask: !o.yes && asker(c) != nil}
	plan, err := running.Call(c.Context, api.LeaveCluster, api.LeaveQuery{DryRun: true, Force: o.force})
	if err != nil && query.Ask {
		return err
	}
	for _, q := range plan.Questions { // the peer refuses unless all get a yes
		if query.Ask && plan.Refusal == "" && agrees(c, "If you leave, "+q.Text+". Leave anyway?") {
			query.Yes = append(query.Yes, q.Code)
		} else if !query.Ask && q.Code == pinset.LastReader {
			printProblem(c.App.ErrWriter, "warning", advise(c, "%s. This works also after leaving: %s", q.Text, pinset.DoKeySave.With("FILE")))
		}
	}

	dir, err := directory(c)
	if err != nil {
		return err
	}

	result, err := running.Call(c.Context, api.LeaveCluster, query)
	if err != nil {
		return err
	}

	ended := c.String("api") != ""
	if !ended { // wait until the daemon has exited, so that the user can start a new one at once
		ctx, cancel := context.WithTimeout(c.Context, time.Minute)
		defer cancel()
		ended = dir.AwaitEnd(ctx) == nil
	}

	return show(c, leaveReply{Left: true, Ended: ended, Others: len(dir.Clusters()) > 0 && ended && c.String("api") == "", LeaveResult: result}, func(c *cli.Context, r leaveReply) {
		var text strings.Builder
		printLeft(&text, r, removed)
		fmt.Fprint(c.App.Writer, inCluster(c.App, text.String()))
	})
}

type leaveReply struct {
	Left   bool `json:"left"`
	Ended  bool `json:"ended"`  // true if the daemon has exited
	Others bool `json:"others"` // true if the computer is still in other clusters
	pinset.LeaveResult
}

// printLeft prints what `pinfold leave` has done with this peer's pins. The argument
// removed is true if the other members had already removed this peer from the cluster.
func printLeft(out io.Writer, w leaveReply, removed bool) {
	switch {
	case removed:
		fmt.Fprintln(out, "You have left the cluster. It had already removed this computer.")
	case w.Announced:
		fmt.Fprintln(out, "You have left the cluster.")
	default:
		fmt.Fprintln(out, "You have left the cluster, but no other member was online to notice.\nThe others will remove this computer after some time.")
	}

	amount := func(a pinset.Amount, text string) {
		if a.Copies > 0 {
			fmt.Fprintf(out, "- %s\n", wrap(fmt.Sprintf("%s (%s) %s", count(a.Copies, "copy"), pinset.FormatSize(a.Bytes), text), 2))
		}
	}

	amount(w.Unpinned, "removed from the IPFS node, because enough other members have the data or nobody needs it")
	amount(w.Needed, "kept on the IPFS node, because too few other members have the data yet:")
	for _, cid := range w.Examples {
		fmt.Fprintf(out, "    %s\n", cid)
	}

	if more := w.Needed.Copies - min(w.Needed.Copies, uint64(len(w.Examples))); more > 0 {
		fmt.Fprintf(out, "    and %d more\n", more)
	}
	if w.Needed.Copies > 0 && w.Advice != "" {
		fmt.Fprintf(out, "  To remove them anyway: %s\n", w.Advice)
	}

	amount(w.Claimed, "kept on the IPFS node for another cluster")
	if w.Owned > 0 {
		fmt.Fprintf(out, "- %s of your own kept on the IPFS node\n", count(w.Owned, "pin"))
	}
	if w.NodeError != "" && w.Unpinned.Copies > 0 {
		fmt.Fprintf(out, "- %s\n", wrap("The IPFS node is not available, so nothing is removed yet. The next `pinfold up` does it, if you run it within a day. ("+w.NodeError+")", 2))
	}
	if w.ClosesSecret {
		fmt.Fprintf(out, "- %s\n", wrap("The shared secret closes, because this computer has opened it. New hosts need a new one.", 2))
	}
	if !w.Ended {
		fmt.Fprintln(out, "- pinfold is still checking its items and will stop after that.")
	}
	if removed {
		fmt.Fprintln(out, strings.TrimSpace(`
If an admin evicted this computer, its key cannot join that cluster again.
With a new invite, it gets a new key, and keeps its data: pinfold join`))
		return
	}
	if w.Others {
		fmt.Fprintln(out, "Your other clusters go on. `pinfold cluster ls` lists them.")
		return
	}
	fmt.Fprintln(out, "Next: `pinfold join` joins a cluster. Without a shared secret, `pinfold up`\nstarts a new one.")
}
