package privacy

import (
	"context"
	"slices"

	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/pinset"
)

// addKeys keeps the keys in a text even if they open nothing, because their items can come with a later import.
func (s *Service) addKeys(ctx context.Context, text string) (out AddedKeys, err error) {
	typed, err := private.ParseKeys(text)
	if err != nil {
		return out, err
	}
	opens, used, hasPrivate, err := s.itemsOpenedBy(ctx, typed.Keys)
	if err != nil {
		return out, err
	}

	// With four wrong characters, a key can be mended into one that never existed.
	keys := slices.DeleteFunc(slices.Clone(typed.Keys), func(key private.Key) bool {
		return slices.Contains(typed.Mended, key.ID) && !used[key.ID] && hasPrivate
	})
	dropped := len(typed.Keys) - len(keys)
	out = AddedKeys{Opens: opens, Mended: len(typed.Mended) - dropped, Bad: typed.Bad + dropped}

	if out.New, err = s.keys.add(keys); err != nil {
		return out, err
	}
	s.earlier.forget()
	_ = s.Publish(ctx) // the peer repeats this by itself

	if len(opens) == 0 && hasPrivate {
		return out, pinset.NotFound("this key opens none of the cluster's private items").
			WithHint("this computer keeps it all the same. Each cluster has its own sheet, so look for that of %q", s.cfg.ClusterName)
	}
	return out, nil
}

// itemsOpenedBy returns the names of the items whose pins name one of some keys, and the IDs of those keys.
func (s *Service) itemsOpenedBy(ctx context.Context, keys []private.Key) (names []string, used map[string]bool, hasPrivate bool, _ error) {
	used = map[string]bool{}
	for p, err := range s.cfg.State.QueryPins(ctx, pinset.PinQuery{}) {
		if err != nil {
			return nil, nil, false, err
		}
		ids := p.ReadingKeys()
		if len(ids) == 0 || p.IsDerived() {
			continue
		}

		hasPrivate = true
		for _, key := range keys {
			if slices.Contains(ids, key.ID) {
				used[key.ID] = true
				names = append(names, p.Name)
			}
		}
	}

	slices.Sort(names)
	return slices.Compact(names), used, hasPrivate, nil
}
