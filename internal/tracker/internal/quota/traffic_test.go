package quota

import (
	"testing"
	"time"

	ds "github.com/ipfs/go-datastore"
)

func TestDamagedTrafficCountersBeginAnew(t *testing.T) {
	store := ds.NewMapDatastore()
	if err := store.Put(t.Context(), trafficKey, []byte("nonsense")); err != nil {
		t.Fatal(err)
	}
	f, err := OpenTraffic(t.Context(), store, func() TrafficLimits { return TrafficLimits{} })
	if err != nil {
		t.Fatal(err)
	}
	if use := f.Use(time.Now()); use.Month != 0 {
		t.Errorf("the traffic is %s", use)
	}
}

// Traffic reserved for a fetch stays available, even if another fetch of unknown size has
// received more than was left.
func TestReservedTrafficStaysAvailable(t *testing.T) {
	f := &Traffic{limits: func() TrafficLimits { return TrafficLimits{Day: 100} }}
	now := time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)
	known := &TrafficReservation{}
	unknown := &TrafficReservation{}
	for _, tc := range []struct {
		what string
		why  string
		want bool // whether the fetch may continue
	}{
		{"the one begins", f.Reserve(now, known, FetchRequest{Size: 60}).Reason, true},
		{"the other begins", f.Reserve(now, unknown, FetchRequest{}).Reason, true},
		{"the other brings what is left", f.Received(now, unknown, 40).Reason, true},
		{"the other brings more", f.Received(now, unknown, 41).Reason, false},
		{"the one brings a part", f.Received(now, known, 30).Reason, true},
		{"the one brings nearly all", f.Received(now, known, 59).Reason, true},
		{"the one brings more", f.Received(now, known, 61).Reason, false},
	} {
		if (tc.why == "") != tc.want {
			t.Errorf("%s: reason to stop = %q, want the fetch to continue: %t", tc.what, tc.why, tc.want)
		}
	}
}

func TestRelayedDataCountsTowardsLimits(t *testing.T) {
	f := &Traffic{limits: func() TrafficLimits { return TrafficLimits{Day: 100} }}
	now := time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)
	if !f.Relayed(now, 100) || f.Relayed(now, 1) || f.May(now, nil, FetchRequest{}).Reason == "" {
		t.Error("the limit does not include relayed data")
	}
	if !f.Relayed(now.Add(24*time.Hour), 1) {
		t.Error("the limit does not end with the day")
	}
}
