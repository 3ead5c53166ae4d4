package cli

import (
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

const publicQuestion = "Everybody on the Internet can then find and fetch all files of all members, also their older versions.\n" +
	"You cannot take back what others have fetched. Make the cluster public? Type yes"

// confirmPublic returns an error if changes of the policy would make the cluster public, and the
// user does not agree.
func confirmPublic(c *cli.Context, running *restclient.Client, changes map[string]string) error {
	if public, _ := strconv.ParseBool(changes["public"]); !public || c.Bool("yes") { // the peer refuses an invalid value
		return nil
	}
	rules, err := restclient.Get(c.Context, running, rights.GetPolicy)
	if err != nil {
		return err
	}

	isOn := func(key string) bool {
		return slices.ContainsFunc(rules, func(r pinset.Rule) bool { return r.Key == key && r.Value == "true" })
	}
	if isOn("public") || isOn("isolated") { // the peer refuses to open an isolated cluster
		return nil
	}

	ask := textAsker(c)
	if ask == nil {
		return pinset.Errorf(pinset.KindRefused, "public=true lets everybody on the Internet fetch all files of all members").
			WithHint("if you want that, run the command in a terminal, or add --yes")
	}
	if ask(publicQuestion, "no") != "yes" {
		return pinset.Errorf(pinset.KindRefused, "the policy has not changed, because you did not type yes")
	}
	return nil
}
