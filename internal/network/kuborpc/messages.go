// Package kuborpc defines the JSON messages of Kubo's RPC API.
package kuborpc

import "github.com/ipfs/go-cid"

// Link is a CID in the JSON format that IPLD uses for links: {"/": "bafy…"}.
type Link struct {
	CID string `json:"/"`
}

func LinkTo(k cid.Cid) Link { return Link{k.String()} }

// Pin is a line of the response to pin/ls --stream.
type Pin struct {
	Cid  string
	Name string `json:",omitempty"`
	Type string

	Incomplete bool   `json:",omitempty"` // whether data of the pin is missing; only in the responses of a pinfold cluster to another one
	Via        string `json:",omitempty"` // see pinset.Via; only in a pinfold cluster's list for UserAgent
}

// UserAgent is the header User-Agent in pinfold's requests.
const UserAgent = "pinfold"

// PinAdd is a line of the response to pin/add. Only the last line lists the pinned CIDs.
type PinAdd struct {
	Pins     []string `json:",omitempty"`
	Progress uint64   `json:",omitempty"` // number of blocks that were processed so far
	Bytes    uint64   `json:",omitempty"`
	Pinfold  *Copies  `json:",omitempty"` // nil in the last line, and in all lines from Kubo
}

// Copies says how many members of a pinfold cluster hold a pin.
type Copies struct {
	Copies, Want int    // number of complete copies, and number of copies that the client waits for
	Missing      string `json:",omitempty"` // why there are too few copies, or "" if the members are still fetching the data
}

// MetadataOption is an option of the command pin/add. With this option, a peer of another
// pinfold cluster sends the metadata of its pin as a JSON object.
const MetadataOption = "pinfold-metadata"

// StatusTrailer is the HTTP trailer that contains the HTTP status of an error which
// occurred after the response had begun. It is missing if the status is 500.
const StatusTrailer = "Pinfold-Status"

// Added is a line of the response to add. If Hash is empty, the line reports progress.
type Added struct {
	Name       string
	Hash       string `json:",omitempty"`
	Bytes      uint64 `json:",omitempty"`
	Size       string `json:",omitempty"`
	Mode       string `json:",omitempty"`
	Mtime      int64  `json:",omitempty"`
	MtimeNsecs int    `json:",omitempty"`
}

type Block struct {
	Key  string
	Size uint64
}

// Removed is a line of the response to repo/gc. It contains a removed block or an error.
type Removed struct {
	Key   *Link
	Error string `json:",omitempty"`
}

// List is the response to ls. With the option stream, there are several, one per line.
type List struct{ Objects []Directory }

type Directory struct {
	Hash  string
	Links []Entry
}

const (
	TypeDirectory = 1
	TypeFile      = 2
	TypeSymlink   = 4
)

// Entry is a directory entry in the response to Kubo's command ls.
type Entry struct {
	Name, Hash string
	Size       uint64
	Type       int
	Target     string // target of a symbolic link
	Mode       uint32
	ModTime    string
}

type FileStat struct {
	Hash                 string
	Size, CumulativeSize uint64
	Blocks               int
	Type                 string
	WithLocality         bool   `json:",omitempty"` // whether Local and SizeLocal are set
	Local                bool   `json:",omitempty"` // whether the node has all blocks
	SizeLocal            uint64 `json:",omitempty"` // size of the blocks that the node has
	Mtime                int64  `json:",omitempty"`
	MtimeNsecs           int    `json:",omitempty"`
	Mode                 string `json:",omitempty"`
}

// Identity is the response to `ipfs id`.
type Identity struct {
	ID, PublicKey string
	Addresses     []string
	AgentVersion  string
	Protocols     []string
}

// TreeOption is an option of `ipfs id`. With this option, a pinfold cluster also lists
// the clusters that its members use as their IPFS nodes.
const TreeOption = "pinfold-tree"

// Cluster describes a pinfold cluster. pinfold adds it to its responses to `ipfs id` and
// `ipfs repo stat`.
type Cluster struct {
	Cluster string // ID of the cluster
	Name    string
	Peers   int
	Copies  int    // default number of copies of a pin
	Usable  uint64 // number of bytes of data that fit into the cluster if each pin has the default number of copies

	// The following fields are only in responses to peers of other clusters.

	Member    string   `json:",omitempty"` // name of the member that answers
	Addresses []string `json:",omitempty"` // addresses of this member and some others, with their peer IDs
}
