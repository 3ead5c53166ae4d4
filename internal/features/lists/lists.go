// Package lists keeps lists of addresses that people want to rescue. A list is all pins with the
// owner list:NAME, so it needs no loop. Its states come from the aggregator of package overview, and from
// records that say which rows link to which.
//
// Clients read files themselves, with Read and AddAll, and send the addresses in batches.
package lists

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/dustin/go-humanize"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the components that a Service uses.
type Config struct {
	Clock wait.Clock

	Pins       Pins
	Records    Records
	Aggregator Aggregator
	// Copies counts the copies of a CID from the status reports; see package status.
	Copies func(ctx context.Context, k cid.Cid) (pinset.Summary, error)
	// FetchErrors returns why members fail to fetch some CIDs; see package status.
	FetchErrors func(ctx context.Context) map[cid.Cid]string
	// Reader reads a DAG from the members and the IPFS node; see package fetch.
	Reader func(ctx context.Context, root cid.Cid) ipld.DAGService
	Work   *progress.Board
}

// Pins reads and changes pins; see package cluster.
type Pins interface {
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	ChangePins(ctx context.Context, pins []pinset.Pin, edit func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool)) error
	UnpinAll(ctx context.Context, pins []pinset.Pin, force bool) error
}

// Records reads and changes the replicated state; see package crdtstate.
type Records interface {
	Pin(ctx context.Context, k cid.Cid, owner string) (pinset.Pin, error)
	Records(ctx context.Context, prefix string) (map[string][]byte, error)
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
}

// Aggregator knows the states of all pins; see package overview.
type Aggregator interface {
	Answers() overview.Answers
	LatestAnswers(ctx context.Context) (overview.Answers, error)
}

// Service changes lists, and reports on them. It is safe for concurrent use.
type Service struct {
	members *members.Members
	cfg     Config
	links   linkCache
}

// New returns a Service.
func New(ms *members.Members, cfg Config) *Service { return &Service{members: ms, cfg: cfg} }

func addressOf(p pinset.Pin) string {
	if p.Address != "" {
		return addressText(p.At())
	}
	return p.CID.String()
}

func (n ByName) owner() string { return pinset.ListOwner + n.Name }

// Named returns the list that a person means. Older members refuse a name with a space.
func Named(typed string) ByName { return ByName{strings.Join(strings.Fields(typed), "-")} }

// Validate returns an error if a list cannot have this name.
func (n ByName) Validate() error {
	const most = pinset.MaxOwner - len(pinset.ListOwner)
	isOdd := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.", r)
	}
	if strings.Trim(n.Name, ".") == "" || len(n.Name) > most || strings.ContainsFunc(n.Name, isOdd) {
		return pinset.Invalid("list %q: want a name of letters, digits, dots, hyphens and underscores, with %s", n.Name, pinset.AtMostLetters(most))
	}
	return pinset.ValidateOwner(n.owner())
}

// pins yields the pins of a list. If there are none, it yields an error of KindNotFound.
func (ls *Service) pins(ctx context.Context, list ByName, order pinset.Order) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		if err := list.Validate(); err != nil {
			yield(pinset.Pin{}, err)
			return
		}

		exists := false
		for p, err := range ls.cfg.Pins.QueryPins(ctx, pinset.PinQuery{Owner: list.owner(), Owned: true, Order: order, Sized: true}) {
			exists = true
			if !yield(p, err) {
				return
			}
		}
		if !exists {
			yield(pinset.Pin{}, pinset.NotFound("there is no list %q", list.Name))
		}
	}
}

// keys returns the pins of a list, with only their CIDs and the owner.
func (ls *Service) keys(ctx context.Context, list ByName) (pins []pinset.Pin, err error) {
	for p, err := range ls.pins(ctx, list, pinset.ByCID) {
		if err != nil {
			return nil, err
		}
		pins = append(pins, pinset.Pin{CID: p.CID, Owner: p.Owner})
	}
	return pins, nil
}

