package overview

import (
	"context"
	"iter"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Standings tells the state of any CID according to one snapshot. The zero value knows no pins.
type Standings struct{ snapshot *snapshot }

// Standing is the state of a CID.
type Standing struct {
	State   ItemState
	Refused bool // whether it is short, and a member refuses it
	Wrong   bool // whether it is an address whose folder lacks the name
	Lost    bool // whether it has failed, although a member has had it

	NoNetwork bool // whether it waits, because its holders cannot reach the public IPFS network

	// If it is not safe, these say whether a member has it or a part of it, and the size of that part.
	OnDisk bool
	Part   uint64
}

// ListPin is a pin whose owner is a list.
type ListPin struct {
	Standing
	Owner string
	Size  uint64
}

// Standings returns the result of the last snapshot. It does not wait.
func (sv *Surveyor) Standings() Standings { return Standings{sv.snapshot.Load()} }

// LatestStandings is like Standings, but first updates the snapshot. It waits until all pins are
// counted, because a list would otherwise be missing, or look saved without its new addresses.
func (sv *Surveyor) LatestStandings(ctx context.Context) (Standings, error) {
	s, err := sv.await(ctx)
	return Standings{s}, err
}

// Of returns the state of a pinned CID.
func (st Standings) Of(k cid.Cid) Standing {
	if st.snapshot != nil {
		if e := st.snapshot.rows.Get(k); e != nil && e.pins > 0 {
			return e.standing
		}
	}
	return Standing{State: ItemWaiting}
}

func (it *incomplete) standing(state ItemState) Standing {
	refuses := func(h pinset.Holding) bool { return h.Status == pinset.StatusRefused }
	lacksNetwork := func(h pinset.Holding) bool { return h.NoNetwork }
	s := Standing{
		State:   state,
		Refused: state == ItemShort && slices.ContainsFunc(it.Holdings, refuses),
		Wrong:   it.Path != nil && it.Path.Wrong != "",
		Lost:    state == ItemFailed && it.hasHadData(),
		OnDisk:  it.Copies > 0,

		NoNetwork: state == ItemWaiting && wasNeverFound(it.Summary) && slices.ContainsFunc(it.Holdings, lacksNetwork),
	}

	if r := it.Remnant; r != nil && r.Copies > 0 && !s.OnDisk {
		s.OnDisk, s.Part = true, r.Size
	}
	return s
}

// InLists yields the pins of all lists, in no particular order.
func (st Standings) InLists() iter.Seq[ListPin] {
	return func(yield func(ListPin) bool) {
		s := st.snapshot
		if s == nil || len(s.lists) == 0 {
			return
		}
		for _, e := range s.rows.All {
			for owner := range e.allOwners {
				if pinset.RoleOf(owner) == pinset.RoleList && !yield(ListPin{Standing: e.standing, Owner: owner, Size: e.size}) {
					return
				}
			}
		}
	}
}
