package privacy

import (
	"context"
	"maps"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/features/privacy/sheet"
	"github.com/pinfold/pinfold/pinset"
)

// addKeys keeps the reading keys in a text even if they open nothing, because their items can come with a later import.
func (s *Service) addKeys(ctx context.Context, in Typed) (out AddedKeys, err error) {
	typed, err := sheet.Read(in.Text)
	if err != nil {
		return out, err
	}
	found, err := s.tryKeys(ctx, typed.Keys())
	if err != nil {
		return out, err
	}

	// With four wrong characters, a key can be mended into one that never existed.
	keys := slices.DeleteFunc(typed.Keys(), func(key private.Key) bool {
		isUnknown := found.hasPrivate && !found.used[key.ID]
		return isUnknown && slices.Contains(typed.Mended, key.ID)
	})
	dropped := len(typed.Keys()) - len(keys)
	out = AddedKeys{Opens: found.names, Mended: len(typed.Mended) - dropped, Bad: typed.Bad + dropped}
	if out.New, err = s.keys.add(keys); err != nil {
		return out, err
	}
	if in.IsAway {
		err = s.keys.drawer.ChangeCopies(func(c *sheet.Copies) error {
			c.AddKeys(keys...)
			return nil
		})
	}

	s.earlier.forget()
	_ = s.Publish(ctx) // the peer repeats this by itself
	for _, k := range found.keyless {
		_, _ = s.Mark(ctx, k) // after an error, the item only seems to have no key
	}

	if len(found.names) == 0 && found.hasPrivate {
		return out, pinset.NotFound("this key opens none of the cluster's private items").
			WithHint("this computer keeps it all the same. Each cluster has its own sheet, so look for that of %q", s.cfg.ClusterName)
	}
	return out, err
}

// opened is what some keys open.
type opened struct {
	names      []string        // of the items
	used       map[string]bool // has the IDs of the keys that open one
	keyless    []cid.Cid       // the versions among them whose pins name no key
	hasPrivate bool            // whether the cluster has any private item
}

func (s *Service) tryKeys(ctx context.Context, keys []private.Key) (opened, error) {
	var versions []pinset.Pin
	for p, err := range s.cfg.State.QueryPins(ctx, pinset.PinQuery{}) {
		if err != nil {
			return opened{}, err
		}
		if isPrivateVersion(p) {
			versions = append(versions, p)
		}
	}

	found := opened{used: map[string]bool{}, hasPrivate: len(versions) > 0}
	trying := private.NewKeyring(keys...).Decrypting(ctx, nil)
	for _, v := range versions {
		ids := v.ReadingKeys()
		if len(ids) == 0 {
			if signed, err := s.open(trying, v, item.Caller); err == nil {
				ids = slices.Collect(maps.Keys(signed.Readers))
				found.keyless = append(found.keyless, v.CID)
			}
		}

		for _, key := range keys {
			if slices.Contains(ids, key.ID) {
				found.used[key.ID] = true
				found.names = append(found.names, v.Title())
			}
		}
	}

	found.names = slices.Compact(slices.Sorted(slices.Values(found.names)))
	return found, nil
}

// isPrivateVersion reports whether a pin says of its own data that it is encrypted.
func isPrivateVersion(p pinset.Pin) bool {
	return p.ReadingKeys() != nil && !p.IsDerived() && !p.IsPlaceholder()
}
