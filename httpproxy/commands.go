package httpproxy

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

// command is a command of Kubo's RPC API.
type command struct {
	name      string // such as "pin/add"
	scope     pinset.Scope
	args      []string          // names of the required arguments, for error messages
	stdin     bool              // whether the request body can contain more arguments, one per line
	file      string            // name of the file that the client must upload, or "" if the command needs no file
	own       func(*call) error // answers a reading command without Kubo; nil for other commands
	forwarded bool              // whether the command is left to Kubo, which also checks the arguments and applies the timeout; without a Kubo, it fails
	unlisted  bool              // whether the command is missing in the table of commands
	unknown   bool              // whether the command is also missing in adminCommands
	run       func(*call) error
}

// clusterCommands returns the commands that pinfold answers itself, whichever IPFS node
// it uses.
func clusterCommands() []command {
	read := pinset.ScopeRead
	pin := pinset.ScopePin
	add := pinset.ScopeAdd
	path := []string{"ipfs-path"}
	return []command{
		{name: "version", scope: read, run: (*call).version},
		{name: "id", scope: read, run: (*call).id},
		{name: "pin/add", scope: pin, args: path, stdin: true, run: (*call).pinAdd},
		{name: "pin/rm", scope: pin, args: path, stdin: true, run: (*call).pinRm},
		{name: "pin/ls", scope: read, run: (*call).pinLs},
		{name: "pin/update", scope: pin, args: []string{"from-path", "to-path"}, run: (*call).pinUpdate},
		{name: "pin/verify", scope: read, run: (*call).pinVerify},
		{name: "repo/stat", scope: read, run: (*call).repoStat},
		{name: "stats/repo", scope: read, run: (*call).repoStat},
		{name: "repo/gc", scope: pinset.ScopeGC, run: (*call).repoGC},
		{name: "add", scope: add, file: "path", run: (*call).add},
		{name: "block/put", scope: add, file: "data", run: (*call).blockPut},
		{name: "dag/put", scope: add, file: "object data", run: (*call).dagPut},
		{name: "dag/import", scope: add, file: "path", run: (*call).dagImport},
	}
}

