package catalog

import (
	"context"
	"hash/maphash"
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// links connects derived pins with the pins that count by them. It is nil for a plain pin.
type links struct {
	needs    []Key // an event for one of these keys concerns the entry
	notifies []Key // a lookup of the entry is an event for these keys, besides its own
}

// anyPiece stands for a derived pin whose parent is not known.
const anyPiece Key = 1

var ownerSeed = maphash.MakeSeed()

// keyOfOwner stands for all pins of an owner.
func keyOfOwner(owner string) Key { return Key(maphash.String(ownerSeed, owner)) }

func linksOf(ctx context.Context, state State, pins []pinset.Pin, found Found) (*links, error) {
	var needs, notifies []Key
	if found.HasRemnant {
		needs = append(needs, anyPiece)
	}

	for i := range pins {
		p := &pins[i]
		t := p.Type()
		switch t.Purpose {
		case pinset.PurposePart, pinset.PurposeFolder:
			notifies = append(notifies, keyOfOwner(p.Owner))
		case pinset.PurposeRemnant:
			notifies = append(notifies, KeyOf(p.ParentCID()))
		}

		if p.IsSplit() {
			needs = append(needs, keyOfOwner(p.OwnerOfParts()), anyPiece)
		}
		if p.Address != "" && t.Listed() {
			keys, err := keysOnPaths(ctx, state, p)
			if err != nil {
				return nil, err
			}
			needs = append(needs, keys...)
		}
	}

	if len(needs)+len(notifies) == 0 {
		return nil, nil
	}
	return &links{needs, notifies}, nil
}

// keysOnPaths returns the keys of the resolutions, folders and targets of a pin's addresses.
func keysOnPaths(ctx context.Context, state State, p *pinset.Pin) (keys []Key, err error) {
	for _, at := range p.Addresses() {
		r, err := pinset.ResolutionOf(ctx, state, at.Alias())
		if err != nil {
			return nil, err
		}

		keys = append(keys, KeyOf(at.Alias()))
		if !r.Exists() { // any folder below its root can hold it up
			keys = append(keys, keyOfOwner(pinset.OwnerOfFolders(p.Owner, at.Root)), anyPiece)
		}
		if r.Target != "" {
			keys = append(keys, KeyOf(r.TargetCID()))
		}
		for _, linked := range r.FolderCIDs() {
			keys = append(keys, KeyOf(pinset.BlockCID(linked)))
		}
	}
	return keys, nil
}

func (l *links) needsAny(keys map[Key]bool) bool {
	return l != nil && slices.ContainsFunc(l.needs, func(k Key) bool { return keys[k] })
}

func (l *links) notify(e *Events) {
	if l == nil {
		return
	}
	for _, key := range l.notifies {
		e.touch(key)
	}
}
