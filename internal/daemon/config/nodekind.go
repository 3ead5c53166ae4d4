package config

// NodeKind has the traits in which the kinds of IPFS node differ. Code asks for the trait that it
// depends on, so that a new kind needs only a row in NodeKinds and a function that opens it.
type NodeKind struct {
	// BuiltIn is true if pinfold runs the node. The node then has ports and a folder of blocks
	// that pinfold chooses, and deletes unpinned data by itself.
	BuiltIn bool

	// Remote is true if the data is on other people's machines, which watch their disks and leave
	// space free themselves. Their space was given for one cluster, and they tell how large it is.
	Remote bool

	KeepsUnpinned bool // unpinned data takes space until the node's owner collects garbage
	IgnoresPolicy bool // the node gives data to strangers even if the cluster is private
	Fetches       int  // number of fetches at the same time, unless tracker.concurrency is set
}

// NodeKinds has a row for each value of ipfs.node. "auto" has none of the traits, because the
// first start replaces it.
var NodeKinds = map[string]NodeKind{
	"embedded": {BuiltIn: true, Fetches: 16},
	"kubo":     {KeepsUnpinned: true, IgnoresPolicy: true, Fetches: 32},
	"link":     {Remote: true, IgnoresPolicy: true, Fetches: 32},
}

// NodeKind returns the traits of the IPFS node that the settings name.
func (c Config) NodeKind() NodeKind { return NodeKinds[c.IPFS.Node] }
