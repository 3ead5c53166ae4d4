package overview

import (
	"context"
	"iter"
	"slices"
	"unique"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Standings tells the state of any CID according to one survey. The zero value knows no pins.
type Standings struct{ survey *survey }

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

// listEntry is what a survey keeps of a ListPin.
type listEntry struct {
	hash, size uint64
	owner      unique.Handle[string]
}

// appendListEntries appends those of the pins of one CID that belong to lists.
func appendListEntries(entries []listEntry, pins []pinset.Pin, size uint64) []listEntry {
	for _, p := range pins {
		if p.Type().Role == pinset.RoleList {
			entries = append(entries, listEntry{hashOf(p.CID), size, unique.Make(p.Owner)})
		}
	}
	return entries
}

// updateListEntries notes the present pins of a CID in a copy of a survey.
func (sv *Surveyor) updateListEntries(ctx context.Context, next *survey, k cid.Cid, pins []pinset.Pin) (err error) {
	entries := appendListEntries(nil, pins, 0)
	for i := range entries {
		if entries[i].size, err = sv.state.Size(ctx, k); err != nil {
			return err
		}
	}
	next.inListsSince = append(next.inListsSince, entries...)
	return nil
}

// Standings returns the result of the last survey. It does not wait.
func (sv *Surveyor) Standings() Standings { return Standings{sv.survey.Load()} }

// LatestStandings is like Standings, but first updates the survey. It waits until all pins are
// counted, because a list would otherwise be missing, or look saved without its new addresses.
func (sv *Surveyor) LatestStandings(ctx context.Context) (Standings, error) {
	s, err := sv.latestSurvey(ctx)
	if err == nil && sv.state.Summary().Count > s.pins {
		_, err = sv.updateSurvey(ctx)
		s = sv.survey.Load()
	}
	return Standings{s}, err
}

// Of returns the state of a pinned CID.
func (st Standings) Of(k cid.Cid) Standing {
	if st.survey == nil {
		return Standing{State: ItemWaiting}
	}
	if it := st.survey.listed[pinset.V1(k)]; it != nil {
		return it.standing(it.state)
	}
	return st.ofUnlisted(hashOf(k))
}

func (st Standings) ofUnlisted(hash uint64) Standing {
	if standing, ok := st.survey.others.standings[hash]; ok {
		return standing
	}
	return Standing{State: st.survey.stateOf(hash)}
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
		s := st.survey
		if s == nil || len(s.inLists)+len(s.inListsSince) == 0 {
			return
		}
		listed := make(map[uint64]Standing, len(s.listed))
		for k, it := range s.listed {
			listed[hashOf(k)] = it.standing(it.state)
		}

		pinOf := func(e listEntry) ListPin {
			standing, isListed := listed[e.hash]
			if !isListed {
				standing = st.ofUnlisted(e.hash)
			}
			return ListPin{Standing: standing, Owner: e.owner.Value(), Size: e.size}
		}

		for e := range s.listEntries {
			if !yield(pinOf(e)) {
				return
			}
		}
	}
}
