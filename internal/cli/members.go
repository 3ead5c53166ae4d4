package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func peersCommand() *cli.Command {
	return &cli.Command{
		Name: "peers", Usage: "list, confirm, replace or evict members, or set their roles",
		Description: "With --wide, this also shows whether each member has the same items as this\ncomputer, and why a member cannot be reached.",
		Subcommands: []*cli.Command{confirmCommand(), vouchCommand(), roleCommand(), replaceCommand(), evictCommand()},
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			var members []pinset.Peer
			_, err := forEach(running.Peers(c.Context), func(p pinset.Peer) error {
				members = append(members, p)
				if c.Bool("json") {
					return printJSON(c, p)
				}
				return nil
			})
			if err != nil || c.Bool("json") {
				return err
			}
			return printPeers(c, running, members)
		}),
	}
}

func printPeers(c *cli.Context, running *restclient.Client, peers []pinset.Peer) error {
	agreement, err := running.Get(c.Context, members.GetAgreement)
	if err != nil {
		return err
	}

	capacity, err := running.Get(c.Context, cluster.GetCapacity)
	if err != nil {
		return err
	}

	var items overview.Overview
	if slices.ContainsFunc(peers, func(p pinset.Peer) bool { return p.State == "draining" }) { // it costs time
		if items, err = running.Get(c.Context, overview.Get); err != nil {
			return err
		}
	}

	slices.SortStableFunc(peers, func(a, b pinset.Peer) int { return strings.Compare(a.Name, b.Name) })
	names := map[peer.ID]string{}
	for _, p := range peers {
		names[p.ID] = p.Title()
	}

	out := c.App.Writer
	now := time.Now()
	wide := c.Bool("wide")
	titles := []string{"NAME", "STATE", "CONNECTION", "USED", "LENDS", "ROLE"}
	hasHouseholds := slices.ContainsFunc(peers, func(p pinset.Peer) bool { return p.Household != "" })
	if hasHouseholds {
		titles = append(titles, "HOUSEHOLD")
	}
	if wide {
		titles = append(titles, "SYNC", "DIGEST", "SHARE", "PER DAY", "WAITING", "REGION", "INVITED BY", "VERSION", "IPFS NODE", "PEER ID")
	}

	t := newTable(c, append(titles, "NOTE")...)
	usedByNode := map[peer.ID]uint64{} // members can share an IPFS node, so count the disk usage of each node only once
	for _, p := range peers {
		node := cmp.Or(p.IPFS.Peer, p.ID)
		usedByNode[node] = max(usedByNode[node], p.Used)
		offline := slices.Contains(agreement.Offline, p.ID)
		if items.HasDrained(&p) {
			p.State = "drained"
		}
		cells := []string{p.Title(), memberState(p, offline, now),
			strings.TrimSpace(string(p.Connection) + " " + roundTrip(p.RoundTrip)), pinset.FormatSize(p.Used), pinset.FormatSize(p.Lent), markedRole(p, peers, wide)}
		if hasHouseholds {
			cells = append(cells, p.Household)
		}
		if wide {
			cells = append(cells, p.SyncText(offline), pinset.ShortDigest(p.Digest), percent(float64(p.Share)/10000), nonzero(p.InPerDay, pinset.FormatSize(p.InPerDay)),
				nonzero(p.Queued, fmt.Sprint(p.Queued)), p.Region, invitedBy(p, names), p.Version, p.IPFS.Agent, p.ID.String())
		}
		t.Row(append(cells, memberNote(p, names, offline, wide))...)
	}

	if wide && onTerminal(out) { // a script gets one line for each member
		t.FlushInParts(max(width, terminalWidth(out)))
	} else {
		t.Flush()
	}

	used := uint64(0)
	for _, n := range usedByNode {
		used += n
	}

	_, err = fmt.Fprintf(out, "\n%s: %s lent, %s used\n", count(capacity.Members, "member"),
		pinset.FormatSize(capacity.Lent), pinset.FormatSize(used))
	for _, u := range capacity.Usable[:min(3, len(capacity.Usable))] { // show only the first rows; --json prints all of them
		fmt.Fprintf(out, "capacity with %s of each file: %s\n", count(u.Replication, "copy"), pinset.FormatSize(u.Bytes))
	}

	printCoded(out, plan.BeforeAfter{Before: capacity.Coded, After: capacity.Coded})
	if capacity.Free > 0 || capacity.Unbacked > 0 {
		fmt.Fprintln(out, wrap(capacity.Room(), 0))
	}
	printServingStrangers(c, peers)
	printOutdated(c, peers)
	printClaimInTheWay(c, running, agreement)
	return err
}

