//go:build secondtier

package sim_test

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// openPage does what an open web page does: it reads the API only when the stream tells it to.
type openPage struct {
	c *computer

	mu    sync.Mutex
	shown []pageContent // after each update
}

type pageContent struct {
	state         pinset.State
	online, items int
	newest        string // name of the newest item
}

func (c *computer) openPage(ctx context.Context) *openPage {
	p := &openPage{c: c}
	api := c.api
	go func() {
		for _, err := range api.Stream(ctx, overview.Follow, overview.Query{Follow: true}) {
			if err != nil {
				return
			}
			o, _ := api.Get(ctx, overview.Get)
			a, _ := api.Get(ctx, members.GetAgreement)
			list, _ := api.Call(ctx, overview.ListItems, overview.ItemQuery{Limit: 1})
			now := pageContent{state: o.State, online: a.Online, items: o.Items}
			for _, it := range list.Items {
				now.newest = it.Pin.Name
			}

			p.mu.Lock()
			p.shown = append(p.shown, now)
			p.mu.Unlock()
		}
	}()
	return p
}

func (p *openPage) history() []pageContent {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.shown)
}

// expectPages checks that all pages show the given content after the given time.
func expectPages(t *testing.T, pages []*openPage, after time.Duration, event string, want pageContent) {
	t.Helper()
	time.Sleep(after)
	for _, p := range pages {
		if all := p.history(); all[len(all)-1] != want {
			t.Errorf("%s after %s, the page of %s shows %+v, want %+v", after, event, p.c, all[len(all)-1], want)
		}
	}
}

func TestOpenPagesAreCurrent(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		defer w.end()
		for range 3 {
			w.join(1 << 30)
		}

		time.Sleep(40 * time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		a, c := w.computers[0], w.computers[2]
		pages := []*openPage{a.openPage(ctx), w.computers[1].openPage(ctx)}

		var f *file
		want := pageContent{state: pinset.StateSafe, online: 3}
		for range 4 {
			f = a.add(1000, 3, 3)
			want.items++
			want.newest = f.name
			expectPages(t, pages, 2100*time.Millisecond, "all members have fetched "+f.name, want)
		}

		for _, p := range pages {
			if i := slices.IndexFunc(p.history(), func(c pageContent) bool { return c.state.IsAlarm() }); i >= 0 {
				t.Errorf("the page of %s has raised an alarm: %+v", p.c, p.history()[i])
			}
		}

		want.newest = "renamed"
		_, err := a.api.PinWith(ctx, f.cid.String(), url.Values{"merge": {"true"}, "name": {want.newest}})
		w.must(err)
		expectPages(t, pages, 2*time.Second, "a rename", want)

		time.Sleep(20 * time.Second)
		before := len(pages[0].history())
		time.Sleep(time.Minute)
		if n := len(pages[0].history()) - before; n > 0 {
			t.Errorf("the page was updated %d times while nothing changed", n)
		}

		without := want
		without.online = 2
		for _, cut := range []time.Duration{0, 150 * time.Second} {
			w.divide(c)
			expectPages(t, pages, 9*time.Second, "a silent cut", without)
			expectPages(t, pages, cut, "that", without)
			w.divide()
			expectPages(t, pages, 9*time.Second, fmt.Sprint("the end of a cut of ", cut+9*time.Second), want)
		}

		c.shutDown()
		expectPages(t, pages, 6*time.Second, "a member has stopped", without)
		c.start()
		expectPages(t, pages, 5*time.Second, "it has started again", want)
	})
}
