package judge

import (
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// Facts is all that the members say about a CID.
type Facts struct {
	pinset.Summary
	Size          uint64    // in bytes, 0 if not known
	Spares        int       // number of temporary copies that members still have to make
	AbsentHolders []peer.ID // offline members that have the data, although their copies no longer count
	Remnants      []*Facts  // only if nobody has all of the data
	PathPins      []*Facts  // only for an alias; see pinset.PathStatus.Pins
}

// Circumstances describes the members at one time.
type Circumstances struct {
	Now         time.Time
	CutOff      bool                      // whether this peer lacks news from the others
	Offline     map[peer.ID]time.Time     // members that are offline, with the time of their last message
	Silent      map[peer.ID]time.Time     // members that are online, but have not reported for MaxFailing, with the time since which they should have
	Uncounted   map[peer.ID]bool          // offline members whose copies no longer count
	DiskAway    map[peer.ID]bool          // members whose disk is not mounted or has failed
	CannotWrite map[peer.ID]pinset.Reason // members that keep their copies, but can make no new one
	Busy        map[peer.ID]bool          // members that are fetching something
	KeyPlaces   map[string][]string       // see identity.Authority.KeyPlaces
	Name        func(peer.ID) string
}

// Fetches maps CIDs of version 1 to the status at each member that fetches them. It is newer and more
// exact than the reports.
type Fetches map[cid.Cid]map[peer.ID]pinset.Local

// MaxFetchesAge is how old Fetches may be while a person looks at items.
const MaxFetchesAge = 2 * time.Second

// Busy returns the members that are fetching something.
func (f Fetches) Busy() map[peer.ID]bool {
	out := map[peer.ID]bool{}
	for _, members := range f {
		for id, l := range members {
			if l.Status == pinset.StatusPinning {
				out[id] = true
			}
		}
	}
	return out
}

// Item returns the answer for a pinned CID. fetches can be nil.
func Item(f *Facts, c Circumstances, fetches Fetches) Answer {
	a := f.fold(c, fetches)
	a.Had = f.Had || f.Remnant != nil
	a.MembersNeeded = max(0, f.Want.Min)
	if a.IsCoded() {
		a.MembersNeeded = f.Split.Raid.Shards()
	}

	switch {
	case a.State == pinset.StateLost && !a.Had:
		a.State = pinset.StateNotFound
	case a.State != pinset.StateShortOfCopies || a.hasData():
	case a.lacksFor(CauseFull):
		a.State = pinset.StateRefused
	default:
		a.State = pinset.StateWaiting
		a.IsStalled = true
	}

	a.addPins(f.Pins, c.KeyPlaces)
	a.State = Proven(a.State, !c.CutOff)
	return a
}

// Complete is the quick way to the state, the date and the omitted entries of a CID. It is right only
// if the CID has its minimum of copies, and one of them is online.
func Complete(pins []pinset.Pin, c Circumstances) Answer {
	a := Answer{State: pinset.StateSafe}
	a.addPins(pins, c.KeyPlaces)
	return a
}

// Proven returns a state as a peer may show it. Nothing is safe unless its count still holds, and the
// peer hears the others.
func Proven(s pinset.State, isCurrent bool) pinset.State {
	if s == pinset.StateSafe && !isCurrent {
		return pinset.StateUnknown
	}
	return s
}

// OfTheRest returns the state of each item that a complete list of the items that are not safe lacks.
func OfTheRest(isCurrent bool) pinset.State { return Proven(pinset.StateSafe, isCurrent) }

// addPins adds what the pins themselves say: when the data goes, and whether it lacks files or keys.
func (a *Answer) addPins(pins []pinset.Pin, keyPlaces map[string][]string) {
	keys := 2
	stays := false
	for i := range pins {
		p := &pins[i]
		if !p.Type().Listed() {
			continue
		}

		end := p.Until()
		stays = stays || end.IsZero()
		if end.After(a.Until) {
			a.Until = end
		}
		a.Omitted = max(a.Omitted, p.Omitted())
		if p.IsPrivate() && !p.IsDerived() && !p.IsPlaceholder() { // a version that an older member has made names no keys
			keys = min(keys, p.KeyCopies(keyPlaces))
		}
	}

	if stays {
		a.Until = time.Time{}
	}
	switch {
	case a.State != pinset.StateSafe:
	case keys == 0:
		a.State = pinset.StateNoKey
	case keys == 1:
		a.State = pinset.StateOneKey
	case a.Omitted > 0:
		a.State = pinset.StatePartlyFound
	}
}

// fold returns the answer for a CID with its parts, remnants and folders. It calls all data that nobody
// finds lost, and all that needs help short of copies. Only Item knows enough to say more.
func (f *Facts) fold(now Circumstances, all Fetches) Answer {
	switch {
	case f.Path != nil:
		a := f.alias(now, all)
		a.Path = f.Path
		return a
	case f.Split != nil:
		return f.withRemnants(f.split(now, all), now, all)
	}
	return f.withRemnants(f.whole(now, all[pinset.V1(f.CID)]), now, all)
}

// An item that no member has ever had completely takes the state of its worst remnant. If that is
// safe, the item is partly found, which is no alarm.

// withRemnants adds an item's remnants to its own state.
func (f *Facts) withRemnants(out Answer, now Circumstances, all Fetches) Answer {
	out.Remnant = f.Remnant
	var worst Answer
	for _, r := range f.Remnants {
		kept := r.fold(now, all)
		if r.CID.String() == f.Remnant.CID {
			out.RemnantHolders = kept.Holders
		}
		if kept.State > worst.State {
			worst = kept
		}
	}

	hasOwnState := f.Had || f.Split != nil && f.Size > 0
	isRefused := out.State == pinset.StateShortOfCopies && out.Missing[0].Cause == CauseFull
	if len(f.Remnants) == 0 || hasOwnState || isRefused && worst.State == pinset.StateSafe {
		return out
	}

	out.State = worst.State
	out.Size = max(f.Remnant.Size, 1)
	out.Missing = worst.Missing
	if worst.State == pinset.StateSafe {
		out.State = pinset.StatePartlyFound
	}
	return out
}

// alias returns the answer for an address with a path: the worst among its target and its folders.
func (f *Facts) alias(now Circumstances, all Fetches) Answer {
	if f.Path.Wrong != "" {
		return Answer{State: pinset.StateLost, Want: f.Short, Missing: []MissingCopy{{Cause: CauseNoProvider, Reason: pinset.ReasonWrongPath, Error: f.Path.Wrong}}}
	}
	if len(f.PathPins) == 0 {
		return Answer{State: pinset.StateWaiting, Want: f.Short}
	}

	out := f.PathPins[0].fold(now, all)
	if out.Copies == 0 && out.Remnant == nil { // folders are of no use without their file
		return out
	}
	if out.State == pinset.StateSafe && f.Short > 0 {
		out.State = pinset.StateWaiting
	}

	for _, pin := range f.PathPins[1:] {
		folder := pin.fold(now, all)
		out.Copies = min(out.Copies, folder.Copies)
		out.Online = min(out.Online, folder.Online)
		if folder.State > out.State {
			out.State = folder.State
			out.Missing = folder.Missing
		}
	}
	return out
}
