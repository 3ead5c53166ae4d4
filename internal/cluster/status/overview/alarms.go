package overview

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// problems is the peer's one alerter, with its place on the disk. If the disk fails, the
// alerter goes on in memory, and other checks report the disk.
type problems struct {
	health.Alerter
	store   ds.Datastore
	changes atomic.Uint64 // rises whenever a problem has begun, ended or changed its state

	saving sync.Mutex
	saved  []byte
}

var problemsKey = ds.NewKey("/problems")

func openProblems(ctx context.Context, store ds.Datastore) *problems {
	p := &problems{store: store}
	if raw, err := store.Get(ctx, problemsKey); err == nil && p.UnmarshalJSON(raw) == nil {
		p.saved = raw
	}
	return p
}

func (p *problems) save(ctx context.Context) {
	p.saving.Lock()
	defer p.saving.Unlock()
	raw, err := p.MarshalJSON()
	if err != nil || bytes.Equal(raw, p.saved) {
		return
	}

	p.changes.Add(1)
	if p.store.Put(ctx, problemsKey, raw) == nil && p.store.Sync(ctx, problemsKey) == nil {
		p.saved = raw
	}
}

// News runs all checks, and returns the events about problems since the last call; see health.Alerter.News.
func (ag *Aggregator) News(ctx context.Context, isLost func(health.Severity, time.Time) bool) []health.Event {
	defer ag.problems.save(ctx)
	found := ag.Health()
	return ag.problems.News(ag.members.Moment(), found, isLost)
}

// Delivered records that a person has got an event.
func (ag *Aggregator) Delivered(ctx context.Context, e health.Event) {
	ag.problems.Delivered(e)
	ag.problems.save(ctx)
}

// MuteRequest selects current problems.
type MuteRequest struct {
	Code    string        `path:"code"`     // code of a finding, such as mass-removal
	Subject string        `query:"subject"` // subject of the finding; needed if there are several with this code
	For     time.Duration `query:"for"`     // only to mute: end the mute after this time, such as 168h
}

// Mute accepts a problem on this computer, and returns it. The error has KindNotFound if there is no
// such problem, and KindInvalid if the request fits several.
func (ag *Aggregator) Mute(ctx context.Context, r MuteRequest) (health.Finding, error) {
	f, err := ag.findProblem(ctx, r, pinset.DoHealthMute)
	if err != nil {
		return f, err
	}

	var until time.Time
	if r.For > 0 {
		until = ag.clock.Now().Add(r.For)
	}
	ag.problems.Mute(f.Problem(), until)
	ag.problems.save(ctx)
	return ag.findProblem(ctx, r, pinset.DoHealthMute)
}

// Unmute undoes Mute, and has the same errors.
func (ag *Aggregator) Unmute(ctx context.Context, r MuteRequest) (health.Finding, error) {
	f, err := ag.findProblem(ctx, r, pinset.DoHealthUnmute)
	if err != nil {
		return f, err
	}

	ag.problems.Unmute(f.Problem())
	ag.problems.save(ctx)
	return ag.findProblem(ctx, r, pinset.DoHealthUnmute)
}

func (ag *Aggregator) findProblem(ctx context.Context, r MuteRequest, command pinset.ActionKind) (health.Finding, error) {
	o, err := ag.Overview(ctx)
	if err != nil {
		return health.Finding{}, err
	}

	all := slices.DeleteFunc(o.Findings, func(f health.Finding) bool { return f.Code != r.Code || f.State == "" })
	if i := slices.IndexFunc(all, func(f health.Finding) bool { return f.Subject == r.Subject }); i >= 0 {
		return all[i], nil
	}

	if len(all) == 1 && r.Subject == "" {
		return all[0], nil
	}

	unknown := pinset.NotFound("there is no alarm %q on this computer", strings.TrimSpace(r.Code+" "+r.Subject))
	if len(all) == 0 {
		return health.Finding{}, unknown.WithHint("the codes and subjects stand in brackets in: %s", pinset.DoHealth)
	}

	example := command.With(r.Code)
	if all[0].Subject != "" {
		example = command.With(r.Code, pinset.Name(all[0].Subject))
	}
	if r.Subject != "" {
		return health.Finding{}, unknown.WithHint("perhaps you mean: %s", example)
	}
	return health.Finding{}, pinset.Invalid("%d problems have the code %s", len(all), r.Code).WithHint("name the subject, as in: %s", example)
}
