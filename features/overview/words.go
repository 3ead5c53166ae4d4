package overview

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Word is what people read about the state of an item, in the terminal and on the page. Programs
// read ItemState, which says whether somebody has to act.
type Word string

const (
	Safe          Word = "safe"            // it has its minimum of copies
	PartlyFound   Word = "partly found"    // all that was found has its copies
	NotFound      Word = "not found"       // no member has ever had it
	Fetching      Word = "fetching"        // copies are on their way
	Waiting       Word = "waiting"         // no member is fetching it now
	ShortOfCopies Word = "short of copies" // it has a copy, and gets no more without help
	Refused       Word = "refused"         // it has no copy, and the members do not take it
	Lost          Word = "lost"            // a member has had it, and nobody finds it now
	NoCopyOnline  Word = "no copy online"  // only absent members have it
)

// Words returns all values of Word, the best first.
func Words() []Word {
	return []Word{Safe, PartlyFound, NotFound, Fetching, Waiting, ShortOfCopies, Refused, Lost, NoCopyOnline}
}

// ParseWord reads a word, with spaces or with hyphens.
func ParseWord(text string) (Word, bool) {
	w := Word(strings.ReplaceAll(strings.ToLower(text), "-", " "))
	return w, slices.Contains(Words(), w)
}

// Slug returns the word with hyphens, for commands and addresses.
func (w Word) Slug() string { return strings.ReplaceAll(string(w), " ", "-") }

// Of returns a sentence such as "2 items were not found", without a period.
func (w Word) Of(items int) string { return w.of(Affected{Items: items}) }

func (w Word) of(a Affected) string {
	one, many := "is", "are"
	switch w {
	case Fetching:
		return "members are fetching " + a.String()
	case PartlyFound, NotFound:
		one, many = "was", "were"
	case NoCopyOnline:
		one, many = "has", "have"
	}

	if a.Items == 1 {
		return a.String() + " " + one + " " + string(w)
	}
	return a.String() + " " + many + " " + string(w)
}

// show is the action that lists the items with this word.
func (w Word) show() pinset.Action { return pinset.DoStatus.With("--filter", w.Slug()) }

func countItems(n int) string {
	if n == 1 {
		return "1 item"
	}
	return humanize.Comma(int64(n)) + " items"
}

// Word returns what people read about the item's state.
func (it *Item) Word() Word {
	if it.List != nil && it.List.Word != "" {
		return it.List.Word
	}

	switch it.State {
	case ItemSafe:
		return Safe
	case ItemPartial, ItemIncomplete:
		return PartlyFound
	case ItemFetching:
		return Fetching
	case ItemLost:
		return NoCopyOnline
	case ItemFailed:
		if it.Had {
			return Lost
		}
		return NotFound
	case ItemShort:
		if it.Copies+len(it.Holders) > 0 || it.Remnant != nil {
			return ShortOfCopies
		}
		if slices.ContainsFunc(it.Missing, func(m MissingCopy) bool { return m.Cause == CauseFull }) {
			return Refused
		}
	}
	return Waiting
}

// WordFor returns the word for a CID's status. counted is its word in the snapshot, or "". The
// status can be newer than the snapshot, so it decides whether the copies have arrived.
func WordFor(s *pinset.Summary, counted Word) Word {
	switch {
	case hasNoCopyOnline(s):
		return NoCopyOnline
	case s.Short == 0 && counted != NoCopyOnline && !s.IsPlaceholder():
		return Safe
	case counted == "" || counted == Safe:
		return Waiting
	}
	return counted
}

// hasNoCopyOnline reports whether a CID has copies, but only on members that do not answer.
func hasNoCopyOnline(s *pinset.Summary) bool {
	if s.Split != nil {
		return s.Copies > 0 && s.Split.Online == 0 && len(s.Split.Whole) == 0
	}
	isOnline := func(h pinset.Holding) bool { return h.Status == pinset.StatusPinned && !h.Offline }
	return s.Copies > 0 && !slices.ContainsFunc(s.Holdings, isOnline)
}

// WordFilter returns a function that reports whether a word describes a CID, or nil if text is no word.
func (sv *Surveyor) WordFilter(ctx context.Context, text string) (func(*pinset.Summary) bool, error) {
	want, ok := ParseWord(text)
	if !ok {
		return nil, nil
	}

	last, err := sv.await(ctx)
	if err != nil {
		return nil, err
	}
	return func(s *pinset.Summary) bool {
		e := last.rows.Get(pinset.V1(s.CID))
		return e != nil && e.pins > 0 && WordFor(s, e.word) == want
	}, nil
}

// Unsafe is a CID that is not safe.
type Unsafe struct {
	CID  string `json:"cid"` // in version 1
	Word Word   `json:"word"`
}

// UnsafeQuery contains the parameters of ListUnsafe.
type UnsafeQuery struct {
	CID string `query:"cid"` // only this CID

	Owner string // as in ItemQuery
	Owned bool
}

// Unsafe yields the CIDs that are not safe according to the snapshot, in no particular order.
func (sv *Surveyor) Unsafe(ctx context.Context, q UnsafeQuery) iter.Seq2[Unsafe, error] {
	return func(yield func(Unsafe, error) bool) {
		s, _, err := sv.latest(ctx, fetchesAge)
		if err != nil {
			yield(Unsafe{}, err)
			return
		}

		visit := func(k cid.Cid, e *entry) bool {
			if e == nil || e.word == Safe {
				return true
			}
			isHidden := q.Owned && !e.hasOwner(q.Owner)
			return isHidden || yield(Unsafe{pinset.V1(k).String(), e.word}, nil)
		}
		if q.CID == "" {
			s.rows.All(visit)
			return
		}

		k, err := cid.Decode(q.CID)
		if err != nil {
			yield(Unsafe{}, pinset.Invalid("%q is not a CID", q.CID))
			return
		}
		visit(k, s.rows.Get(pinset.V1(k)))
	}
}
