package cli

import (
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// confirmOpening is the question before others can read a whole cluster. who says who that is, as a sentence.
// isAsked says that a person is asked even if the search finds nothing.
func confirmOpening(c *cli.Context, running *restclient.Client, who string, isAsked bool) error {
	o, err := running.Get(c.Context, items.PlanOpening)
	if err != nil {
		return err
	}
	return askAboutOpening(c, o, who, isAsked)
}

// askAboutOpening lets a script pass with a warning. For a person, --yes does not answer what the search has found.
func askAboutOpening(c *cli.Context, o items.Opening, who string, isAsked bool) error {
	if asker(c) == nil {
		if o.IsSurprising() && !c.Bool("json") {
			printProblem(c.App.ErrWriter, "warning", oneLine(o.Text))
		}
		return nil
	}
	if !o.IsSurprising() && (c.Bool("yes") || !isAsked && o.Text == "") {
		return nil
	}

	if o.Text != "" {
		who += " Mind that " + oneLine(o.Text) + "."
	}
	if !agrees(c, who+" You cannot take back what others have fetched. Go on?") {
		return pinset.Errorf(pinset.KindRefused, "nothing has changed, because you did not type yes")
	}
	return nil
}

// confirmPublic returns an error if changes of the policy would make the cluster public, and the
// user does not agree.
func confirmPublic(c *cli.Context, running *restclient.Client, changes map[string]string) error {
	if public, _ := strconv.ParseBool(changes["public"]); !public { // the peer refuses an invalid value
		return nil
	}
	rules, err := running.Get(c.Context, rights.GetPolicy)
	if err != nil {
		return err
	}

	isOn := func(key string) bool {
		return slices.ContainsFunc(rules, func(r pinset.Rule) bool { return r.Key == key && r.Value == "true" })
	}
	if isOn("public") || isOn("isolated") { // the peer refuses to open an isolated cluster
		return nil
	}

	if asker(c) == nil && !c.Bool("yes") {
		return pinset.Errorf(pinset.KindRefused, "public=true lets everybody on the Internet fetch all files of all members").
			WithHint("if you want that, run the command in a terminal, or add --yes")
	}
	return confirmOpening(c, running, "Everybody on the Internet can then find and fetch the files.", true)
}

// confirmKubo asks before an invite lets Kubo into a cluster that only members can read.
func confirmKubo(c *cli.Context, running *restclient.Client) error {
	if !c.Bool("kubo") {
		return nil
	}
	self, err := running.Self(c.Context)
	if err != nil || !self.MembersOnly || self.Role != "admin" { // the peer refuses anybody else
		return err
	}
	return confirmOpening(c, running, rights.KuboOpens, true)
}
