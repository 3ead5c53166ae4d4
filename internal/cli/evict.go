package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func evictCommand() *cli.Command {
	change := rights.Change{Action: rights.Evict}
	return &cli.Command{
		Name: "evict", Usage: "remove a member from the cluster (admins only)", ArgsUsage: "NAME",
		Description: "This is final. The member's key is banned, its invites and the one that it came\n" +
			"with are closed, and so is a shared secret. Its guests lose their place,\n" +
			"unless you keep them. Its share links end. Only the steward can evict an admin.\n" +
			"It is refused unless another member confirms a copy of all that the member has.\n\n" +
			"You do not need this for members that are offline for long: the others remove\n" +
			"them by themselves, and let them return. To keep such a member out, or one\n" +
			"that has left, evict it.\n\nExample: pinfold peers evict bob",
		Flags: []cli.Flag{
			loseFlag(&change.Force), sinceFlag(&change.Since, "the member"), guestsFlag(&change.Guests),
			yesFlag("do not ask; without a terminal, needed only to close a shared secret"),
		},
		Action: onMember(func(c *cli.Context, running *restclient.Client, id peer.ID) error {
			return evict(c, running, id, change)
		}),
	}
}

func evict(c *cli.Context, running *restclient.Client, id peer.ID, change rights.Change) error {
	name := c.Args().First()
	if self, err := running.Self(c.Context); err == nil && self.ID == id {
		return pinset.Invalid("evict %s: that is this computer", name).WithHint("pinfold leave")
	}

	before, err := running.Get(c.Context, rights.ListInvites)
	if err != nil {
		return err
	}

	shares, _ := running.Get(c.Context, gateway.ListShares) // only for the message
	change.Member = id
	done, err := changeRights(c, running, change)
	if err != nil {
		return err
	}

	after, _ := running.Get(c.Context, rights.ListInvites) // the member is evicted even if this fails
	// Another admin can have evicted the witness at the same moment, so the check does not prove that the others have all.
	copies := advise(c, "Ask %s to keep their disk until this says that all items are safe: %s", name, pinset.DoStatus)
	if done.Loss != "" {
		copies = "What only " + name + " has is still on that disk: add it again to save it."
	}
	text := fmt.Sprintf("%s is no longer a member. %s\npinfold has changed the rendezvous key.", name, copies)
	return done.print(c, text+closedInvites(before, after, name)+sharesAfterEviction(c, running, shares, name)+stillLetIn(c, running, after, id, name))
}

// confirmEviction asks on a terminal. A script has to answer only if a shared secret ends, too.
func confirmEviction(c *cli.Context, plan rights.Outcome) error {
	if asker(c) == nil && !plan.ClosesSecret {
		return nil
	}

	question := "Evict " + oneLine(c.Args().First())
	if plan.ClosesSecret {
		question += ", and close the shared secret"
	}
	return insist(c, question+"? Its key can never join again, and its invites are closed. It keeps the files that it has.")
}

// closedInvites returns a line about the invites that an eviction has closed, or "". The secret has its own note.
func closedInvites(before, after rights.InviteList, name string) string {
	var closed []string
	for _, i := range before.Invites {
		isSame := func(o rights.ListedInvite) bool { return o.ID == i.ID && o.State != "closed" }
		if i.State == "open" && i.Note != rights.SecretNote && !slices.ContainsFunc(after.Invites, isSame) {
			closed = append(closed, i.ID)
		}
	}
	if len(closed) == 0 || after.Invites == nil {
		return ""
	}
	return "\n" + wrap(fmt.Sprintf("Closed %s that %s had made or used: %s", count(len(closed), "invite"), name, strings.Join(closed, ", ")), 0)
}

// stillLetIn returns lines about those whom an evicted member had let in, and who have kept their entitlement.
func stillLetIn(c *cli.Context, running *restclient.Client, after rights.InviteList, id peer.ID, name string) (text string) {
	var present, former []string
	for p, err := range running.KnownPeers(c.Context) {
		if err == nil && p.InvitedBy == id && !p.Self {
			present = append(present, p.Name)
		}
	}

	for _, m := range after.Former {
		if m.InvitedBy == id {
			former = append(former, m.Name)
		}
	}

	slices.Sort(present)
	slices.Sort(former)
	if len(present) > 0 {
		text += "\n" + wrap(fmt.Sprintf("%s had let in: %s. They are confirmed, so they stay members unless you evict them, too.", name, strings.Join(present, ", ")), 0)
	}
	if len(former) > 0 {
		text += "\n" + wrap(fmt.Sprintf("Former members whom %s had let in: %s. They can return unless you evict them, too.", name, strings.Join(former, ", ")), 0)
	}
	return text
}

// memberOrFormer is like memberNamed. If no member has the name, it looks among those who claim the
// steward's role, then among the former members that could return, and then among the others.
func memberOrFormer(c *cli.Context, running *restclient.Client, name string) (peer.ID, error) {
	id, notFound := memberNamed(c, running, name)
	if notFound == nil || pinset.KindOf(notFound) != pinset.KindNotFound {
		return id, notFound
	}

	list, err := running.Get(c.Context, rights.ListInvites)
	if err != nil {
		return "", err
	}

	steward, err := running.Get(c.Context, rights.GetSteward)
	if err != nil {
		return "", err
	}

	var claimers, unconfirmed []rights.FormerMember
	for _, claim := range steward.Claims {
		m := rights.FormerMember{ID: claim.ID, Name: claim.Name}
		if claim.Confirmed {
			claimers = append(claimers, m)
		} else {
			unconfirmed = append(unconfirmed, m)
		}
	}

	for _, group := range [][]rights.FormerMember{claimers, list.Former, list.Excluded, unconfirmed} {
		if id, err := formerNamed(group, name); id != "" || err != nil {
			return id, err
		}
	}
	return "", notFound
}

// formerNamed returns "" if none of the peers has the name, or an ID that ends with it.
func formerNamed(all []rights.FormerMember, name string) (id peer.ID, err error) {
	var matches []string
	for _, m := range all {
		isNamed := m.Name == name || len(name) >= idEnd && strings.HasSuffix(m.ID.String(), name)
		if isNamed && m.ID != id {
			id = m.ID
			matches = append(matches, m.ID.String())
		}
	}
	if len(matches) > 1 {
		return "", pinset.Invalid("%d former members have the name %q:\n  %s", len(matches), name, strings.Join(matches, "\n  ")).
			WithHint("instead of the name, type the peer ID of the one that you mean")
	}
	return id, nil
}
