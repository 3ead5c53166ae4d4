package cli

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

// nameKind is what the arguments of a command name.
type nameKind string

const (
	itemName    nameKind = "item"
	removedName nameKind = "removed item"
	listName    nameKind = "list"
	memberName  nameKind = "member"
)

// commandsByKind lists the commands whose arguments are names in a cluster.
var commandsByKind = map[nameKind][]string{
	itemName: {"get", "ls", "cat", "status", "share", "share rm", "follow sync", "follow rm", "audit receipt", "audit report",
		"pin rm", "pin ls", "pin update", "pin versions", "pin diff", "pin deleted", "pin merge", "status explain", "queue recover"},
	removedName: {"pin restore", "trash ls", "trash empty"},
	listName:    {"list show", "list links", "list rm"},
	memberName: {"mirror add", "mirror rm", "drain", "peers confirm", "peers vouch", "peers role", "peers replace", "peers evict",
		"steward give", "steward accept"},
}

// kindOfArguments returns what the arguments of a command such as "pin rm" name, or "".
func kindOfArguments(command string) nameKind {
	for kind, commands := range commandsByKind {
		if slices.Contains(commands, command) {
			return kind
		}
	}
	return ""
}

const (
	maxNames     = 200             // limits the names of items that are read
	nameLookTime = 2 * time.Second // limits the time for completing a name, or for looking for it elsewhere
)

// names returns the names of a kind in a cluster. It can leave out those that do not match the pattern, in
// which a final * stands for any text. After an error, it returns those that it has read.
func (k nameKind) names(ctx context.Context, running *restclient.Client, pattern string) (names []string) {
	more := func(name string, err error) bool {
		if err == nil {
			names = append(names, name)
		}
		return err == nil && len(names) < maxNames
	}

	switch k {
	case itemName:
		running.QueryPins(ctx, url.Values{"name": {pattern}}, nil)(func(p pinset.Pin, err error) bool { return more(p.Name, err) })
		names = append(names, listName.names(ctx, running, pattern)...)
	case removedName:
		running.Stream(ctx, history.ListRemoved, history.Query{Name: pattern})(func(r history.Removed, err error) bool { return more(r.Pin.Name, err) })
	case memberName:
		running.KnownPeers(ctx)(func(p pinset.Peer, err error) bool { return more(p.Name, err) })
	case listName:
		all, _ := running.Get(ctx, lists.All)
		for _, l := range all {
			names = append(names, l.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// find returns the name in a cluster with which an argument begins, or "". A path can follow the name of an item.
func (k nameKind) find(ctx context.Context, running *restclient.Client, arg string) string {
	for name := strings.Trim(arg, "/"); name != ""; name = name[:max(strings.LastIndexByte(name, '/'), 0)] {
		if slices.Contains(k.names(ctx, running, name), name) {
			return name
		}
	}
	return ""
}

// lookElsewhere improves the error of a command that has not found a name. It looks into the other clusters
// of this computer, and into the trash. line contains the words that the user has typed after "pinfold".
func lookElsewhere(c *cli.Context, line []string, cause error) error {
	kind := kindOfArguments(strings.TrimPrefix(c.Command.HelpName, c.App.HelpName+" "))
	if kind == "" || pinset.KindOf(cause) != pinset.KindNotFound {
		return cause
	}
	here, err := connect(c)
	if err != nil {
		return cause
	}

	ctx, cancel := context.WithTimeout(c.Context, nameLookTime)
	defer cancel()
	notFound := pinset.NotFound("%s", pinset.Message(cause))
	var missing []string
	for _, arg := range c.Args().Slice() {
		if kind.find(ctx, here, arg) != "" {
			line = slices.DeleteFunc(slices.Clone(line), func(word string) bool { return word == arg }) // another cluster may have another item of this name
		} else if _, err := pinset.ParseExactAddress(arg); err != nil {
			missing = append(missing, arg)
		}
	}

	others := otherPeers(c)
	for _, arg := range missing {
		for _, dir := range others {
			if name := kind.find(ctx, restclient.New(dir.Socket(), ""), arg); name != "" {
				return notFound.WithHint("the %s %q is in another cluster: %s", kind, name, lineInCluster(line, dir))
			}
		}
		if kind != itemName {
			continue
		}

		if name := removedName.find(ctx, here, arg); name != "" {
			return notFound.WithHint("it was removed. To bring it back: %s", pinset.DoPinRestore.With(pinset.Name(name)))
		}
		for _, dir := range others {
			if name := removedName.find(ctx, restclient.New(dir.Socket(), ""), arg); name != "" {
				return notFound.WithHint("it was removed from another cluster. To bring it back: %s", dir.Do(pinset.DoPinRestore, pinset.Name(name)))
			}
		}
	}
	return cause
}

// otherPeers returns the directories of this computer's peers in the other clusters. With --api, there are none.
func otherPeers(c *cli.Context) (others []datadir.Dir) {
	dir, err := directory(c)
	if err != nil || c.String("api") != "" {
		return nil
	}
	for _, k := range dir.Clusters() {
		if other := datadir.Dir(k.Directory); other != dir {
			others = append(others, other)
		}
	}
	return others
}

// lineInCluster returns a command line for the peer in dir, in place of the one that the line selects.
func lineInCluster(line []string, dir datadir.Dir) pinset.Action {
	words := []any{shell.Text(dir.Program())}
	for i := 0; i < len(line); i++ {
		flag, _, hasValue := strings.Cut(line[i], "=")
		switch {
		case flag != "--dir" && flag != "--cluster":
			words = append(words, line[i])
		case !hasValue:
			i++
		}
	}
	return pinset.DoOtherProgram.With(words...) // the user has typed the flags, so they stay as they are
}
