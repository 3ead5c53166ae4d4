package daemon

// nodeKind has the traits in which the kinds of IPFS node differ. Code asks for the trait that it
// depends on, so that a new kind needs only a row in nodeKinds and a function that opens it.
type nodeKind struct {
	// builtIn is true if pinfold runs the node. The node then has ports and a folder of blocks
	// that pinfold chooses, and deletes unpinned data by itself.
	builtIn bool

	// remote is true if the data is on other people's machines, which watch their disks and leave
	// space free themselves. Their space was given for one cluster.
	remote bool

	keepsUnpinned   bool // unpinned data takes space until the node's owner collects garbage
	ignoresPolicy   bool // the node gives data to strangers even if the cluster is private
	choosesLentSize bool // the node tells how much this peer can lend, so the user need not
	fetches         int  // number of fetches at the same time, unless tracker.concurrency is set
}

// nodeKinds has a row for each value of ipfs.node. "auto" has none of the traits, because the
// first start replaces it.
var nodeKinds = map[string]nodeKind{
	"embedded":        {builtIn: true, fetches: 16},
	"kubo":            {keepsUnpinned: true, ignoresPolicy: true, fetches: 32},
	"link":            {remote: true, ignoresPolicy: true, choosesLentSize: true, fetches: 32},
	"pinning-service": {remote: true, ignoresPolicy: true, fetches: 32},
}

// nodeKind returns the traits of the IPFS node that the settings name.
func (c Config) nodeKind() nodeKind { return nodeKinds[c.IPFS.Node] }