// markedRole names the steward only beside other admins, so that a small group need not know the word.
func markedRole(p pinset.Peer, all []pinset.Peer, wide bool) string {
	isOtherAdmin := func(o pinset.Peer) bool { return o.Role == "admin" && !o.Steward }
	switch {
	case p.Guest && p.Ref != "":
		return p.Role + " (waits)"
	case p.Guest:
		return p.Role + " (guest)"
	case p.Steward && (wide || slices.ContainsFunc(all, isOtherAdmin)):
		return p.Role + " (steward)"
	}
	return p.Role
}

func printOutdated(c *cli.Context, peers []pinset.Peer) {
	var names []string
	newest := ""
	for _, p := range peers {
		if p.UpdateTo != "" {
			names = append(names, fmt.Sprintf("%s (has %s)", p.Name, cmp.Or(p.Version, "an older version")))
			newest = p.UpdateTo
		}
	}
	if len(names) > 0 {
		fmt.Fprintln(c.App.Writer, wrap("should update to pinfold "+newest+": "+strings.Join(names, ", "), 2))
	}
}

func invitedBy(p pinset.Peer, names map[peer.ID]string) string {
	if p.InvitedBy == "" {
		return ""
	}
	return cmp.Or(names[p.InvitedBy], "a former member")
}

func printServingStrangers(c *cli.Context, peers []pinset.Peer) {
	var names []string
	for _, p := range peers {
		if p.ServesStrangers {
			names = append(names, p.Name)
		}
	}
	if len(names) > 0 {
		fmt.Fprintln(c.App.Writer, wrap("strangers who know a CID can fetch files from: "+strings.Join(names, ", "), 2))
	}
}

func nonzero(n uint64, text string) string {
	if n == 0 {
		return ""
	}
	return text
}

// memberNote leaves the reason why a member cannot be reached to --wide, because it lists addresses.
func memberNote(p pinset.Peer, names map[peer.ID]string, offline, wide bool) string {
	if !wide && (offline || unreached(p)) {
		return ""
	}
	if p.DiskAway {
		return diskAwayNote
	}
	if len(p.SharesIPFS) > 0 {
		var others []string
		for _, id := range p.SharesIPFS {
			others = append(others, names[id])
		}
		return "uses the same IPFS node as " + strings.Join(others, ", ") + ", so their copies count as one"
	}

	for _, note := range []string{p.Error, p.IPFS.Error, p.Sync, p.Traffic} {
		if note != "" {
			return note
		}
	}
	return ""
}

// unreached reports whether an attempt to connect to a member has failed. The member counts
// as offline only after some time.
func unreached(p pinset.Peer) bool { return !p.Self && !p.Connected && p.Error != "" }

func idCommand() *cli.Command {
	return &cli.Command{
		Name: "id", Usage: "show this computer's name and ID; with --wide, also its addresses",
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			p, err := running.Self(c.Context)
			if err != nil {
				return err
			}

			node, _ := running.Get(c.Context, gateway.GetNode) // the rest is useful without it
			if c.Bool("json") {
				return printJSON(c, struct {
					api.Peer
					Node []string `json:"node_addresses,omitempty"`
				}{p, node.Addresses})
			}

			t := newTable(c)
			t.Row("name", p.Name)
			t.Row("cluster", p.ClusterName)
			t.Row("peer ID", p.ID.String())
			for _, a := range node.Addresses {
				t.Row("cluster as an IPFS node", a)
			}

			if x := p.Exchange; x != nil && x.FromMembers+x.FromOthers > 0 {
				t.Row("received", fmt.Sprintf("%s from members, %s from others, since the start", pinset.FormatSize(x.FromMembers), pinset.FormatSize(x.FromOthers)))
			}
			if c.Bool("wide") {
				t.Row("cluster ID", p.ClusterID)
				for _, a := range p.Addresses {
					t.Row("address", a)
				}
				t.Row("IPFS node", p.IPFS.Agent)
				for _, a := range p.IPFS.Addresses {
					t.Row("IPFS address", a)
				}
			}

			t.Flush()
			return nil
		}),
	}
}

