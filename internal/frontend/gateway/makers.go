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
	id    string  // ID of the record
	cid   cid.Cid // the key in the link, or the CID that takes its place
	maker peer.ID
}

// data returns the CID of the shared file or folder, or cid.Undef for a link to the newest version.
func (m madeShare) data() cid.Cid {
	if m.prefix() == cidPrefix {
		return m.cid
	}
	c, _ := cid.Decode(m.Data) // no version contains an invalid CID
	return c
}

// fixedMark comes before the key in the ID of a record whose link has fixedPrefix. Version 1 passes such
// a record on, but ignores it, because its ID does not begin with a CID.
const fixedMark = "key-"

// linkID returns the part of a record's ID that names its link.
func linkID(prefix string, key cid.Cid) string {
	if prefix == fixedPrefix {
		return fixedMark + recordID(key)
	}
	return recordID(key)
}

// ownID returns the ID of this member's record for a link. Each member has its own, so that
// nobody's link is replaced by one that ends with the eviction of somebody else.
func (g *Gateway) ownID(r record, key cid.Cid) string {
	return linkID(r.prefix(), key) + "/" + g.cfg.Self.String()
}

// keyIn returns the key in the ID of a record, or cid.Undef if it does not belong to the record.
func (r record) keyIn(id string) cid.Cid {
	text, _, _ := strings.Cut(id, "/")
	key, err := cid.Decode(strings.TrimPrefix(text, fixedMark))
	if err != nil || text != linkID(r.prefix(), key) {
		return cid.Undef
	}
	if r.prefix() != cidPrefix && !r.hasKey(key) || r.prefix() == cidPrefix && r.Hidden {
		return cid.Undef
	}
	return key
}

// sharesOf returns the shares of a link that have not ended.
func (g *Gateway) sharesOf(ctx context.Context, prefix string, key cid.Cid) ([]madeShare, error) {
	start := records.Key(linkID(prefix, key))
	found, err := g.readShares(ctx, start[:len(start)-1]) // the last letter of base32 also depends on the next byte
	return slices.DeleteFunc(found, func(s madeShare) bool { return s.cid != pinset.V1(key) || s.prefix() != prefix }), err
}

// readShares returns the shares whose keys have a prefix, sorted by ID. It leaves out those that have
// expired or were ended, and those whose maker was evicted or has lost its place as a guest.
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
		c := r.keyIn(id)
		if !c.Defined() || r.expired(g.cfg.Clock.Now()) {
			continue
		}
		ended, err := g.cfg.State.Records(ctx, endedKeys.Key(recordID(c)))
		if err != nil {
			return nil, err
		}
		if endedKeys.Decode(ended)[recordID(c)] {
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
	if len(shares) > 0 {
		g.openOnLoopback()
	}

	out := Shares{Shares: []Share{}, Reach: g.reach()}
	deadline := time.Now().Add(listTimeout)
	for _, s := range shares {
		root, err := g.keptIn(ctx, s, time.Until(deadline))
		mayWork := errors.Is(err, errUnsure) // the list must not say that such a link has ended
		if err != nil && !mayWork {
			return Shares{}, err
		}
		share := s.share(out.Reach.URL, root.Defined() || mayWork)
		if root.Defined() {
			share.Root = root
			share.Older = g.showsOlder(ctx, s, time.Until(deadline))
			share.Moved = s.Latest && g.lacksPath(ctx, root, s.Path, time.Until(deadline))
			share.Unpinned = share.Moved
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

	if slices.ContainsFunc(shares, func(s madeShare) bool { return s.hasKeyWith(s.keyText(), s.cid) }) {
		out.TooOld = g.cfg.State.OldGateways()
	}
	return out, nil
}

// removals returns the changes that end the link with the key c, or else the links to the data c.
func (g *Gateway) removals(ctx context.Context, c cid.Cid) ([]pinset.Op, error) {
	entries, err := g.cfg.State.Records(ctx, records.Prefix())
	if err != nil {
		return nil, err
	}

	all := records.Decode(entries)
	var ids, ofData []string
	isKey := false
	for id, r := range all {
		if key := r.keyIn(id); key == pinset.V1(c) {
			ids = append(ids, id)
			isKey = isKey || !r.expired(g.cfg.Clock.Now())
		} else if key.Defined() && r.Data == recordID(c) {
			ofData = append(ofData, id)
		}
	}
	if !isKey {
		ids = append(ids, ofData...)
	}

	var ops []pinset.Op
	ended := cid.NewSet()
	for _, id := range ids {
		ops = append(ops, records.Remove(id))
		if key := all[id].keyIn(id); all[id].prefix() != cidPrefix && ended.Visit(key) {
			op, _ := endedKeys.Set(recordID(key), true) // never fails
			ops = append(ops, op)
		}
	}
	return ops, nil
}

// Adopt returns the sorted names of a member's links, and the changes that sign them as this member's, so
// that they outlive their maker. No link lasts longer because of that, and none of this member ends sooner.
func (g *Gateway) Adopt(ctx context.Context, maker peer.ID) (names []string, ops []pinset.Op, err error) {
	shares, err := g.readShares(ctx, records.Prefix())
	if err != nil {
		return nil, nil, err
	}

	// This member has room for one record of each link.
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
		op, err := records.Set(g.ownID(s.record, s.cid), s.record)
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

// lastToEnd returns the share that decides when a link ends. There must be at least one.
func lastToEnd(shares []madeShare) madeShare {
	last := shares[0]
	for _, s := range shares {
		if s.outlasts(last.record) {
			last = s
		}
	}
	return last
}
