package httpapi

import (
	"context"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/api/client/clienttest"
	"github.com/pinfold/pinfold/pinset"
)

// TestPinUpdate checks that a pin can replace another one. The new pin gets the options
// of the old pin, except those that the request sets. The old pin is removed only when
// enough members hold the new one.
func TestPinUpdate(t *testing.T) {
	s := serve(t, Config{})
	c := client.New(s.socket, "")
	defer c.Close()
	old := pinset.Pin{CID: testCID("old"), Owner: "bob", Name: "site", Replication: pinset.Replication{Min: 2, Max: 3}, Tags: []string{"eu"},
		Priority: pinset.PriorityBulk, Metadata: map[string]string{"k": "v"}, Size: 7}
	stored, err := clienttest.Pin(t.Context(), c, old, "")
	if err != nil {
		t.Fatal(err)
	}

	update := func(id, from cid.Cid, more string) (pinset.Pin, error) {
		p, err := c.PinWith(t.Context(), id.String(), query(t, "owner=bob&pin-update="+from.String()+more))
		return p.Pin, err
	}
	next := testCID("new")
	_, err = update(next, old.CID, "&name=site+2&tags=&unpin=true&wait-timeout=50ms")
	if pinset.KindOf(err) != pinset.KindTimeout {
		t.Errorf("nobody holds the new one: %v, want a timeout", err)
	}
	if _, _, err := c.PinOf(t.Context(), old.CID, "bob"); err != nil {
		t.Errorf("the old pin is removed before the new one is held: %v", err)
	}

	s.fake.mu.Lock()
	s.fake.copies = 2
	s.fake.mu.Unlock()
	got, err := update(next, old.CID, "&name=site+2&tags=&unpin=true")
	if err != nil {
		t.Fatal(err)
	}

	want := old.ForCID(next)
	want.PlacementKey = allocation.PlacementKeyOf(old)
	want.Item = stored.ID()
	want.Number = 1
	want.Name = "site 2"
	want.Rescued = true
	if diff := cmp.Diff(want, got, same, cmpopts.IgnoreFields(pinset.Pin{}, "Created")); diff != "" {
		t.Errorf("the new pin (-want +got)\n%s", diff)
	}
	if _, _, err := c.PinOf(t.Context(), old.CID, "bob"); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("the old pin: %v, want it removed", err)
	}
	if got, err = update(testCID("third"), next, "&priority=high"); err != nil || got.Name != "site 2" || got.Priority != pinset.PriorityHigh {
		t.Errorf("without unpin: %+v, %v", got, err)
	}
	if _, _, err := c.PinOf(t.Context(), next, "bob"); err != nil {
		t.Errorf("the old pin is removed without unpin: %v", err)
	}
	if _, err := update(testCID("third"), testCID("nothing"), ""); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("of a CID that is not pinned: %v", err)
	}
}

// TestPinningAgainKeepsOtherOptions checks requests with merge=true. Such a request
// changes only the options that it contains, and the response lists the changed options.
func TestPinningAgainKeepsOtherOptions(t *testing.T) {
	s := serve(t, Config{})
	c := client.New(s.socket, "")
	defer c.Close()
	old := pinset.Pin{CID: testCID("x"), Name: "holiday", Replication: pinset.Replication{Min: 1, Max: 4}, Tags: []string{"ssd"}, Include: []peer.ID{testPeer("bob")},
		Metadata: map[string]string{"k": "v"}, Priority: pinset.PriorityHigh, ExpireAt: time.Now().Add(time.Hour).UTC().Truncate(time.Second), Mode: pinset.Direct, Rescued: true}
	for _, tc := range []struct {
		query   string
		want    func(p *pinset.Pin)
		changed string
	}{
		{"", func(p *pinset.Pin) {}, ""},
		{"mode=recursive", func(p *pinset.Pin) { p.Mode = pinset.Recursive }, "mode"},
		{"name=winter", func(p *pinset.Pin) { p.Name = "winter" }, "name"},
		{"name=&tags=&user-allocations=&priority=&expire-in=0", func(p *pinset.Pin) {
			p.Name = ""
			p.Tags = nil
			p.Include = nil
			p.Priority = pinset.PriorityNormal
			p.ExpireAt = time.Time{}
		}, "name tags user-allocations priority expire-at"},
		{"meta-a=b", func(p *pinset.Pin) { p.Metadata = map[string]string{"a": "b"} }, "meta"},
		{"replication-max=5", func(p *pinset.Pin) { p.Replication.Max = 5 }, "replication"},
		{"replication-max=4", func(p *pinset.Pin) {}, ""},
		{"replication=0", func(p *pinset.Pin) { p.Replication = pinset.Replication{} }, "replication"},
	} {
		clear(s.pins)
		s.pins[old.Key()] = old
		got, err := c.PinWith(t.Context(), old.CID.String(), query(t, "merge=true&"+tc.query))
		want := old
		tc.want(&want)
		if diff := cmp.Diff(want, got.Pin, same, cmpopts.IgnoreFields(pinset.Pin{}, "Created")); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got)\n%s", tc.query, err, diff)
		}
		if strings.Join(got.Changed, " ") != tc.changed || got.Changed == nil {
			t.Errorf("%s: changed %q, want %q", tc.query, got.Changed, tc.changed)
		}
	}

	clear(s.pins)
	got, err := c.PinWith(t.Context(), old.CID.String(), query(t, "merge=true&replication-min=1"))
	if err != nil || got.Changed != nil || got.Replication != (pinset.Replication{Min: 1, Max: 3}) {
		t.Errorf("a new pin: %+v, %v", got, err)
	}

	old.ExpireAt = time.Now().Add(-time.Hour).UTC().Truncate(time.Second)
	s.pins[old.Key()] = old
	got, err = c.PinWith(t.Context(), old.CID.String(), query(t, "merge=true"))
	if err != nil || got.Changed != nil || !got.ExpireAt.IsZero() {
		t.Errorf("an expired pin that is not removed yet: %+v, %v, want a new pin", got, err)
	}
}

