package publish

import (
	"context"
	"slices"

	"github.com/ipfs/boxo/ipns"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/pinset"
)

// Volunteers contains methods of volunteer.Registry.
type Volunteers interface {
	Summarise(ctx context.Context, archive, address string, contents exportdag.Contents) (pinset.VolunteerSums, []byte, error)
	Serve(ctx context.Context, root cid.Cid, contents exportdag.Contents) error
	Stop(ctx context.Context) error
}

// summarise returns the sums and the page of a new version.
func (pb *Publisher) summarise(ctx context.Context, contents exportdag.Contents) (pinset.VolunteerSums, []byte, error) {
	publishers, err := pb.publishers(ctx)
	if err != nil {
		return pinset.VolunteerSums{}, nil, err
	}
	address, _ := pb.nameToShare(pb.self, publishers)
	return pb.cfg.Volunteers.Summarise(ctx, pb.members.Authority().Founding().Name(), address, contents)
}

// Reported returns the list whose publisher counts the most volunteers. It returns nil if no
// current list counts any.
func Reported(lists []Published) (best *Published) {
	var most uint64
	for i, p := range lists {
		if !p.Stale && p.Volunteers.Count > most {
			best = &lists[i]
			most = p.Volunteers.Count
		}
	}
	return best
}

// Newest returns the newest list under one of this cluster's own names, or cid.Undef. If that list
// is stale, it returns that of the admin who stands in. It does not use the network.
func (pb *Publisher) Newest(ctx context.Context, address string) (cid.Cid, error) {
	name, err := ipns.NameFromString(address)
	if err != nil || !pb.members.Authority().EverMember(name.Peer()) {
		return cid.Undef, nil
	}

	all, err := pb.versions(ctx)
	if err != nil || len(all[name.Peer()]) == 0 {
		return cid.Undef, err
	}
	publishers, err := pb.publishers(ctx)
	if err != nil {
		return cid.Undef, err
	}

	slices.Sort(publishers)
	versions := all[name.Peer()]
	for _, admin := range slices.Concat([]peer.ID{name.Peer(), pb.members.Authority().Steward()}, publishers) {
		if slices.Contains(publishers, admin) && len(all[admin]) > 0 {
			versions = all[admin]
			break
		}
	}
	return versions[len(versions)-1].CID, nil
}