// nodeCommands returns the commands that this peer's IPFS node answers. If the node is a
// Kubo, pinfold forwards the requests. For the embedded node, the field run contains the
// function that answers the command. Without such a function, the client gets an error.
func nodeCommands() []command {
	read := pinset.ScopeRead
	files := pinset.ScopeFiles
	path := []string{"path"}
	root := []string{"root"}
	block := []string{"cid"}
	sourceAndDest := []string{"source", "dest"}
	return []command{
		{name: "commands", scope: read, run: (*call).listCommands},
		{name: "cat", scope: read, args: path, stdin: true, run: (*call).cat},
		{name: "get", scope: read, args: path, run: (*call).get},
		{name: "ls", scope: read, args: path, stdin: true, run: (*call).ls},
		{name: "refs", scope: read, args: path, stdin: true, run: (*call).refs},
		{name: "refs/local", scope: read, run: (*call).refsLocal},
		{name: "resolve", scope: read, args: []string{"name"}, run: (*call).resolveName},
		{name: "name/resolve", scope: read, run: (*call).resolveName},
		{name: "block/get", scope: read, args: block, run: (*call).blockGet},
		{name: "block/stat", scope: read, args: block, run: (*call).blockStat},
		{name: "dag/get", scope: read, args: []string{"ref"}, run: (*call).dagGet},
		{name: "dag/resolve", scope: read, args: []string{"ref"}, run: (*call).dagResolve},
		{name: "dag/stat", scope: read, args: root, run: (*call).dagStat},
		{name: "dag/export", scope: read, args: root, run: (*call).dagExport},
		{name: "swarm/peers", scope: read, run: (*call).swarmPeers},
		{name: "swarm/connect", scope: pinset.ScopePin, args: []string{"address"}, stdin: true, run: (*call).swarmConnect},
		{name: "stats/bw", scope: read, run: (*call).bandwidth},
		{name: "routing/findprovs", scope: read, args: []string{"key"}, run: (*call).findProviders},
		{name: "files/ls", scope: files, run: (*call).filesLs},
		{name: "files/stat", scope: files, args: path, run: (*call).filesStat},
		{name: "files/read", scope: files, args: path, run: (*call).filesRead},
		{name: "files/cp", scope: files, args: sourceAndDest, run: (*call).filesCp},
		{name: "files/mv", scope: files, args: sourceAndDest, run: (*call).filesMv},
		{name: "files/rm", scope: files, args: path, run: (*call).filesRm},
		{name: "files/mkdir", scope: files, args: path, run: (*call).filesMkdir},
		{name: "files/write", scope: files, args: path, file: "data", run: (*call).filesWrite},
		{name: "files/flush", scope: files, run: (*call).filesFlush},
		{name: "files/chcid", scope: files, args: path, run: (*call).filesChcid},
		{name: "files/chmod", scope: files, args: []string{"mode", "path"}, run: (*call).filesChmod},
		{name: "files/touch", scope: files, args: path, run: (*call).filesTouch},
		{name: "log/ls", scope: read, run: (*call).logLs},
		{name: "pin/remote/service/ls", scope: read, run: (*call).remoteServices},
		{name: "repo/ls", scope: read, run: (*call).refsLocal},
		{name: "repo/version", scope: read, run: (*call).repoVersion},
		{name: "swarm/addrs", scope: read, run: (*call).swarmAddrs},
		{name: "swarm/addrs/listen", scope: read, run: (*call).ownAddrs},
		{name: "swarm/addrs/local", scope: read, run: (*call).ownAddrs},
		{name: "bitswap/stat", scope: read, run: (*call).bitswapStat},
		{name: "stats/bitswap", scope: read, run: (*call).bitswapStat},
		{name: "bitswap/wantlist", scope: read, run: (*call).bitswapWantlist},
		{name: "bitswap/ledger", scope: read, args: []string{"peer"}, run: (*call).bitswapLedger},
		{name: "routing/findpeer", scope: read, args: []string{"peerID"}, run: (*call).findPeer},
		{name: "cid/base32", scope: read, args: block, stdin: true, run: (*call).cidBase32},
		{name: "cid/format", scope: read, args: block, stdin: true, run: (*call).cidFormat},
		{name: "cid/inspect", scope: read, args: block, stdin: true, run: (*call).cidInspect},
		{name: "cid/bases", scope: read, run: (*call).listBases},
		{name: "cid/codecs", scope: read, run: (*call).listCodecs},
		{name: "cid/hashes", scope: read, run: (*call).listHashes},
		{name: "multibase/list", scope: read, run: (*call).listBases},
		{name: "multibase/encode", scope: read, file: "file", run: (*call).multibase},
		{name: "multibase/decode", scope: read, file: "encoded_file", run: (*call).multibase},
		{name: "multibase/transcode", scope: read, file: "encoded_file", run: (*call).multibase},
		{name: "version/deps", scope: read, run: (*call).versionDeps},
		{name: "block/rm", scope: pinset.ScopeGC, args: block, stdin: true, run: (*call).blockRm},
	}
}

// kuboCommands returns the commands that only Kubo answers, and that need no scope admin.
// Those with scope read must tell no secret, and must change nothing with any of their options.
func kuboCommands() []command {
	out := []command{{name: "routing/provide", scope: pinset.ScopePin}, {name: "ping", scope: pinset.ScopePin}} // like swarm/connect, ping dials any address
	for name := range strings.FieldsSeq(`
		bootstrap bootstrap/list dht/query diag/cmds diag/healthy diag/sys filestore/dups filestore/ls
		key/list key/ls key/verify name/get name/inspect name/pubsub/state name/pubsub/subs object/diff
		p2p/ls p2p/stream/ls provide/stat pubsub/ls pubsub/peers routing/get stats/dht stats/provide stats/reprovide
		swarm/addrs/autonat swarm/filters swarm/peering/ls swarm/resources version/check`) {
		out = append(out, command{name: name, scope: pinset.ScopeRead})
	}
	return out
}

// ownerCommands declare no argument, and still show no data of other owners; see call.checkOwner.
var ownerCommands = strings.Fields(`
	bootstrap bootstrap/list cid/bases cid/codecs cid/hashes commands diag/healthy id key/verify log/ls multibase/list
	name/inspect object/diff pin/ls pin/verify ping repo/stat repo/version routing/get routing/provide stats/bw stats/repo
	swarm/addrs swarm/addrs/listen swarm/addrs/local swarm/peers version version/deps`)