// TestPinningAgainWithoutNameKeepsName checks a request of ipfs-cluster-ctl, which always sends
// all options.
func TestPinningAgainWithoutNameKeepsName(t *testing.T) {
	s := serve(t, Config{})
	c := client.New(s.socket, "")
	defer c.Close()
	old := pinset.Pin{CID: testCID("x"), Name: "holiday"}
	s.pins[old.Key()] = old
	for options, want := range map[string]string{"name=&mode=recursive&replication-min=2&replication-max=3": "holiday", "name=&merge=true": "", "name=winter": "winter"} {
		if got, err := c.PinWith(t.Context(), old.CID.String(), query(t, options)); err != nil || got.Name != want {
			t.Errorf("%s: name %q, %v, want %q", options, got.Name, err, want)
		}
		s.pins[old.Key()] = old
	}
}

func TestAdoptNeedsAnAdmin(t *testing.T) {
	s := serve(t, Config{})
	var adopted []cid.Cid
	admin, pinner := client.New(s.socket, ""), client.New(s.tcp, "pinner")
	defer admin.Close()
	defer pinner.Close()

	p := pinset.Pin{CID: testCID("x")}
	adopt := url.Values{"adopt": {"true"}}
	s.fake.adopt = func(_ context.Context, c cid.Cid) error { adopted = append(adopted, c); return nil }
	if _, err := pinner.PinWith(t.Context(), p.CID.String(), adopt); pinset.KindOf(err) != pinset.KindForbidden || len(adopted) > 0 {
		t.Errorf("with scope pin: %v, adopted %v", err, adopted)
	}
	if _, _, err := admin.PinOf(t.Context(), p.CID, ""); pinset.KindOf(err) != pinset.KindNotFound {
		t.Error("what was forbidden is pinned")
	}
	if _, err := admin.PinWith(t.Context(), p.CID.String(), adopt); err != nil || len(adopted) != 1 {
		t.Errorf("as an admin: %v, adopted %v", err, adopted)
	}
}

func TestQueueThroughTheClient(t *testing.T) {
	s := serve(t, Config{})
	admin, alice := client.New(s.socket, ""), client.New(s.tcp, "alice")
	defer admin.Close()
	defer alice.Close()

	turn := func(owner string) pinset.QueueItem {
		return pinset.QueueItem{CID: testCID(owner).String(), Owner: owner, Priority: "high", Lane: "new", Status: "pinning", Since: time.Unix(9, 0).UTC(), Blocks: 3,
			Bytes: 10, Size: 50, Rate: 4, Left: 10 * time.Second, Attempts: 1, Retry: time.Unix(99, 0).UTC(), Error: "why"}
	}
	most := 0
	full := pinset.Queue{Running: []pinset.QueueItem{turn("alice"), turn("bob")}, Ready: []pinset.QueueItem{turn("bob")}, Later: []pinset.QueueItem{turn("alice")},
		Lanes: []pinset.Lane{{Name: "new", Count: 4}}, Waiting: 4, Delayed: 5}
	s.fake.queue = func(_ context.Context, n int) (pinset.Queue, error) { most = n; return full, nil }
	got, err := admin.Queue(t.Context(), 3)
	if diff := cmp.Diff(full, got, same); err != nil || diff != "" || most != 3 {
		t.Errorf("%v, limit %d\n%s", err, most, diff)
	}

	own := full
	own.Running = []pinset.QueueItem{turn("alice")}
	own.Ready = []pinset.QueueItem{}
	got, err = alice.Queue(t.Context(), 3)
	if diff := cmp.Diff(own, got, same); err != nil || diff != "" {
		t.Errorf("alice's: %v\n%s", err, diff)
	}
	if _, err := admin.Queue(t.Context(), 10_000+1); err != nil || most != 10_000 {
		t.Errorf("limit = %d (%v), want it cut to 10000", most, err)
	}
}
