package quota

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/pinset"
)

// TrafficReservation is the traffic that is reserved for one fetch.
type TrafficReservation struct {
	Bulk               bool   // the fetch can wait for the hours scheduled for large downloads
	reserved, received uint64 // numbers of bytes, guarded by the mutex of Traffic
}

// Traffic counts what the IPFS node downloads for pinfold and applies the traffic limits.
// It is safe for concurrent use, except for Save.
type Traffic struct {
	limits func() TrafficLimits
	stored stored.Value[Counter]

	mu       sync.Mutex
	used     Counter
	saved    Counter
	reserved uint64 // number of bytes that running fetches may still download
}

var trafficKey = ds.NewKey("/tracker/traffic")

// OpenTraffic reads the traffic counters from the store. Damaged ones begin again at zero.
func OpenTraffic(ctx context.Context, store ds.Datastore, limits func() TrafficLimits) (*Traffic, error) {
	f := &Traffic{limits: limits, stored: stored.CBOR[Counter](store, trafficKey)}
	var err error
	if f.used, err = f.stored.Load(ctx); err != nil {
		return nil, fmt.Errorf("read traffic: %w", err)
	}
	f.saved = f.used
	return f, nil
}

// Use returns the traffic of this day and month, with the limits.
func (f *Traffic) Use(now time.Time) TrafficUse {
	r := f.limits()
	f.mu.Lock()
	spent := f.used.At(now)
	f.mu.Unlock()
	a := r.May(now, spent, FetchRequest{Bulk: true})
	return TrafficUse{
		Today: spent.Today, Month: spent.Month, TodayLimit: r.Day, MonthLimit: r.Month, Schedule: r.Schedule.String(), Reason: a.Reason, Until: a.Retry,
	}
}

// May decides whether the traffic limits allow a fetch to start. If not, the Reason in
// the result says why. Traffic that is reserved for other fetches counts as used.
func (f *Traffic) May(now time.Time, r *TrafficReservation, a FetchRequest) Decision {
	limits := f.limits()
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mayLocked(now, limits, r, a)
}

// mayLocked is like May. The caller must hold f.mu.
func (f *Traffic) mayLocked(now time.Time, limits TrafficLimits, r *TrafficReservation, a FetchRequest) Decision {
	others := f.reserved
	if r != nil {
		others -= r.reserved
	}
	return limits.May(now, f.used.Plus(now, others), a)
}

// Reserve decides whether a fetch may start. If so, it reserves the traffic for the
// fetch.
func (f *Traffic) Reserve(now time.Time, r *TrafficReservation, a FetchRequest) Decision {
	limits := f.limits()
	f.mu.Lock()
	defer f.mu.Unlock()
	out := f.mayLocked(now, limits, r, a)
	if out.Reason == "" {
		f.setReserved(r, min(a.Size, out.Left))
		r.received = 0
	}
	return out
}

func (f *Traffic) setReserved(r *TrafficReservation, bytes uint64) {
	f.reserved += bytes - r.reserved
	r.reserved = bytes
}

// Received records how many bytes a fetch has received in total. Decision.Reason says why
// the fetch must stop, and is empty if it may continue.
func (f *Traffic) Received(now time.Time, r *TrafficReservation, bytes uint64) Decision {
	limits := f.limits()
	f.mu.Lock()
	defer f.mu.Unlock()
	if bytes > r.received {
		more := bytes - r.received
		f.used = f.used.Plus(now, more)
		f.setReserved(r, r.reserved-min(r.reserved, more))
		r.received = bytes
	}
	if r.reserved > 0 { // a fetch can use its reserved traffic, even if other fetches have received more than expected
		limits.Day = 0
		limits.Month = 0
	}
	return limits.Over(now, f.used.Plus(now, f.reserved), r.received, r.Bulk)
}

// Relayed counts data that this peer relays for other members. It reports whether the
// limits allow more.
func (f *Traffic) Relayed(now time.Time, bytes uint64) bool {
	limits := f.limits()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.used = f.used.Plus(now, bytes)
	return limits.Over(now, f.used, 0, false).Reason == ""
}

// Over returns why a running fetch must stop. Decision.Reason is empty if the fetch may
// continue.
func (f *Traffic) Over(now time.Time, r *TrafficReservation) Decision {
	f.mu.Lock()
	bytes := r.received
	f.mu.Unlock()
	return f.Received(now, r, bytes)
}

// Release ends a reservation. Other fetches can then use the traffic that this one did
// not need.
func (f *Traffic) Release(r *TrafficReservation) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.setReserved(r, 0)
}

// Save writes the counters to the store if they have changed.
func (f *Traffic) Save(ctx context.Context) error {
	f.mu.Lock()
	spent := f.used
	f.mu.Unlock()
	if spent == f.saved {
		return nil
	}
	if err := f.stored.SaveAndSync(ctx, spent); err != nil {
		return fmt.Errorf("write traffic: %w", err)
	}
	f.saved = spent
	return nil
}

// TrafficUse is the traffic of this day and month, with the limits.
type TrafficUse struct {
	Today, Month           uint64 // numbers of bytes downloaded
	TodayLimit, MonthLimit uint64 // maximum numbers of bytes, 0 means no limit
	Schedule               string
	Reason                 string    // why large downloads cannot start now, or empty if they can
	Until                  time.Time // when large downloads can start again, or zero
}

// Limits returns a text for users about the traffic limits, or "" if there are none.
func (u TrafficUse) Limits() string {
	var parts []string
	if u.TodayLimit > 0 || u.MonthLimit > 0 {
		parts = append(parts, "fetched "+u.String())
	}
	if u.Schedule != "" {
		parts = append(parts, "large downloads only at "+u.Schedule)
	}
	if u.Reason != "" {
		why := u.Reason
		if !u.Until.IsZero() && u.Until.Year() < 9999 { // a pause without an end lasts until the year 9999
			why += ", until " + u.Until.Local().Format("2006-01-02 15:04")
		}
		parts = append(parts, why)
	}
	return strings.Join(parts, "; ")
}

// String returns a text for users about the traffic of this day and month.
func (u TrafficUse) String() string {
	part := func(name string, used, of uint64) string {
		if of == 0 {
			return pinset.FormatSize(used) + " " + name
		}
		return fmt.Sprintf("%s of %s %s", pinset.FormatSize(used), pinset.FormatSize(of), name)
	}
	return part("today", u.Today, u.TodayLimit) + ", " + part("this month", u.Month, u.MonthLimit)
}