// adminCommands contains the names of the other commands in Kubo's RPC API.
var adminCommands = strings.Fields(`
	bitswap/reprovide bootstrap/add bootstrap/rm bootstrap/rm/all config config/profile/apply config/replace config/show
	dht/findpeer dht/findprovs dht/get dht/provide dht/put diag/cmds/clear diag/cmds/set-time diag/profile filestore/verify
	key/gen key/import key/rename key/rm key/sign log/level log/tail mount name/publish name/pubsub/cancel name/put
	object/data object/get object/links object/new object/put object/stat
	object/patch/add-link object/patch/append-data object/patch/rm-link object/patch/set-data
	p2p/close p2p/forward p2p/listen p2p/stream/close
	pin/remote/add pin/remote/ls pin/remote/rm pin/remote/service/add pin/remote/service/rm provide/clear provide/once
	pubsub/pub pubsub/reset pubsub/sub repo/verify routing/put routing/reprovide shutdown
	swarm/disconnect swarm/filters/add swarm/filters/rm swarm/peering/add swarm/peering/rm`)

func (s *Server) commandTable() map[string]*command {
	out := map[string]*command{}
	for _, c := range clusterCommands() {
		out[c.name] = &c
	}

	for _, c := range slices.Concat(nodeCommands(), kuboCommands()) {
		if readsData(c.name) || c.name == "files/stat" {
			c.own = c.run
		}
		switch {
		case s.deps.Kubo != nil && c.name == "block/rm": // Kubo also deletes blocks that the owner's MFS needs
			c.run = (*call).forward
			c.forwarded = true
			c.scope = pinset.ScopeAdmin
		case s.deps.Kubo != nil && c.name == "diag/cmds":
			c.run = (*call).activeCommands
			c.forwarded = true
		case s.deps.Kubo != nil:
			c.run = (*call).forward
			c.forwarded = true
		case c.run == nil:
			c.run = (*call).needsKubo
			c.forwarded = true
		}
		out[c.name] = &c
	}
	return out
}

// known returns the command with the given name, or nil if pinfold does not know the name.
func (s *Server) known(name string) *command {
	if slices.Contains(adminCommands, name) {
		return s.unlisted(name)
	}
	return s.commands[name]
}

// unlisted returns a command for a name that is not in the table. The command is forwarded
// to Kubo, or fails if there is none.
func (s *Server) unlisted(name string) *command {
	c := &command{name: name, scope: pinset.ScopeAdmin, unlisted: true, forwarded: true, run: (*call).needsKubo}
	if s.deps.Kubo != nil {
		c.run = (*call).forward
	}
	return c
}

// errNotFound is Kubo's response to an unknown command or path.
var errNotFound = &textError{http.StatusNotFound, "404 page not found"}

func (c *call) needsKubo() error {
	if c.cmd.unknown {
		return errNotFound
	}
	return pinset.Forbidden("%s: not available with pinfold's embedded IPFS node", c.cmd.name).WithHint("run Kubo next to pinfold. To use it, type: %s", pinset.DoConfigSet.With("ipfs.node", "kubo"))
}

type commandInfo struct {
	Name        string
	Subcommands []*commandInfo
	Options     []struct{} // always empty; the ipfs command expects the field
}

// listCommands tells IPFS WebUI what the embedded node supports.
func (c *call) listCommands() error {
	root := &commandInfo{Name: "ipfs", Subcommands: []*commandInfo{}, Options: []struct{}{}}
	for _, name := range slices.Sorted(maps.Keys(c.s.commands)) {
		if c.s.commands[name].forwarded {
			continue // only Kubo supports this command
		}
		at := root
		for part := range strings.SplitSeq(name, "/") {
			i := slices.IndexFunc(at.Subcommands, func(s *commandInfo) bool { return s.Name == part })
			if i < 0 {
				i = len(at.Subcommands)
				at.Subcommands = append(at.Subcommands, &commandInfo{Name: part, Subcommands: []*commandInfo{}, Options: []struct{}{}})
			}
			at = at.Subcommands[i]
		}
	}
	return c.writeJSON(root)
}