// Lists returns the summary of each list, sorted by name.
func (ls *Service) Lists(ctx context.Context) ([]List, error) {
	answers, err := ls.cfg.Aggregator.LatestAnswers(ctx)
	if err != nil {
		return nil, err
	}

	all, err := ls.summarise(ctx, answers)
	if err != nil {
		return nil, err
	}

	for i, l := range all {
		p, exists, err := ls.options(ctx, ByName{Name: l.Name})
		if err != nil && pinset.KindOf(err) != pinset.KindInvalid { // the API for pins can make a list with any name
			return nil, err
		}
		if err == nil && !exists { // the aggregator's count is older than its removal
			all[i].Total = 0
		}

		all[i].Gateway = p.Gateway
		all[i].Origins = strings.Join(p.Origins, ",")
		if !p.Replication.IsDefault() {
			all[i].Replication = p.Replication.String()
		}
	}
	return slices.DeleteFunc(all, func(l List) bool { return l.Total == 0 }), nil
}

func (ls *Service) summarise(ctx context.Context, answers overview.Answers) ([]List, error) {
	all := []List{}
	for _, it := range answers.Lists() {
		l := List{Name: it.List.Name, State: it.State, Total: it.List.Total, Counts: it.List.Counts, Bytes: it.List.OnDisk}
		if it.List.NoNetwork {
			l.Waits = "the members cannot reach the public IPFS network; check their connection to the Internet"
		}

		linked, err := ls.linkedRows(ctx, answers, ByName{Name: l.Name})
		if err != nil {
			return nil, err
		}
		for row, r := range linked {
			if own := answers.StateOf(row); l.Counts[own] > 0 {
				l.Counts[own]--
				l.Counts[r.state]++
			}
		}
		maps.DeleteFunc(l.Counts, func(_ pinset.State, n int) bool { return n == 0 })
		all = append(all, l)
	}

	slices.SortFunc(all, func(a, b List) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// Saved returns the number of addresses that have their copies.
func (l List) Saved() int { return l.Counts[pinset.StateSafe] }

// Progress returns a text such as "90 of 100 safe, 10 not found".
func (l List) Progress() string {
	text := fmt.Sprintf("%s of %s safe", humanize.Comma(int64(l.Counts[pinset.StateSafe])), humanize.Comma(int64(l.Total)))
	for _, s := range pinset.States() {
		if s != pinset.StateSafe && l.Counts[s] > 0 {
			text += fmt.Sprintf(", %s %s", humanize.Comma(int64(l.Counts[s])), s.Words())
		}
	}
	return text
}

// Health returns one line for each list. They are no warnings, because package overview warns
// about missing copies.
func (ls *Service) Health() (findings []health.Finding) {
	all, _ := ls.summarise(context.Background(), ls.cfg.Aggregator.Answers()) // other checks report a state that cannot be read
	for _, l := range all {
		findings = append(findings, kindList.Found(health.Args{"name": l.Name, "progress": l.Progress()}).About(l.Name))
	}
	return findings
}

// Show yields the report about a list, sorted by name.
func (ls *Service) Show(ctx context.Context, q ShowQuery) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		answers, err := ls.cfg.Aggregator.LatestAnswers(ctx)
		wanted, filterErr := parseFilter(q.State)
		err = cmp.Or(filterErr, err)
		var linked map[cid.Cid]linkedRow
		if err == nil {
			linked, err = ls.linkedRows(ctx, answers, q.ByName)
		}
		if err != nil {
			yield(Row{}, err)
			return
		}

		fetchErrors := sync.OnceValue(func() map[cid.Cid]string { return ls.cfg.FetchErrors(ctx) })
		for p, err := range ls.pins(ctx, q.ByName, pinset.ByName) {
			if err != nil {
				yield(Row{}, err)
				return
			}
			state := answers.StateOf(p.CID)
			links, hasLinks := linked[pinset.V1(p.CID)]
			if hasLinks {
				state = links.state
			}
			if !wanted.mayHave(state) {
				continue
			}

			s, err := ls.cfg.Copies(ctx, p.CID)
			offline, _ := ls.members.OfflineSince()
			row := rowOf(p, s, offline)
			row.State = judge.Proven(state, s.Short == 0) // the aggregator's count can be older than a loss, or than new options
			row.Until = answers.Until(p.CID)
			row.Direct = p.Mode == pinset.Direct
			row.Readable = ls.isReadable(s)
			row.Note = cmp.Or(row.Note, joinNotes(links.notes))
			if data, err := cid.Decode(row.CID); err == nil && state == pinset.StateWaiting {
				row.Note = cmp.Or(row.Note, fetchErrors()[pinset.V1(data)])
			}
			if (err != nil || wanted.has(row)) && !yield(row, err) {
				return
			}
		}
	}
}

