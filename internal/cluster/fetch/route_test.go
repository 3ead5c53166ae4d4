package fetch_test

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/fetch/uplink"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

// farNetwork puts all members into other homes, except for one.
type farNetwork struct {
	fetch.Network
	nearby peer.ID
}

func (n farNetwork) Ping(_ context.Context, id peer.ID) (time.Duration, error) {
	if id == n.nearby {
		return time.Millisecond, nil
	}
	return 40 * time.Millisecond, nil
}

// farConfig returns the configuration of a member that has all that its node has pinned.
func farConfig(p *memberstest.Peer, nearby peer.ID) fetch.Config {
	return fetch.Config{
		Self: p.ID(), Clock: p.Monotonic, Log: slog.New(slog.DiscardHandler), State: p.State, Node: p.Node, Network: farNetwork{p.Net, nearby},
		Local: uplink.LocalConfig{Holds: func(ctx context.Context, k cid.Cid) bool {
			_, err := p.Node.DAGSize(ctx, k, pinset.Recursive)
			return err == nil
		}},
	}
}

func TestRoute(t *testing.T) {
	const large = 1 << 20
	for _, row := range []struct {
		why    string
		size   uint64
		before int // number of items of the same size just before
		have   []int
		nearby int // 0 for nobody
		want   []int
	}{
		{why: "only members in other homes have it", size: large, have: []int{1, 2}, want: []int{1, 2}},
		{why: "only members in other homes have it", size: large, have: []int{1}, nearby: 2, want: []int{1}},
		{why: "a member nearby has it", size: large, have: []int{1, 2}, nearby: 2},
		{why: "few bytes wait, or its size is not known", size: 1000, have: []int{1}},
		{why: "few bytes wait, or its size is not known", have: []int{1}},
		{why: "few bytes wait, or its size is not known", size: 400_000, have: []int{1}},
		{why: "only members in other homes have it", size: 400_000, before: 1, have: []int{1}, want: []int{1}},
		{why: "only members in other homes have it", size: 50_000, before: 20, have: []int{1}, want: []int{1}},
		{why: "few bytes wait, or its size is not known", size: 10_000, before: 100, have: []int{1}},
		{why: "no member has all of it", size: large},
		{why: "the node has it, or cannot store a copy", size: large, have: []int{0, 1}},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := memberstest.New(t, 3)
			var ms []*member
			for _, p := range r.Peers {
				ms = append(ms, &member{Peer: p, Fetcher: fetch.New(p.Members, farConfig(p, r.IDs.ID(row.nearby)))})
				defer ms[len(ms)-1].StopBackground()
			}
			k := memberstest.CID(1)
			for _, i := range row.have {
				k = ms[i].add(t, []byte("data"))
			}
			var want []peer.ID
			for _, i := range row.want {
				want = append(want, r.IDs.ID(i))
			}

			for i := range row.before {
				ms[0].Route(t.Context(), memberstest.CID(2+i), row.size, nil)
			}
			got, why := ms[0].Route(t.Context(), k, row.size, []peer.ID{r.IDs.ID(1), r.IDs.ID(2)})
			slices.Sort(got)
			slices.Sort(want)
			if why != row.why || !slices.Equal(got, want) {
				t.Errorf("%+v: got %v, because %s", row, got, why)
			}
		})
	}
}
