package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/cluster/overview"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

// checkOnlyCopies refuses to evict a member that has the only copy of an item. With --force,
// it only prints a warning.
func checkOnlyCopies(c *cli.Context, running *client.Client, id peer.ID, name string) error {
	page, err := client.Call(c.Context, running, overview.ListItems, overview.ItemQuery{Holder: id, Only: true, Limit: 3})
	if err != nil && c.Bool("force") {
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("cannot check whether %s has the only copy of an item: %v", name, err))
		return nil
	}
	if err != nil || page.Total == 0 {
		return err
	}
	var names []string
	for _, it := range page.Items {
		names = append(names, cmp.Or(it.Pin.Name, it.Pin.CID.String()))
	}
	text := fmt.Sprintf("%s has the only copy of %s: %s", name, count(page.Total, "item"), firstNames(names, page.Total))
	if c.Bool("force") {
		printProblem(c.App.ErrWriter, "warning", text)
		return nil
	}
	return pinset.Errorf(pinset.KindRefused, "%s", text).
		WithHint("run `pinfold drain %s`, and wait until the others have copied the data. To lose it instead: pinfold evict --force %[1]s", name)
}

// memberOrFormer is like memberNamed, and also finds a former member that could return.
func memberOrFormer(c *cli.Context, running *client.Client, name string) (peer.ID, error) {
	id, err := memberNamed(c, running, name)
	if err == nil || pinset.KindOf(err) != pinset.KindNotFound {
		return id, err
	}
	list, listErr := client.Get(c.Context, running, members.ListInvites)
	if listErr != nil {
		return "", listErr
	}
	var matches []string
	for _, m := range list.Former {
		if m.Name == name {
			id, matches = m.ID, append(matches, m.ID.String())
		}
	}
	switch len(matches) {
	case 0:
		return "", err
	case 1:
		return id, nil
	}
	return "", pinset.Invalid("%d former members have the name %q:\n  %s", len(matches), name, strings.Join(matches, "\n  ")).
		WithHint("instead of the name, type the peer ID of the one that you mean")
}
