package cli

import (
	"cmp"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/text/shell"
)

// People type what they know from other programs. pinfold has one name for each thing, and answers with it.

// listings maps the commands that list something, but have no subcommand ls, to the words that ls stands for.
var listings = map[string][]string{
	"peers": nil, "audit": nil, "queue": nil, "events": nil, "health": nil, "network": nil, "list": nil,
	"config": {"show"}, "policy": {"show"},
}

// otherFlags maps the flags of ipfs-cluster-ctl to those of pinfold.
var otherFlags = map[string]string{
	"rmin": "replication-min", "rmax": "replication-max", "r": "replication", "n": "name", "w": "wait", "wt": "wait-timeout",
	"wait-limit": "wait", "wl": "wait", "allocations": "on", "allocs": "on", "metadata": "meta", "mode": "direct",
	"shard": "split", "host": "api", "l": "api", "basic-auth": "token", "encoding": "json", "enc": "json", "debug": "verbose",
}

// topics maps the words of the field to the commands whose help explains them.
var topics = map[string]string{"proxy": "up", "secret": "up", "pinset": "pin", "replication": "pin add", "allocation": "status explain", "crdt": "state"}

const secretHint = "for a shared secret, set the variables PINFOLD_SECRET and PINFOLD_PEERS (the hosts), and run: %s"

// otherNames maps commands of similar programs, and words that people try, to commands of pinfold.
var otherNames = map[string]string{
	"unpin": "pin rm", "rm": "pin rm", "remove": "pin rm", "delete": "pin rm", "undo": "pin restore", "restore": "pin restore", "list": "pin ls",
	"versions": "pin versions", "rename": "pin add NAME --name NEW", "diff": "pin diff", "search": "find",
	"members": "peers", "nodes": "peers", "start": "up", "run": "up", "daemon": "up", "stop": "down", "upload": "add", "download": "get",
	"evict": "peers evict", "role": "peers role", "confirm": "peers confirm", "replace": "peers replace", "undrain": "drain --stop",

	"recover": "queue recover", "ipfs gc": "gc", "repo gc": "gc", "commands": "help --all", "peers rm": "peers evict", "peers add": "invite", "state ls": "pin ls",
	"health graph": "network", "health bandwidth": "network", "health metrics": "peers --wide", "health alerts": "health",
}

// retyped returns a command with the arguments that the user has given to one of its otherNames. If it
// lacks one of the flags, the result asks for its help instead. A command without arguments gets none.
func retyped(a *cli.App, name string, args []string) string {
	if name != strings.ToLower(name) { // it shows where its arguments go
		return name
	}

	command := &cli.Command{Subcommands: a.Commands}
	for word := range strings.FieldsSeq(name) {
		command = cmp.Or(findCommand(command.Subcommands, word), command)
	}

	line := name
	if command.ArgsUsage == "" && len(args) > 0 && !strings.HasPrefix(args[0], "-") && findCommand(command.Subcommands, args[0]) == nil {
		return line
	}
	for _, arg := range args {
		if len(arg) > 1 && arg[0] == '-' && findFlag(command.Flags, arg) == nil {
			return name + " --help"
		}
		line += " " + shell.Word(arg)
	}
	return line
}

// otherName returns the command of pinfold for what the user has typed after a known one, or "".
func otherName(c *cli.Context) string {
	typed := append(strings.Fields(c.Command.HelpName)[1:], c.Args().Slice()...)
	if len(typed) >= 2 {
		if other := otherNames[typed[0]+" "+typed[1]]; other != "" {
			return retyped(c.App, other, typed[2:])
		}
	}
	if other := otherNames[c.Args().First()]; other != "" && strings.HasPrefix("pinfold "+other, c.Command.HelpName+" ") {
		return retyped(c.App, other, c.Args().Tail())
	}
	return ""
}
