package gateway

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// madeShare is a record with the member who has made it.
type madeShare struct {
	record
	id    string // ID of the record
	cid   cid.Cid
	maker peer.ID
}

// ownID returns the ID of this member's record for a CID. Each member has its own, so that
// nobody's link is replaced by one that ends with the eviction of somebody else.
func (g *Gateway) ownID(c cid.Cid) string { return recordID(c) + "/" + g.cfg.Self.String() }

// prefixOf returns a beginning that the keys of all records for a CID have. Other keys can have it, too.
func prefixOf(c cid.Cid) string {
	key := records.Key(recordID(c))
	return key[:len(key)-1] // the last letter of base32 also depends on the next byte
}

// sharesOf returns the shares of a CID that have not ended. With latest, c is the key of a link to
// the newest version.
func (g *Gateway) sharesOf(ctx context.Context, c cid.Cid, latest bool) ([]madeShare, error) {
	found, err := g.readShares(ctx, prefixOf(c))
	return slices.DeleteFunc(found, func(s madeShare) bool { return s.cid != pinset.V1(c) || s.Latest != latest }), err
}

// readShares returns the shares whose keys have a prefix, sorted by ID. It leaves out those that have
// expired, and those whose maker was evicted or has lost its place as a guest.
//
// The maker is the member who has signed the change. A name in the record or in its ID
// would prove nothing, because any writer can store any record.
func (g *Gateway) readShares(ctx context.Context, prefix string) ([]madeShare, error) {
	entries, err := g.cfg.State.Records(ctx, prefix)
	if err != nil {
		return nil, err
	}

	var out []madeShare
	for id, r := range records.Decode(entries) {
		text, _, _ := strings.Cut(id, "/")
		c, err := cid.Decode(text)
		if err != nil || text != recordID(c) || r.expired(g.cfg.Clock.Now()) {
			continue
		}
		if r.Latest && !r.hasKey(c) {
			continue
		}

		maker, _, err := g.cfg.State.Origin(ctx, records.Key(id))
		if pinset.KindOf(err) == pinset.KindNotFound { // somebody has just ended the link
			continue
		}
		if err != nil {
			return nil, err
		}
		if g.cfg.State.IsEntitled(maker) {
			out = append(out, madeShare{r, id, c, maker})
		}
	}

	slices.SortFunc(out, func(a, b madeShare) int { return strings.Compare(a.id, b.id) })
	return out, nil
}

// listed returns shares as the API shows them.
func (g *Gateway) listed(ctx context.Context, shares []madeShare) (Shares, error) {
	out := Shares{Shares: []Share{}, Reach: g.reach()}
	deadline := time.Now().Add(listTimeout)
	for _, s := range shares {
		root, err := g.keptIn(ctx, s, time.Until(deadline))
		mayWork := errors.Is(err, errUnsure) // the list must not say that such a link has ended
		if err != nil && !mayWork {
			return Shares{}, err
		}
		share := s.share(s.cid, out.Reach.URL, root.Defined() || mayWork)
		if root.Defined() {
			share.Root = root
			share.Older = g.showsOlder(ctx, s, time.Until(deadline))
		}
		if share.Names, err = g.namesOf(ctx, s); err != nil {
			return Shares{}, err
		}
		share.Name = share.Names[0]
		share.MadeAs = s.Name
		share.Maker = s.maker
		share.MakerName = g.cfg.Members.LastNameOf(s.maker)
		out.Shares = append(out.Shares, share)
	}
	return out, nil
}

// removals returns the changes that remove the records of all members for a CID.
func (g *Gateway) removals(ctx context.Context, c cid.Cid) ([]pinset.Op, error) {
	entries, err := g.cfg.State.Records(ctx, prefixOf(c))
	var ops []pinset.Op
	for id := range records.Decode(entries) {
		if text, _, _ := strings.Cut(id, "/"); text == recordID(c) {
			ops = append(ops, records.Remove(id))
		}
	}
	return ops, err
}

// Adopt returns the sorted names of a member's links, and the changes that sign them as this member's, so
// that they outlive their maker. No link lasts longer because of that, and none of this member ends sooner.
func (g *Gateway) Adopt(ctx context.Context, maker peer.ID) (names []string, ops []pinset.Op, err error) {
	shares, err := g.readShares(ctx, records.Prefix())
	if err != nil {
		return nil, nil, err
	}

	// This member has room for one record of each CID.
	longest := map[cid.Cid]madeShare{}
	for _, s := range shares {
		if s.maker == maker {
			names = append(names, s.Name)
		} else if s.maker != g.cfg.Self {
			continue
		}
		if other, ok := longest[s.cid]; !ok || s.outlasts(other.record) {
			longest[s.cid] = s
		}
	}

	for _, s := range shares {
		if s.maker != maker || longest[s.cid].id != s.id {
			continue
		}
		op, err := records.Set(g.ownID(s.cid), s.record)
		if err != nil {
			return nil, nil, err
		}
		ops = append(ops, op)
	}

	slices.Sort(names)
	return slices.Compact(names), ops, nil
}

func (r record) outlasts(o record) bool {
	return o.Expire != 0 && (r.Expire == 0 || r.Expire > o.Expire)
}
