package split

import (
	"context"
	"iter"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	ListParts = api.Stream[api.ByCID, Part]{Method: "GET", Path: "/split-pins/{cid}/parts", Scope: pinset.ScopeRead,
		Doc: "List the parts of a split item with their holders, the fewest copies first."}
	ListFilesAtRisk = api.Stream[api.ByCID, FileAtRisk]{Method: "GET", Path: "/split-pins/{cid}/files", Scope: pinset.ScopeRead,
		Doc: "List the files of a split item that have too few copies, or none online."}
)

// Part is a part of a split pin.
type Part struct {
	CID     string   `json:"cid"`
	Size    uint64   `json:"size"`
	Shard   int      `json:"shard,omitempty"` // number in its stripe, counted from 1, if the pin has an erasure code
	Holders []string `json:"holders"`         // names of the members that have reported it
}

// FileAtRisk is a file with a block that has too few copies, or none online. If a folder cannot
// be read, it stands for its files.
type FileAtRisk struct {
	Path      string `json:"path"`          // below the pin's CID; "" for the CID itself
	Copies    int    `json:"copies"`        // number of members that must be lost to lose a block of the file; 0 if it is damaged
	Online    int    `json:"copies_online"` // like Copies, but only on the members who are online
	Reachable bool   `json:"reachable"`     // whether the members who are online have all of the file, or can rebuild it
}

// service contains the methods of Splitter that the endpoints use.
type service interface {
	Parts(ctx context.Context, c cid.Cid) iter.Seq2[Part, error]
	FilesAtRisk(ctx context.Context, c cid.Cid) iter.Seq2[FileAtRisk, error]
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	return []api.Route{
		api.HandleStream(ListParts, func(ctx context.Context, in api.ByCID) iter.Seq2[Part, error] { return s.Parts(ctx, in.CID) }),
		api.HandleStream(ListFilesAtRisk, func(ctx context.Context, in api.ByCID) iter.Seq2[FileAtRisk, error] {
			return s.FilesAtRisk(ctx, in.CID)
		}),
	}
}
