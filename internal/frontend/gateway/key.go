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

// A link is one of these prefixes, followed by a key. The key consists of a random salt, and of a
// hash of that salt and what the link shows. So nobody can guess it, and no record can lead it to
// other data. It is written as a CID.
const (
	fixedPrefix  = "/share/"  // the link shows one file or folder, without later changes
	latestPrefix = "/latest/" // the link shows a path in the newest version of an item
	cidPrefix    = "/ipfs/"   // the link has the shared CID in place of a key; such links are served, but not made
)

const (
	saltSize    = 16
	keyHashSize = 16
)

// prefix returns the beginning of the record's link.
func (r record) prefix() string {
	switch {
	case r.Latest:
		return latestPrefix
	case r.Data != "":
		return fixedPrefix
	}
	return cidPrefix
}

// keyText returns the text with which the hash in a new key begins. It says which names the link shows, so a
// gateway that does not know that rule serves no such link.
func (r record) keyText() string {
	if r.Hidden {
		return "pinfold hidden "
	}
	return "pinfold visible "
}

// storedKeyText is that text in the stored keys that do not say so. Such a link shows no hidden names.
const storedKeyText = "pinfold "

// keyWith returns the key for a text and a salt. A record with Latest must have one item.
func (r record) keyWith(text string, salt []byte) cid.Cid {
	data := slices.Concat([]byte(text+"fixed "), salt, []byte(r.Data))
	if r.Latest {
		item := r.Items[0]
		data = append([]byte(text+"latest "), salt...)
		data = binary.BigEndian.AppendUint64(data, uint64(item.ID))
		data = binary.BigEndian.AppendUint64(data, uint64(len(item.User)))
		data = append(data, item.User+r.Path...)
	}
	sum := sha256.Sum256(data)

	inline, _ := multihash.Encode(slices.Concat(salt, sum[:keyHashSize]), multihash.IDENTITY) // never fails
	return cid.NewCidV1(cid.Raw, inline)
}

// hasKey reports whether a key was made for what the record shows.
func (r record) hasKey(key cid.Cid) bool {
	return r.hasKeyWith(r.keyText(), key) || !r.Hidden && r.hasKeyWith(storedKeyText, key)
}

func (r record) hasKeyWith(text string, key cid.Cid) bool {
	inline, err := multihash.Decode(key.Hash())
	if err != nil || len(inline.Digest) < saltSize || r.Latest && len(r.Items) != 1 {
		return false
	}
	return r.keyWith(text, inline.Digest[:saltSize]) == key
}

// showsSame reports whether two records share the same thing. Equal bytes in another item or at
// another path are not the same, because their link has another name.
func (r record) showsSame(o record) bool {
	return r.Latest == o.Latest && r.Hidden == o.Hidden && r.Data == o.Data && r.Path == o.Path && slices.Equal(r.Items, o.Items)
}

// chosenItems returns the items that a request means, of those that have a version with a CID. There
// can be several, or none for a derived pin, unless the request has an owner or is for the newest version.
func (g *Gateway) chosenItems(ctx context.Context, c cid.Cid, q ShareRequest) ([]pinset.Item, error) {
	pins, err := g.cfg.State.PinsOf(ctx, c)
	if err != nil {
		return nil, err
	}

	items := pinset.GroupItems(slices.DeleteFunc(slices.Clone(pins), func(pin pinset.Pin) bool {
		isOthers := q.Owner != nil && pin.Owner != *q.Owner
		isWhole := pin.Mode == pinset.Recursive && !pin.IsPlaceholder()
		return isOthers || !isWhole || pin.Expired(g.cfg.Clock.Now())
	}))
	switch {
	case len(items) == 0 && (q.Latest || q.Owner != nil):
		return nil, pinset.NotFound("%s is no finished version of an item", c)
	case len(items) > 1 && q.Latest: // they can have different data later
		return nil, pinset.Errorf(pinset.KindConflict, "%s is a version of %d items", c, len(items)).
			WithHint("name the one that you mean: %s", pinset.DoShare.With("NAME", "--latest"))
	}
	return items[:min(len(items), maxSharedItems)], nil
}

// chooseKey returns the key of the link old, if that is not "". Otherwise it returns the key of a
// link to the same thing that has not ended, preferably this member's, or a new one.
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
	shares = slices.DeleteFunc(shares, func(s madeShare) bool { return !r.showsSame(s.record) })
	if len(shares) > 0 {
		own := slices.IndexFunc(shares, func(s madeShare) bool { return s.maker == g.cfg.Self })
		return shares[max(own, 0)].cid, nil
	}

	salt := make([]byte, saltSize)
	_, _ = rand.Read(salt) // never fails
	return r.keyWith(r.keyText(), salt), nil
}

// dataOf returns the root of a version's data, or cid.Undef if the version does not keep all of it.
func (g *Gateway) dataOf(ctx context.Context, version pinset.Pin) (cid.Cid, error) {
	root, err := pinset.DataOf(ctx, g.cfg.State, version.CID)
	if err != nil || version.Mode != pinset.Recursive || pinset.IsAliasCID(root) {
		return cid.Undef, err
	}
	return pinset.V1(root), nil
}

// EndStaleLinks ends all links with a key to an item, unless it has a version. Call it
// before an item begins whose key comes from a name, because an unrelated one can have had that key.
func (g *Gateway) EndStaleLinks(ctx context.Context, key pinset.ItemKey) error {
	item := []sharedItem{sharedItem(key)}
	entries, err := g.cfg.State.Records(ctx, records.Prefix())
	if err != nil {
		return err
	}

	var ops []pinset.Op
	for id, r := range records.Decode(entries) {
		if r.prefix() != cidPrefix && slices.Equal(r.Items, item) {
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
