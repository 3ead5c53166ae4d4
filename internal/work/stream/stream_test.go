package stream

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

// inOrder returns n CIDs, sorted like their keys.
func inOrder(t *testing.T, n int) []cid.Cid {
	t.Helper()
	out := make([]cid.Cid, n)
	for i := range out {
		h, err := multihash.Sum([]byte{byte(i)}, multihash.SHA2_256, -1)
		if err != nil {
			t.Fatal(err)
		}
		out[i] = cid.NewCidV1(cid.Raw, h)
	}

	slices.SortFunc(out, func(a, b cid.Cid) int {
		if pinset.Key(a, "") < pinset.Key(b, "") {
			return -1
		}
		return 1
	})
	return out
}

func each[T any](values ...T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for _, v := range values {
			if !yield(v, nil) {
				return
			}
		}
	}
}

func TestReaderKeepsOrderAndCanStop(t *testing.T) {
	failed := errors.New("failed")
	a := Start(func(yield func(int, error) bool) {
		for i := range 3000 {
			yield(i, nil)
		}
		yield(0, failed)
	})

	for i := range 3000 {
		if v := a.Peek(); v == nil || *v != i || a.Err != nil {
			t.Fatalf("element %d: %v, %v", i, v, a.Err)
		}
		a.Skip()
	}

	if v := a.Peek(); v != nil || a.Err != failed {
		t.Errorf("after the end: %v, %v", v, a.Err)
	}
	a.Stop()
	b := Start(func(yield func(int, error) bool) {
		for i := 0; yield(i, nil); i++ {
		}
	})
	if v := b.Peek(); *v != 0 {
		t.Errorf("first %d", *v)
	}
	b.Stop()
}

func TestGroupByCID(t *testing.T) {
	c := inOrder(t, 2)
	var got []int
	for group, err := range GroupByCID(each(pinset.Pin{CID: c[0]}, pinset.Pin{CID: c[0], Owner: "alice"}, pinset.Pin{CID: c[1]})) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, len(group))
	}
	if want := []int{2, 1}; !slices.Equal(got, want) {
		t.Errorf("groups of %v, want %v", got, want)
	}
}

// Only the time until the next element counts.
func TestIdleTimeout(t *testing.T) {
	for _, tc := range []struct {
		name        string
		first, then time.Duration // until each element
		taking      time.Duration // what each is worked on
		want        int
		took        time.Duration
	}{
		{"each element in time, all together longer", 3 * time.Second, 3 * time.Second, 0, 3, 9 * time.Second},
		{"the consumer is slow", time.Second, time.Second, time.Minute, 3, 3*time.Second + 3*time.Minute},
		{"nothing comes", time.Hour, 0, 0, 0, 5 * time.Second},
		{"it stands still", time.Second, time.Hour, 0, 1, 6 * time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, end := context.WithCancel(t.Context())
				defer end()
				began := time.Now()
				got := 0
				for _, err := range WithIdleTimeout(5*time.Second, end, paced(ctx, tc.first, tc.then)) {
					if err != nil {
						if tc.want == 3 || pinset.KindOf(err) != pinset.KindUnavailable || !strings.Contains(err.Error(), "no answer within 5 seconds") {
							t.Errorf("error = %v, want a timeout after 5 seconds: %t", err, tc.want != 3)
						}
						break
					}
					got++
					time.Sleep(tc.taking)
				}

				if took := time.Since(began); got != tc.want || took != tc.took {
					t.Errorf("%d in %s, want %d in %s", got, took, tc.want, tc.took)
				}
			})
		})
	}
}

// paced yields three elements after some time, or the error of ctx.
func paced(ctx context.Context, first, then time.Duration) iter.Seq2[int, error] {
	return func(yield func(int, error) bool) {
		for i, d := range []time.Duration{first, then, then} {
			select {
			case <-time.After(d):
			case <-ctx.Done():
				yield(0, ctx.Err())
				return
			}
			if !yield(i, nil) {
				return
			}
		}
	}
}