func drainCommand() *cli.Command {
	return &cli.Command{
		Name: "drain", Usage: "hand over all data before leaving", ArgsUsage: "[NAME]",
		Description: "The member takes no new items and keeps its data until other members have it.\n" +
			"`pinfold status` tells you when you can leave.\n" +
			"An admin can drain another member by its name.",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "stop", Usage: "stop draining and take new items again"}},
		Action: memberAction(func(c *cli.Context, running *restclient.Client, id peer.ID) (string, error) {
			if c.Bool("stop") {
				return "The member takes new items again.", running.Do(c.Context, rights.Undrain, rights.ByID{ID: id})
			}
			if name := c.Args().First(); name != "" {
				return fmt.Sprintf("%s hands over its data. `pinfold status` on %[1]s shows when it can leave.", name), running.Do(c.Context, rights.Drain, rights.ByID{ID: id})
			}
			if err := running.Do(c.Context, rights.Drain, rights.ByID{ID: id}); err != nil {
				return "", err
			}

			text := inCluster(c.App, "This computer hands over its data. `pinfold status` shows when you can leave.")
			if preview, err := running.PreviewLeave(c.Context); err == nil && preview.Needed.Copies > 0 { // the drain has begun even if this fails
				text += "\nNow " + inCluster(c.App, draining(preview, overview.Affected{}))
			}
			return text, nil
		}),
	}
}

func roleCommand() *cli.Command {
	change := rights.Change{Action: rights.GiveRole}
	return &cli.Command{
		Name: "role", Usage: "change what a member may do (admins only)", ArgsUsage: "NAME ROLE",
		Description: "Roles:\n" +
			"  admin      pins, stores data, and manages members and the policy\n" +
			"  writer     pins and stores data\n" +
			"  keeper     stores data\n" +
			"  observer   only reads\n" +
			"  default    writer, or keeper if the policy lets only chosen members pin\n" +
			"             (writers=list)\n\n" +
			"Only the steward can change who is an admin; see `pinfold steward`.\n\n" +
			"Example: pinfold peers role bob writer",
		Flags: []cli.Flag{sinceFlag(&change.Since, "the member"), guestsFlag(&change.Guests), loseFlag(&change.Force), yesFlag("agree that changes of a former admin count again")},
		Action: onMember(func(c *cli.Context, running *restclient.Client, id peer.ID) error {
			change.Member, change.Role = id, c.Args().Get(1)
			done, err := changeRights(c, running, change)
			if err != nil {
				return err
			}
			return done.print(c, fmt.Sprintf("%s now has the role %s.", c.Args().First(), change.Role))
		}),
	}
}

// memberAction returns the action of a command that changes one member, by default this
// peer. do makes the change and returns the text to print.
func memberAction(do func(*cli.Context, *restclient.Client, peer.ID) (string, error)) cli.ActionFunc {
	return withPeer(func(c *cli.Context, running *restclient.Client) error {
		var id peer.ID
		var err error
		if name := c.Args().First(); name != "" {
			id, err = memberNamed(c, running, name)
		} else {
			var self api.Peer
			self, err = running.Self(c.Context)
			id = self.ID
		}
		if err != nil {
			return err
		}

		done, err := do(c, running, id)
		if err != nil {
			return err
		}
		return printDone(c, done)
	})
}

