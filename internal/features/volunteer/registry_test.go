package volunteer

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/pinset"
)

// registryRig is a Registry, and its Host.
type registryRig struct {
	*Registry
	t        *testing.T
	contents exportdag.Contents
	root     cid.Cid
	serving  bool
	offline  atomic.Bool
}

func (r *registryRig) ServeVisits(protocol.ID, func(context.Context, peer.ID, io.Reader) ([]byte, error)) func() {
	r.serving = true
	return func() { r.serving = false }
}

func (r *registryRig) CanBeVisited() bool { return !r.offline.Load() }
func (r *registryRig) Contact() []string  { return []string{"/ip4/1.2.3.4/tcp/9096"} }

func (r *registryRig) InviteNodes([]peer.AddrInfo) []ma.Multiaddr {
	return []ma.Multiaddr{ma.StringCast("/ip4/1.2.3.5/tcp/4001"), ma.StringCast("/dns4/$(reboot)/tcp/4001")}
}

// newRegistryRig serves a list whose units have 1 GB each, and take turns among three collections.
func newRegistryRig(t *testing.T, units int) *registryRig {
	r := &registryRig{t: t}
	r.Registry = NewRegistry(RegistryConfig{Cluster: "archive", Store: dssync.MutexWrap(ds.NewMapDatastore()), Host: r, Log: slog.New(slog.DiscardHandler)})
	entries := [][]exportdag.Entry{{{}}, {{Collection: "list:art"}, {Collection: "list:art"}}, {{Collection: "list:maps"}}}
	for i := range units {
		r.contents.Units = append(r.contents.Units, exportdag.Unit{PlacementKey: pinset.PlacementKey(i), Size: 1e9})
		r.contents.Entries = append(r.contents.Entries, entries[i%3])
	}
	r.publish()
	return r
}

func (r *registryRig) publish() {
	r.root, _ = exportdag.Format.Sum(r.root.Bytes())
	if err := r.Serve(r.t.Context(), r.root, r.contents); err != nil {
		r.t.Fatal(err)
	}
}

func (r *registryRig) newcomer(nickname string) checkIn {
	key, err := identity.NewKey()
	if err != nil {
		r.t.Fatal(err)
	}
	return checkIn{key: key, nickname: nickname, cluster: "archive", root: r.root}
}

func (r *registryRig) request(c checkIn, time int64, have bitset) []byte {
	raw, err := c.seal(claims{time: time, claim: have, have: have})
	if err != nil {
		r.t.Fatal(err)
	}
	return raw
}

func (r *registryRig) send(from peer.ID, request io.Reader) (bitset, error) {
	answer, err := r.handle(r.t.Context(), from, request)
	if err != nil {
		return nil, err
	}
	return readAnswer(answer, len(r.contents.Units))
}

func (r *registryRig) tryReport(c checkIn, time int64, rows ...int) error {
	_, err := r.send(c.key.ID(), bytes.NewReader(r.request(c, time, bitsetOf(len(r.contents.Units), rows...))))
	return err
}

func (r *registryRig) report(c checkIn, time int64, rows ...int) {
	r.t.Helper()
	if err := r.tryReport(c, time, rows...); err != nil {
		r.t.Fatal(err)
	}
}

func (r *registryRig) storedBytes() (n int) {
	for e, err := range ds.QueryIter(r.t.Context(), r.cfg.Store, query.Query{}) {
		if err != nil {
			r.t.Fatal(err)
		}
		n += len(e.Value)
	}
	return n
}

func (r *registryRig) summarise() (pinset.VolunteerSums, string) {
	sums, page, err := r.Summarise(r.t.Context(), "Town archive", "/ipns/archive.example.org", r.contents)
	if err != nil {
		r.t.Fatal(err)
	}
	return sums, string(page)
}

func TestInvalidCheckInsAreNotStored(t *testing.T) {
	r := newRegistryRig(t, 12)
	ann := r.newcomer("ann")
	none := newBitset(12)
	changed := func(change func(*checkIn)) []byte {
		c := ann
		change(&c)
		return r.request(c, 1, none)
	}

	before := r.storedBytes()
	for name, request := range map[string][]byte{
		"empty":                    nil,
		"cut off":                  r.request(ann, 1, none)[:100],
		"changed after signing":    bytes.Replace(r.request(ann, 1, none), []byte("ann"), []byte("eve"), 1),
		"of another volunteer":     r.request(r.newcomer(""), 1, none),
		"for another cluster":      changed(func(c *checkIn) { c.cluster = "other" }),
		"for an unknown list":      changed(func(c *checkIn) { c.root = cid.Undef }),
		"long nickname":            changed(func(c *checkIn) { c.nickname = strings.Repeat("a", maxNickname+1) }),
		"escape code in nickname":  changed(func(c *checkIn) { c.nickname = "\x1b[2J" }),
		"too few bits":             r.request(ann, 1, newBitset(8)),
		"a bit after the last one": r.request(ann, 1, bitsetOf(16, 12)),
		"expands to a megabyte":    r.request(ann, 1, newBitset(8e6)),
	} {
		if needed, err := r.send(ann.key.ID(), bytes.NewReader(request)); err == nil || r.storedBytes() != before {
			t.Errorf("%s: send = %v, %v, with %v bytes stored; want an error, and still %v", name, needed, err, r.storedBytes(), before)
		}
	}

	huge := &io.LimitedReader{R: rand.Reader, N: 1 << 30}
	if _, err := r.send(ann.key.ID(), huge); err == nil || 1<<30-huge.N > 5000 {
		t.Errorf("read %d bytes of a huge request: %v", 1<<30-huge.N, err)
	}
}

