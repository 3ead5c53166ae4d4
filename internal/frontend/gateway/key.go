package gateway

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

// A link to the newest version is /latest/KEY. The key consists of a random salt, and of a hash of
// that salt, the item and the path. So nobody can guess it, and no record can lead it to other data.
// It is written as a CID, and takes the place of the shared CID in the ID of a record.
const (
	latestPrefix = "/latest/"
	saltSize     = 16
	keyHashSize  = 16
)

// keyWith returns the key for a salt. The record must have one item.
func (r record) keyWith(salt []byte) cid.Cid {
	item := r.Items[0]
	data := append([]byte("pinfold latest "), salt...)
	data = binary.BigEndian.AppendUint64(data, uint64(item.ID))
	data = binary.BigEndian.AppendUint64(data, uint64(len(item.User)))
	sum := sha256.Sum256(append(data, item.User+r.Path...))

	inline, _ := multihash.Encode(slices.Concat(salt, sum[:keyHashSize]), multihash.IDENTITY) // never fails
	return cid.NewCidV1(cid.Raw, inline)
}

// hasKey reports whether a key was made for the item and the path of the record.
func (r record) hasKey(key cid.Cid) bool {
	inline, err := multihash.Decode(key.Hash())
	if err != nil || len(inline.Digest) < saltSize || len(r.Items) != 1 {
		return false
	}
	return r.keyWith(inline.Digest[:saltSize]) == key
}

// asLatest turns the record of one version into that of a link to the newest one, and returns its key.
func (g *Gateway) asLatest(ctx context.Context, r record, q ShareRequest) (cid.Cid, record, error) {
	pin, err := g.chosenPin(ctx, q)
	if err != nil {
		return cid.Undef, r, err
	}

	r.Latest = true
	r.Items = []sharedItem{sharedItem(pin.ItemKey())}
	if pin.Name != "" {
		r.Name = strings.TrimSuffix(pin.Name+"/"+r.Path, "/")
	}

	key, err := g.chooseKey(ctx, r, q.Reuse)
	return key, r, err
}

// chosenPin returns the pin whose item a request means. Several items can have the same CID now,
// and different data later.
func (g *Gateway) chosenPin(ctx context.Context, q ShareRequest) (pinset.Pin, error) {
	p, err := parseSharedPath(q.Path)
	if err != nil {
		return pinset.Pin{}, err
	}
	pins, err := g.cfg.State.PinsOf(ctx, p.RootCid())
	if err != nil {
		return pinset.Pin{}, err
	}

	items := pinset.GroupItems(slices.DeleteFunc(slices.Clone(pins), func(pin pinset.Pin) bool {
		isOthers := q.Owner != nil && pin.Owner != *q.Owner
		return isOthers || pin.IsPlaceholder() || pin.Expired(g.cfg.Clock.Now())
	}))
	switch len(items) {
	case 0:
		return pinset.Pin{}, pinset.NotFound("%s is no finished version of an item", p.RootCid())
	case 1:
		return items[0].Newest(), nil
	}
	return pinset.Pin{}, pinset.Errorf(pinset.KindConflict, "%s is a version of %d items", p.RootCid(), len(items)).
		WithHint("name the one that you mean: %s", pinset.DoShare.With("NAME", "--latest"))
}

// chooseKey returns the key of the link old, if that is not "". Otherwise it returns the key of a
// link to the same data that has not ended, or a new one.
func (g *Gateway) chooseKey(ctx context.Context, r record, old string) (cid.Cid, error) {
	if old != "" {
		address, _, _ := strings.Cut(old, "?")
		for text := range strings.SplitSeq(address, "/") {
			if key, err := cid.Decode(text); err == nil && r.hasKey(key) {
				return key, nil
			}
		}
		return cid.Undef, pinset.Invalid("%q was no share link to the newest version of %s", old, r.Name)
	}

	shares, err := g.readShares(ctx, records.Prefix())
	if err != nil {
		return cid.Undef, err
	}
	for _, s := range shares {
		if s.Latest && r.hasKey(s.cid) {
			return s.cid, nil
		}
	}

	salt := make([]byte, saltSize)
	_, _ = rand.Read(salt) // never fails
	return r.keyWith(salt), nil
}

// newestOf returns the data of the newest finished version of a shared item, or cid.Undef.
func (g *Gateway) newestOf(ctx context.Context, s madeShare) (cid.Cid, error) {
	versions, err := g.versionsOf(ctx, s.Items)
	if err != nil || len(versions) == 0 {
		return cid.Undef, err
	}

	newest := versions[len(versions)-1]
	root, err := pinset.DataOf(ctx, g.cfg.State, newest.CID)
	if err != nil || newest.Mode != pinset.Recursive || pinset.IsAliasCID(root) {
		return cid.Undef, err
	}
	return pinset.V1(root), nil
}

// EndStaleLinks ends all links to the newest version of an item, unless it has a version. Call it
// before an item begins whose key comes from a name, because an unrelated one can have had that key.
func (g *Gateway) EndStaleLinks(ctx context.Context, key pinset.ItemKey) error {
	item := []sharedItem{sharedItem(key)}
	entries, err := g.cfg.State.Records(ctx, records.Prefix())
	if err != nil {
		return err
	}

	var ops []pinset.Op
	for id, r := range records.Decode(entries) {
		if r.Latest && slices.Equal(r.Items, item) {
			ops = append(ops, records.Remove(id))
		}
	}
	if len(ops) == 0 {
		return nil
	}

	if versions, err := g.versionsOf(ctx, item); err != nil || len(versions) > 0 {
		return err
	}
	return g.commit(ctx, ops...)
}
