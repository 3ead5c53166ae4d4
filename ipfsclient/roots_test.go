package ipfsclient

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	fetchTime = 20 * time.Millisecond
	pinTime   = 30 * time.Millisecond
	patience  = time.Minute // of the callers of Pin
)

// streamKubo is a Kubo that needs fetchTime for any number of blocks, and pinTime for a pin.
type streamKubo struct {
	t      *testing.T
	client *Client
	roots  []cid.Cid

	dead cid.Cid // nobody has this block

	refuses string // a command that fails

	blocks  sync.Map // maps the text of a CID to the data
	names   sync.Map // maps the text of a CID to the name of its pin
	lists   atomic.Uint64
	garbage atomic.Uint64
}

func newStreamKubo(t *testing.T, roots int) *streamKubo {
	s := &streamKubo{t: t}
	s.client, _ = served(t, Config{}, kubo(s.serve))
	for i := range roots {
		root := merkledag.NodeWithData(fmt.Append(nil, i))
		s.roots = append(s.roots, root.Cid())
		s.blocks.Store(root.Cid().String(), root.RawData())
	}
	return s
}

func (s *streamKubo) serve(w http.ResponseWriter, r *http.Request) {
	arg := r.FormValue("arg")
	data, _ := s.blocks.Load(arg)
	switch strings.TrimPrefix(r.URL.Path, "/api/v0/") {
	case s.refuses:
		message(http.StatusInternalServerError, "not now")(w, r)
	case "block/put":
		file, _, _ := r.FormFile("data")
		list, _ := io.ReadAll(file)
		key := fmt.Sprint("list", s.lists.Add(1))
		s.blocks.Store(key, list)
		fmt.Fprintf(w, `{"Key":%q}`+"\n", key)
	case "refs":
		time.Sleep(fetchTime)
		list, _ := merkledag.DecodeProtobuf(data.([]byte))
		for _, link := range list.Links() {
			s.fetch(r.Context(), link.Cid.String())
			fmt.Fprintf(w, `{"Ref":%q}`+"\n", link.Cid)
			w.(http.Flusher).Flush()
		}
	case "block/get":
		s.fetch(r.Context(), arg)
		_, _ = w.Write(data.([]byte))
	case "block/stat":
		message(http.StatusInternalServerError, "block was not found locally (offline)")(w, r)
	case "pin/ls":
		if name, ok := s.names.Load(arg); ok {
			fmt.Fprintf(w, `{"Cid":%q,"Type":"recursive","Name":%q}`+"\n", arg, name)
		} else {
			nothingPinned(w, r)
		}
	case "pin/add":
		s.fetch(r.Context(), arg)
		if wait.Sleep(r.Context(), pinTime) == nil {
			s.names.Store(arg, r.FormValue("name"))
			fmt.Fprintf(w, `{"Pins":[%q]}`+"\n", arg)
		}
	}
}

func (s *streamKubo) fetch(ctx context.Context, k string) {
	if k == s.dead.String() {
		<-ctx.Done()
	}
}

func (s *streamKubo) options() pinset.PinOptions {
	return pinset.PinOptions{Name: "ours", LeftGarbage: func(bytes uint64) { s.garbage.Add(bytes) }}
}

// pinAll begins the pins of all roots at the same time, in their order. It returns their errors, and
// the time of the slowest one that has succeeded.
func (s *streamKubo) pinAll(opts pinset.PinOptions) (failed map[cid.Cid]error, slowest time.Duration) {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	failed = map[cid.Cid]error{}
	began := time.Now()

	var mu sync.Mutex
	var pinning sync.WaitGroup
	for _, k := range s.roots {
		pinning.Go(func() {
			err := s.client.fetchAndPin(ctx, k, opts)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed[k] = err
			} else {
				slowest = time.Since(began)
			}
		})
		synctest.Wait()
	}

	pinning.Wait()
	return failed, slowest
}

func TestRootsOfAStreamComeInBatches(t *testing.T) {
	const many = streamPins + 2*maxBatch
	asIs := func(*streamKubo, *pinset.PinOptions) {}
	for _, tc := range []struct {
		name    string
		pins    int
		change  func(*streamKubo, *pinset.PinOptions)
		lists   uint64
		slowest time.Duration
	}{
		{"a few pins wait for nothing", streamPins, asIs, 0, pinTime},
		{"full batches go at once", many, asIs, 2, fetchTime + pinTime},
		{"a smaller one goes when the node runs out of work", streamPins + minBatch, asIs, 1, fetchTime + 2*pinTime},
		{"a single root gets no list", streamPins + 1, asIs, 0, 2 * pinTime},
		{"the caller allows no garbage", many, func(_ *streamKubo, o *pinset.PinOptions) { o.LeftGarbage = nil }, 0, pinTime},
		{"the quota is near", many, func(_ *streamKubo, o *pinset.PinOptions) { o.Reserve = func(uint64) bool { return true } }, 0, pinTime},
		{"an ipfs-cluster would pin the list", many, func(s *streamKubo, _ *pinset.PinOptions) { s.client.ipfsCluster.Store(true) }, 0, pinTime},
		{"an earlier failure is forgotten", many, func(s *streamKubo, _ *pinset.PinOptions) { s.client.stream.failed = time.Now().Add(-batchPause) }, 2, fetchTime + pinTime},
		{"no batch follows one that has failed", many, func(s *streamKubo, _ *pinset.PinOptions) { s.refuses = "refs" }, 1, pinTime},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStreamKubo(t, tc.pins)
				opts := s.options()
				tc.change(s, &opts)

				failed, slowest := s.pinAll(opts)
				if len(failed) > 0 {
					t.Errorf("pins have failed: %v", failed)
				}
				if slowest != tc.slowest {
					t.Errorf("the slowest pin took %v, want %v", slowest, tc.slowest)
				}
				if got := s.lists.Load(); got != tc.lists {
					t.Errorf("lists = %d, want %d", got, tc.lists)
				}
				if got, want := s.garbage.Load(), tc.lists*fileUnit; got != want {
					t.Errorf("garbage = %d bytes, want %d", got, want)
				}
			})
		})
	}
}

func TestBatchGetsPastADeadCID(t *testing.T) {
	for i := range maxBatch {
		synctest.Test(t, func(t *testing.T) {
			s := newStreamKubo(t, streamPins+maxBatch)
			s.dead = s.roots[streamPins+i]

			failed, slowest := s.pinAll(s.options())
			if len(failed) != 1 || failed[s.dead] == nil {
				t.Errorf("failed pins: %v, want the dead one", failed)
			}
			if limit := batchTimeout + pinTime; slowest > limit {
				t.Errorf("the slowest pin took %v, want at most %v", slowest, limit)
			}
		})
	}
}

func TestStreamPinsNothingThatIsTooLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStreamKubo(t, streamPins+maxBatch)
		opts := s.options()
		opts.Announced = func(uint64) bool {
			time.Sleep(pinTime)
			return false
		}
		if failed, _ := s.pinAll(opts); len(failed) != len(s.roots) {
			t.Errorf("%d pins were refused, want all %d", len(failed), len(s.roots))
		}
	})
}

func TestLongDownloadsAreNoStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s pinStream
		for range streamPins {
			s.enter(testCID)
		}
		time.Sleep(2 * streamAge)
		if root, _ := s.enter(testCID); root != nil {
			t.Error("a single pin waits for a batch")
		}
	})
}