func mirrorCommand() *cli.Command {
	change := func(name, usage, all, done, note string, do api.Endpoint[members.Mirrored, api.None]) *cli.Command {
		return &cli.Command{
			Name: name, Usage: usage, ArgsUsage: "[NAME]", Flags: []cli.Flag{&cli.BoolFlag{Name: "all", Usage: all}},
			Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
				if c.Bool("all") == (c.Args().First() != "") {
					return pinset.Invalid("%s: give the name of a member, or --all", c.Command.HelpName).WithHint("pinfold peers")
				}
				if err := running.Do(c.Context, do, members.Mirrored{Of: cmp.Or(c.Args().First(), pinset.MirrorAll)}); err != nil {
					return err
				}
				return printDone(c, inCluster(c.App, done)+note)
			}),
		}
	}

	return &cli.Command{
		Name: "mirror", Usage: "also keep all that another member holds or has added",
		Description: "A mirror keeps its own share, and these copies in addition. They count like all\n" +
			"others. A full peer drops mirrored copies to make room for under-replicated\npins.\n\nExample: pinfold mirror add bob",
		Subcommands: []*cli.Command{
			change("add", "mirror a member, or with --all the whole cluster", "mirror all items of the cluster",
				"This computer now copies the items, as far as the space that it lends allows.\n`pinfold mirror ls` shows the progress.",
				"\nIf that member has pins of their own on Kubo, they are included once they type:\n  pinfold follow add node", members.AddMirror),
			{Name: "ls", Usage: "list all mirrors, and what they still have to fetch", Action: shows(cluster.ListMirrors, printMirrors)},
			change("rm", "stop mirroring a member, or with --all the whole cluster", "stop mirroring all items of the cluster",
				"This computer keeps its own share. It deletes the other copies once their\nholders have confirmed theirs.", "", members.RemoveMirror),
		},
	}
}

func printMirrors(c *cli.Context, all []pinset.Mirror) {
	if len(all) == 0 {
		fmt.Fprintln(c.App.Writer, inCluster(c.App, "no mirrors; create one with: pinfold mirror add NAME"))
		return
	}

	t := newTable(c, "MIRROR", "OF", "TO FETCH", "VERSIONS", "SIZE", "LAST CHANGE", "NOTE")
	for _, m := range all {
		who := m.Name
		of := cmp.Or(m.OfName, m.Of)
		changed := ""
		if m.Self {
			who = "this computer"
		}
		if m.Of == pinset.MirrorAll {
			of = "everything"
		}
		if !m.Changed.IsZero() {
			changed = ago(m.Changed)
		}
		t.Row(who, of, behind(m), fmt.Sprint(m.Pins), pinset.FormatAtMost(m.Bytes)+unsized(m.Unsized), changed, m.Idle)
	}
	t.Flush()
}

func behind(m pinset.Mirror) string {
	switch {
	case m.Idle != "":
		return ""
	case m.LastReport.IsZero():
		return "unknown"
	case m.Behind == 0:
		return "nothing"
	}

	text := count(m.Behind, "item")
	if m.Missing > 0 {
		text += ", " + pinset.FormatAtMost(m.Missing)
	}
	if age := time.Since(m.LastReport); !m.Self && age > 5*time.Minute {
		text += " " + ago(m.LastReport)
	}
	return text
}

func roundTrip(d time.Duration) string {
	switch ms := d.Milliseconds(); {
	case d == 0:
		return ""
	case ms == 0:
		return "< 1 ms"
	default:
		return fmt.Sprintf("%d ms", ms)
	}
}

func memberState(p pinset.Peer, offline bool, now time.Time) string {
	state := "online"
	switch {
	case p.State != "active":
		state = p.State // one of "draining", "joining" and "left"
	case p.DiskAway:
		state = "broken"
	case p.CannotWrite != pinset.NoReason:
		state = "cannot write"
	case p.Sync != "" || !p.Agrees:
		state = "syncing"
	}

	switch {
	case p.Self:
		return state + " (this computer)"
	case offline && p.LastSeen.IsZero():
		return "offline"
	case offline:
		return "offline " + since(p.LastSeen, now)
	case unreached(p):
		return "not connected"
	}
	return state
}
