package httpapi

import (
	"net/http"
	"reflect"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// All fields of the overview and of items arrive at the client. A token that is bound to an
// owner sees only the items of that owner.
func TestOverviewAndItems(t *testing.T) {
	s := serve(t, Config{})
	c, alice := restclient.New(s.socket, ""), restclient.New(s.tcp, "alice")
	defer c.Close()
	defer alice.Close()

	fill(t, reflect.ValueOf(&s.overview).Elem())
	it := &s.overview.Fetching[0]
	it.Pin.CID = testCID("x")
	got, err := c.Get(t.Context(), overview.Get)
	if diff := cmp.Diff(s.overview, got, same); err != nil || diff != "" {
		t.Errorf("overview: %v\n%s", err, diff)
	}

	for first, err := range c.Stream(t.Context(), overview.Follow, overview.Query{Follow: true}) {
		if diff := cmp.Diff(s.overview, first, same); err != nil || diff != "" {
			t.Errorf("followed overview: %v\n%s", err, diff)
		}
		break
	}

	q := overview.ItemQuery{
		Search: "lake & house", States: []pinset.State{pinset.StateShortOfCopies, pinset.StateNoCopyOnline}, Here: true, Peer: testPeer("x"), Holder: testPeer("y"),
		Order: overview.ItemsLargest, Before: time.Unix(1e9, 0).UTC(), Offset: 100, Limit: 20,
	}
	page, err := c.Call(t.Context(), overview.ListItems, q)
	if diff := cmp.Diff(s.overview.Fetching, page.Items, same); err != nil || diff != "" || page.Total != 1 {
		t.Errorf("items: %+v, %v\n%s", page, err, diff)
	}
	if diff := cmp.Diff(q, s.itemQuery); diff != "" {
		t.Errorf("query: %s", diff)
	}
	if status, _, body := ask(t, http.DefaultClient, "GET", s.tcp+"/items?state=gone", "Authorization: Bearer alice"); status != http.StatusBadRequest {
		t.Errorf("unknown state: %d, %+v", status, body)
	}

	if o, err := alice.Get(t.Context(), overview.Get); err != nil || len(o.Fetching) > 0 {
		t.Errorf("one owner's overview: %+v, %v", o, err)
	}
	if _, err := alice.Call(t.Context(), overview.ListItems, overview.ItemQuery{}); err != nil || !s.itemQuery.Owned || s.itemQuery.Owner != "alice" {
		t.Errorf("one owner's items: %+v, %v", s.itemQuery, err)
	}
	if it, err := alice.Call(t.Context(), overview.GetItem, overview.OneItem{CID: testCID("x")}); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("another owner's item: %+v, %v", it, err)
	}
}
