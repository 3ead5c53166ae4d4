package volunteer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/pinset"
)

// Kind is the kind that an archive has among the sources.
const Kind = "list"

// AllSources shows a volunteer's archive among the followed sources. So people look at it, accept
// a loss and stop it with the same commands and buttons.
type AllSources struct {
	Others   *follow.Follower
	Follower *Follower
}

// Sources describes the archive, and then the other sources.
func (a AllSources) Sources(ctx context.Context) ([]follow.Source, error) {
	others, err := a.Others.Sources(ctx)
	if err != nil || !a.Follower.IsVolunteer() {
		return others, err
	}
	archive, err := a.Follower.asSource(ctx)
	return append([]follow.Source{archive}, others...), err
}

// isArchive reports whether a name stands for the archive. Another source with that name comes first.
func (a AllSources) isArchive(ctx context.Context, name string) bool {
	if name == "" || name != a.Follower.remembered().Name {
		return false
	}
	others, err := a.Others.Sources(ctx)
	return err == nil && !slices.ContainsFunc(others, func(s follow.Source) bool { return s.Name == name })
}

// AddSource makes the peer a volunteer if the source is list:/ipns/NAME.
func (a AllSources) AddSource(ctx context.Context, r follow.SourceRequest) (follow.Source, error) {
	address, isList := strings.CutPrefix(r.Source, Kind+":")
	if !isList {
		return a.Others.AddSource(ctx, r)
	}

	fl := a.Follower
	_, optionsErr := sourceOptions{Options: r.Options}.template()
	if err := cmp.Or(optionsErr, follow.CheckRenews(r.Renews)); err != nil {
		return follow.Source{}, err
	}
	if !reflect.ValueOf(r.Folder).IsZero() {
		return follow.Source{}, pinset.Invalid("options such as --hidden, --ignore and --chunker work only for a folder")
	}
	if fl.members.Authority().Policy().Isolated {
		return follow.Source{}, pinset.Isolated("follow a name or another IPFS node")
	}

	wasActive := fl.IsVolunteer()
	before := fl.remembered().Source.asOptions()
	err := fl.edit(ctx, func(m *memory) error {
		if m.isActive() && m.Address != address {
			return pinset.Errorf(pinset.KindConflict, "this cluster already helps %s", m.Address).
				WithHint("help the other archive in a cluster of its own: %s", pinset.DoWithCluster.With("NAME", "volunteer", address, "--give", "SIZE"))
		}
		old := follow.Definition{Renews: m.Source.Renews}
		if m.isActive() {
			r.Name = cmp.Or(r.Name, m.Name)
			old = m.Source.definition()
			old.Every = m.Source.Every
		}
		r = r.Over(old, follow.FolderOptions{})
		m.Name = cleanName(r.Name)
		m.Source = sourceOptions{Hold: r.Hold, Every: r.Every, Options: r.Options, Renews: r.Renews}
		return fl.apply(m, Settings{Address: address, Only: m.Only, Nickname: m.Nickname})
	})
	if err != nil {
		return follow.Source{}, err
	}

	added, err := fl.syncSource(ctx, follow.SyncQuery{Force: r.Force})
	if !wasActive && (r.Once || err != nil) {
		err = cmp.Or(err, fl.Stop(context.WithoutCancel(ctx), false, false))
	}
	if wasActive {
		added.Changes = before.ChangesTo(added.Options)
	}
	return added, err
}

// SyncSource makes a pass now.
func (a AllSources) SyncSource(ctx context.Context, q follow.SyncQuery) (follow.Source, error) {
	if a.isArchive(ctx, q.Name) {
		return a.Follower.syncSource(ctx, q)
	}
	return a.Others.SyncSource(ctx, q)
}

// RemoveSource stops following a source.
func (a AllSources) RemoveSource(ctx context.Context, q follow.RemoveQuery) error {
	if a.isArchive(ctx, q.Name) {
		return a.Follower.Stop(ctx, q.Unpin, q.Force)
	}
	return a.Others.RemoveSource(ctx, q)
}

// Counts returns what the metrics of the sources need of the archive, if there is one.
func (fl *Follower) Counts() (out []follow.Count) {
	if !fl.IsVolunteer() {
		return nil
	}
	count := follow.Count{Pins: fl.observed().pins}
	if problems := fl.problems(); len(problems) > 0 {
		count.Problem = follow.StateOf(problems[0])
	}
	return []follow.Count{count}
}

func (fl *Follower) syncSource(ctx context.Context, q follow.SyncQuery) (follow.Source, error) {
	before, _ := fl.pins(ctx) // the pass reports the error
	if err := fl.Sync(ctx, q); err != nil {
		return follow.Source{}, err
	}

	s, err := fl.asSource(ctx)
	if q.Force {
		after, _ := fl.pins(ctx)
		s.Freed = follow.FreedBy(slices.Collect(maps.Values(before)), slices.SortedFunc(maps.Values(after), pinset.CompareVersions), follow.HighWaterMarks{})
	}
	return s, err
}

func (fl *Follower) asSource(ctx context.Context) (follow.Source, error) {
	share, err := fl.Share(ctx)
	seen := fl.observed()
	s := follow.Source{
		Name: share.Source, Kind: Kind, Source: share.Address, Peer: fl.self, State: follow.StateFollowed,
		Pins: seen.pins, Changed: share.Changed, Scanned: seen.scanned, OnRequest: fl.remembered().Source.Every == follow.Never,
	}

	s.Renews = fl.remembered().Source.Renews
	s.Options = fl.remembered().Source.asOptions()
	s.Kept = seen.surplus.Kept(follow.Acceptance{Source: share.Source})
	if share.Total == 0 {
		s.State = follow.StateCopying
		s.Detail = "the published list has not been read yet"
	} else {
		s.Keeps = share.text()
	}
	if len(seen.unmatched) > 0 {
		s.Detail = pinset.Message(errUnmatched(seen.unmatched))
	}
	if problems := fl.problems(); len(problems) > 0 {
		s.State = follow.StateOf(problems[0])
		s.Detail = problems[0].Detail
		s.Todo = problems[0].Todo
	}
	return s, err
}

func (s Share) text() string {
	noun := "items"
	if s.Total == 1 {
		noun = "item"
	}
	text := fmt.Sprintf("%d of the %d %s of %q (%s)", s.Items, s.Total, noun, s.Archive, pinset.FormatSize(s.Bytes))
	if len(s.Only) > 0 {
		text += ", only " + strings.Join(s.Only, " and ")
	}
	return text
}
