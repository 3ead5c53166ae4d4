package httpproxy

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/pinner"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }

// fakePinner records what it is asked to do. The rules of pinning are tested in package pinner.
type fakePinner struct {
	pinned  []pinset.Pin
	removed []pinset.Removal
	revoked []cid.Cid
	goal    pinner.Goal // of the last wait

	err      error           // of Pin and Remove
	progress pinner.Progress // what Wait reports; it then ends with ctx, unless that is done or has failed
}

func (f *fakePinner) Pin(_ context.Context, r pinner.Request) (pinner.Result, error) {
	p := pinset.Pin{CID: r.CID, Owner: r.Owner}
	if r.Options != nil {
		if err := r.Options(&p, pinset.Pin{}); err != nil {
			return pinner.Result{}, err
		}
	}
	f.pinned = append(f.pinned, p)
	return pinner.Result{Pin: p}, f.err
}

func (f *fakePinner) Replace(ctx context.Context, r pinner.Request, goal pinner.Goal) (pinner.Result, error) {
	f.goal = goal
	f.removed = append(f.removed, pinset.Removal{CID: r.From})
	return f.Pin(ctx, r)
}

func (f *fakePinner) Remove(_ context.Context, _ api.Caller, _ pinner.Means, r pinset.Removal) (pinset.Pin, pinset.ChangeID, error) {
	f.removed = append(f.removed, r)
	return pinset.Pin{}, pinset.ChangeID{}, f.err
}

func (f *fakePinner) Revoke(_ context.Context, k cid.Cid, _ string, _ bool) error {
	f.revoked = append(f.revoked, k)
	return nil
}

func (f *fakePinner) Wait(ctx context.Context, _ pinner.Result, goal pinner.Goal, report func(pinner.Progress) error) error {
	f.goal = goal
	if err := report(f.progress); err != nil {
		return err
	}
	if f.progress.Done || f.progress.Failure != nil {
		return f.progress.Failure
	}
	<-ctx.Done()
	return ctx.Err()
}

// askLocally sends a request as a program on this computer. The pinset has one pin.
func askLocally(f *fakePinner, existing pinset.Pin, path string) *httptest.ResponseRecorder {
	cluster := flat{pins: []pinset.Pin{existing}}
	s := &Server{cfg: Config{Anonymous: []pinset.Scope{pinset.ScopePin}}, log: discard(), deps: Deps{Cluster: cluster, Embedded: cluster, Pinner: f}}
	s.commands = s.commandTable()
	w := httptest.NewRecorder()
	handler{s, httpserver.Rules{Port: "9095"}}.ServeHTTP(w, httptest.NewRequest("POST", "http://127.0.0.1:9095/api/v0/"+path, nil))
	return w
}

func TestPinCommandsChooseTheirGoal(t *testing.T) {
	add := "pin/add?arg=" + held.String()
	update := "pin/update?arg=" + held.String() + "&arg=" + below(held).String()
	for _, tc := range []struct {
		path    string
		want    pinner.Goal
		removed int
	}{
		{add, pinner.Goal{Quorum: pinner.Sloppy}, 0},
		{add + "&pinfold-wait=accepted", pinner.Goal{Quorum: pinner.None}, 0},
		{add + "&pinfold-wait=one", pinner.Goal{Quorum: pinner.Count, Copies: 1, MayBeUnsynced: true}, 0},
		{add + "&pinfold-wait=min", pinner.Goal{Quorum: pinner.Safe}, 0},
		{add + "&pinfold-wait=all", pinner.Goal{Quorum: pinner.All}, 0},
		{update, pinner.Goal{Quorum: pinner.Sloppy}, 1},
		{update + "&unpin=false&pinfold-wait=min", pinner.Goal{Quorum: pinner.Safe}, 0},
	} {
		f := &fakePinner{progress: pinner.Progress{Done: true}}
		if w := askLocally(f, pinset.Pin{CID: held}, tc.path); w.Code != 200 {
			t.Errorf("%s answers %d %s, want 200", tc.path, w.Code, w.Body)
		}
		if f.goal != tc.want || len(f.removed) != tc.removed {
			t.Errorf("%s: goal = %+v with %d removals, want %+v with %d", tc.path, f.goal, len(f.removed), tc.want, tc.removed)
		}
	}
}

func TestPinCommandsFailInKubosWords(t *testing.T) {
	expired := pinset.Pin{CID: held, ExpireAt: time.Now().Add(-time.Hour)}
	for path, want := range map[string]string{
		"pin/add?recursive=false&arg=" + held.String():                     "pin: " + held.String() + " already pinned recursively",
		"pin/update?arg=" + held.String() + "&arg=" + below(held).String(): "'from' cid was not recursively pinned already",
	} {
		w := askLocally(&fakePinner{err: pinset.ErrRecursive}, expired, path)
		if w.Code != 500 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s answers %d %s, want 500 %s", path, w.Code, w.Body, want)
		}
	}
}