// filter selects rows. The zero value selects all.
type filter struct {
	state     *pinset.State
	onlyWrong bool // only those whose path leads nowhere
}

// wrongFilter is the value of ShowQuery.State that is a reason, and no state.
const wrongFilter = "wrong"

func parseFilter(text string) (filter, error) {
	if text == "" || text == wrongFilter {
		return filter{onlyWrong: text == wrongFilter}, nil
	}
	state, err := pinset.ParseState(text)
	return filter{state: &state}, err
}

func (f filter) mayHave(s pinset.State) bool {
	if f.onlyWrong {
		return s == pinset.StateNotFound
	}
	return f.state == nil || s == *f.state
}

func (f filter) has(r Row) bool {
	return f.mayHave(r.State) && (!f.onlyWrong || r.Reason == pinset.ReasonWrongPath)
}

// rowOf returns the row of a pin, without its state.
func rowOf(p pinset.Pin, s pinset.Summary, offline map[peer.ID]time.Time) Row {
	row := Row{Address: addressOf(p), Name: p.Name, Copies: s.Copies, Online: copies.CountOnline(s, offline), Bytes: p.Size}
	if !p.IsAlias() {
		for _, other := range s.Pins { // no size is published for data that a member has uploaded
			row.Bytes = max(row.Bytes, other.Size)
		}
		row.CID = p.CID.String()
	} else if s.Path != nil {
		row.CID = s.Path.Target
		row.Bytes = s.Path.Size
		row.Note = s.Path.Wrong
		if s.Path.Wrong != "" {
			row.Reason = pinset.ReasonWrongPath
		}
	}

	if r := s.Remnant; r != nil {
		row.Copies, row.Online = r.Copies, r.Online
		row.Bytes = r.Size
		if r.Total > 0 {
			row.Kept = &r.Kept
		}
	}
	return row
}

// Remove removes all pins of a list. The limit on mass removal applies.
func (ls *Service) Remove(ctx context.Context, q RemoveQuery) (RemovedList, error) {
	pins, err := ls.keys(ctx, q.ByName)
	if err != nil {
		return RemovedList{}, err
	}

	ctx, end := ls.cfg.Work.Begin(ctx, pinset.WorkRemove, q.Name)
	defer end()

	began := slices.MinFunc([]time.Time{ls.cfg.Clock.Now(), ls.members.CorrectedNow()}, time.Time.Compare)
	err = ls.cfg.Pins.UnpinAll(ctx, pins, q.Force)
	if errors.Is(err, pinset.ErrMassRemoval) {
		return RemovedList{}, pinset.Errorf(pinset.KindRefused, "too many items are removed: the list %s has too large a part of all items", q.Name).WithCause(pinset.ErrMassRemoval)
	}
	if err != nil {
		return RemovedList{}, fmt.Errorf("the list was not removed, or only a part of it: %w", err)
	}
	return RemovedList{Pins: len(pins), Owner: q.owner(), Since: began.UTC().Truncate(time.Second)}, nil
}
