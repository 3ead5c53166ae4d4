package crdtstate

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/epoch"
	"github.com/pinfold/pinfold/crdtstate/internal/merge"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// Sizes are never removed, so the log has every size that a member has published for a DAG. The
// latest one of each author is its claim. Of the claims with the most weight, the smallest counts.
// A size that is too large would stop all new copies. One that is too small only makes a member
// begin a fetch that its disk quota ends. The size 0 says only that a member has had the data.

// weight ranks the authors of sizes. An admin's claim overrides those of other members.
type weight int

const (
	ignored weight = iota
	ofMember
	ofAdmin
)

func weightOf(a *identity.Authority, author peer.ID) weight {
	switch {
	case a.IsAdmin(author):
		return ofAdmin
	case a.IsConfirmed(author) && a.Role(author) != identity.RoleObserver: // an observer has no data to measure
		return ofMember
	}
	return ignored
}

// sizeClaim is the latest size that one author has published for a DAG.
type sizeClaim struct {
	blocklog.Source
	position uint64
	bytes    uint64
}

// readClaims returns the claims in the state of a size's key.
func readClaims(r *blocklog.Reader, c cid.Cid, state merge.KeyState) (claims []sizeClaim, err error) {
	for _, pos := range state.Live {
		source, err := r.Source(pos)
		if err != nil {
			return nil, err
		}

		claim := sizeClaim{Source: source, position: pos}
		i := slices.IndexFunc(claims, func(old sizeClaim) bool { return old.Author == source.Author })
		if i < 0 {
			claims = append(claims, claim)
		} else if isLater(source, claims[i].Source) {
			claims[i] = claim
		}
	}

	if len(state.Live) == 1 { // the state has the value, so the log need not be read
		claims[0].bytes, err = blocklog.DecodeSize(state.Value)
		return claims, err
	}
	for i, claim := range claims {
		if claims[i].bytes, err = r.Size(claim.position, c); err != nil {
			return nil, err
		}
	}
	return claims, nil
}

// isLater orders two blocks in the same way on every peer.
func isLater(a, b blocklog.Source) bool {
	if a.Height != b.Height {
		return a.Height > b.Height
	}
	return a.CID.KeyString() > b.CID.KeyString()
}

// claimsOf returns the claims for a CIDv1, and whether an author has replaced an earlier one.
func claimsOf(e *epoch.Epoch, c cid.Cid) (claims []sizeClaim, replaced bool, err error) {
	state, err := merge.ReadSize(e.DB(), c)
	if err != nil || state.Value == nil {
		return nil, false, err
	}
	claims, err = readClaims(e.Reader(), c, state)
	if err != nil || len(claims) == len(state.Live) {
		return claims, false, err
	}

	// earlier is the number of sizes that their authors have replaced: all sizes, less the claims. The
	// size 0 is left out of both. It has never counted, so it does not matter if it was replaced.
	earlier := 0
	for _, pos := range state.Live {
		size, err := e.Reader().Size(pos, c)
		if err != nil {
			return nil, false, err
		}
		if size > 0 {
			earlier++
		}
	}
	for _, claim := range claims {
		if claim.bytes > 0 {
			earlier--
		}
	}
	return claims, earlier > 0, nil
}

// chooseSize returns the size that counts, or 0.
func chooseSize(a *identity.Authority, claims []sizeClaim) (size uint64) {
	best := ignored
	for _, c := range claims {
		switch w := weightOf(a, c.Author); {
		case w == ignored, c.bytes == 0:
		case w > best, w == best && c.bytes < size:
			best = w
			size = c.bytes
		}
	}
	return size
}

// Size returns the size of a DAG in bytes, as measured by a confirmed member, or 0 if unknown.
// An alias has the size of its target.
func (s *State) Size(ctx context.Context, c cid.Cid) (size uint64, err error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	err = s.read(func(e *epoch.Epoch) error {
		size, err = s.sizeIn(e, c)
		return err
	})
	return size, err
}

func (s *State) sizeIn(e *epoch.Epoch, c cid.Cid) (uint64, error) {
	data, err := pinset.DataOf(context.Background(), epochRecords{e}, c)
	if err != nil {
		return 0, err
	}
	claims, _, err := claimsOf(e, pinset.V1(data))
	size := chooseSize(s.Authority(), claims)
	if err != nil || size > 0 || data == c {
		return size, err
	}

	// Nobody holds a split target as a whole, so only its pin has the size.
	var pins []pinset.Pin
	from, to := merge.PinsOf(pinset.V1(data))
	err = e.DB().Scan(from, to, func(k, v []byte) error { return appendPin(&pins, k, v) })
	for _, p := range pins {
		size = max(size, p.Size)
	}
	return size, err
}