func TestReplayedCheckInChangesNothing(t *testing.T) {
	r := newRegistryRig(t, 3)
	ann := r.newcomer("")
	r.report(ann, 1, 0, 1)
	r.report(ann, 2, 0)

	if err := r.tryReport(ann, 1, 0, 1); !errors.Is(err, refusedOld) {
		t.Errorf("error = %v, want %v", err, refusedOld)
	}
	if sums, _ := r.summarise(); sums.Once != 1e9 {
		t.Errorf("Once = %v, want 1e9", sums.Once)
	}
}

func TestCheckInForAnOlderListGetsTheNewest(t *testing.T) {
	r := newRegistryRig(t, 3)
	ann := r.newcomer("")
	r.publish()
	if err := r.tryReport(ann, 1); !errors.Is(err, newerList{r.root}) {
		t.Errorf("error = %v, want %v", err, newerList{r.root})
	}
}

func TestThousandsOfCheckInsLeaveRoomForKnownVolunteers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegistryRig(t, 3)
		ann, eve := r.newcomer(""), r.newcomer("")
		r.report(ann, 1)
		r.report(eve, 1)

		read := 0
		for i := range 5000 {
			request := strings.NewReader("?")
			_, _ = r.send([]peer.ID{eve.key.ID(), peerNamed(fmt.Sprint(i))}[i%2], request)
			read += 1 - request.Len()
		}
		if read > requestsPerHour/2+preferredPerDay || len(r.limits.preferred) > 1 {
			t.Errorf("read %d requests, and remembers %d senders", read, len(r.limits.preferred))
		}
		r.report(ann, 2)

		time.Sleep(time.Hour)
		r.report(r.newcomer(""), 1)
	})
}

func TestKnownVolunteersHaveALimitToo(t *testing.T) {
	var limits requestLimits
	for i := range maxVolunteers {
		done, ok := limits.admit(peerNamed(fmt.Sprint(i)), true, firstCheckIn)
		if ok != (i < requestsPerHour) {
			t.Fatalf("request %d is admitted: %v", i, ok)
		}
		if ok {
			done()
		}
	}
}

func TestSlowStrangersDelayNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegistryRig(t, 3)
		ann := r.newcomer("")
		r.report(ann, 1)

		silent, end := io.Pipe()
		defer end.Close()
		var waiting atomic.Int32
		for i := range 100 {
			waiting.Add(1)
			go func() {
				_, _ = r.send(peerNamed(fmt.Sprint(i)), silent)
				waiting.Add(-1)
			}()
		}
		synctest.Wait()

		if n := waiting.Load(); n != requestsAtOnce/2 {
			t.Errorf("%d requests are open", n)
		}
		r.report(ann, 2)
		r.publish()
	})
}

func TestStoppedRegistryAnswersNobodyAndKeepsNothing(t *testing.T) {
	r := newRegistryRig(t, 3)
	ann := r.newcomer("")
	r.report(ann, 1, 0)

	if err := r.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := r.tryReport(ann, 2); !errors.Is(err, errNotPublishing) || r.serving || r.storedBytes() > 0 {
		t.Errorf("got %v; serving is %v, with %d bytes", err, r.serving, r.storedBytes())
	}
}

func TestSilenceCountsOnlyWhileThePublisherIsReachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegistryRig(t, 3)
		r.report(r.newcomer(""), 1, 0)
		go func() { _ = r.Run(t.Context()) }()

		r.offline.Store(true)
		time.Sleep(3*maxSilence + time.Minute)
		r.offline.Store(false)
		time.Sleep(maxSilence)
		if !r.hasVolunteers() {
			t.Error("the claim has ended early")
		}

		time.Sleep(time.Hour)
		if r.hasVolunteers() {
			t.Error("the claim has not ended")
		}
	})
}

func TestLargeCheckInFitsThroughARelay(t *testing.T) {
	const units = 400_000
	r := newRegistryRig(t, units)
	ann := r.newcomer("")
	told := claims{time: 1, claim: newBitset(units), have: newBitset(units)}
	_, _ = rand.Read(told.claim)
	_, _ = rand.Read(told.have)

	request, err := ann.seal(told)
	if err != nil || len(request) > 110_000 {
		t.Fatalf("the request has %d bytes: %v", len(request), err)
	}
	needed, err := r.send(ann.key.ID(), bytes.NewReader(request))
	if n := len(slices.Collect(needed.all())); err != nil || n != units {
		t.Errorf("%d units are needed: %v", n, err)
	}
}

func TestPageShowsSumsCollectionsAndTheCommand(t *testing.T) {
	r := newRegistryRig(t, 12)
	r.report(r.newcomer("Ann"), 1, 0, 1, 2, 3, 5, 8, 11)
	r.report(r.newcomer("<script>alert(1)</script>"), 1, 0, 2, 5, 6)
	r.report(r.newcomer(""), 1)

	_, page := r.summarise()
	for _, want := range []string{
		"3 volunteers report copies of 66 % (8 GB of 12 GB), and two copies of 25 %",
		"list:art</bdi> <span>25&nbsp;%", "1 GB of 4 GB", "--only list:art",
		"pinfold volunteer /ipns/archive.example.org", "network.bootstrap=/ip4/1.2.3.5/tcp/4001<",
	} {
		if !strings.Contains(strings.ReplaceAll(page, "\u00a0", " "), want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	for _, unwanted := range []string{"<script", "alert(", "Ann", "enough", " safe", "reboot"} {
		if strings.Contains(page, unwanted) {
			t.Errorf("the page has %q", unwanted)
		}
	}
}