// HasSize implements pinset.SizeKeys. It does not matter what has become of the size's author.
func (s *State) HasSize(ctx context.Context, c cid.Cid) (exists bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	err = s.read(func(e *epoch.Epoch) error {
		state, err := merge.ReadSize(e.DB(), pinset.V1(c))
		exists = state.Value != nil
		return err
	})
	return exists, err
}

// SizeChanges returns the latest delta with which each member has published the size of a DAG.
// mayBeLarge is false if none of them has ever published a size of pinset.LargeDAG or more.
func (s *State) SizeChanges(ctx context.Context, c cid.Cid) (changes []pinset.ChangeID, mayBeLarge bool, err error) {
	if err := ctx.Err(); err != nil {
		return nil, false, err
	}
	err = s.read(func(e *epoch.Epoch) error {
		claims, replaced, err := claimsOf(e, pinset.V1(c))
		for _, claim := range claims {
			changes = append(changes, pinset.ChangeID{Author: claim.Author, Seq: claim.Seq, Head: claim.CID})
		}
		mayBeLarge = replaced || slices.ContainsFunc(claims, sizeClaim.isLarge)
		return err
	})
	return changes, mayBeLarge, err
}

func (c sizeClaim) isLarge() bool { return c.bytes >= pinset.LargeDAG }

// addSizes sets the sizes that members have published. The pins must be sorted by key.
func (s *State) addSizes(e *epoch.Epoch, pins []pinset.Pin) error {
	if len(pins) == 0 {
		return nil
	}
	for i := range pins {
		if pinset.IsAliasCID(pins[i].CID) {
			var err error
			if pins[i].Size, err = s.sizeIn(e, pins[i].CID); err != nil {
				return err
			}
		}
	}

	// Sizes have the same order as pins, so one scan finds all of them.
	authority := s.Authority()
	from, to := merge.SizesBetween(pinset.V1(pins[0].CID), pinset.V1(pins[len(pins)-1].CID))
	return e.DB().Scan(from, to, func(k, v []byte) error {
		for ; len(pins) > 0; pins = pins[1:] {
			c := pinset.V1(pins[0].CID)
			order := bytes.Compare(merge.SizeStoreKey(c), k)
			if order > 0 {
				break
			}
			if order < 0 {
				continue
			}

			state, err := merge.DecodeKeyState(v)
			if err != nil {
				return err
			}
			claims, err := readClaims(e.Reader(), c, state)
			if err != nil {
				return err
			}
			pins[0].Size = cmp.Or(chooseSize(authority, claims), pins[0].Size)
		}
		return nil
	})
}

// repeatsSize reports whether a change publishes a size that its author already claims.
func repeatsSize(e *epoch.Epoch, author peer.ID, op pinset.Op) (bool, error) {
	if !strings.HasPrefix(op.Key, identity.SizePrefix) {
		return false, nil
	}
	claims, _, err := claimsOf(e, blocklog.KeyCID(op.Key))
	return slices.ContainsFunc(claims, func(c sizeClaim) bool {
		return c.Author == author && bytes.Equal(blocklog.EncodeSize(c.bytes), op.Value)
	}), err
}

// isAlwaysSmall reports whether no size of a DAG can have influenced its holders. If it cannot
// tell, it returns false.
func isAlwaysSmall(e *epoch.Epoch, c cid.Cid) bool {
	claims, replaced, err := claimsOf(e, c)
	if err != nil || replaced || slices.ContainsFunc(claims, sizeClaim.isLarge) {
		return false
	}
	var pins []pinset.Pin
	from, to := merge.PinsOf(c)
	err = e.DB().Scan(from, to, func(k, v []byte) error { return appendPin(&pins, k, v) })
	return err == nil && !slices.ContainsFunc(pins, func(p pinset.Pin) bool { return p.Size >= pinset.LargeDAG })
}

// changesSizes reports whether a change of rights may make other sizes count.
func changesSizes(e *epoch.Epoch, before, after *identity.Authority) bool {
	differs := func(a blocklog.Author) bool { return weightOf(before, a.ID) != weightOf(after, a.ID) }
	if before == after || !slices.ContainsFunc(e.Authors(), differs) {
		return false
	}
	found := false
	from, to := merge.AllSizes()
	err := e.DB().Scan(from, to, func(_, _ []byte) error {
		found = true
		return store.ErrStop
	})
	return found || err != nil
}
