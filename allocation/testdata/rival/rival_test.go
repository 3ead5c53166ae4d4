// Package rival compares the speed of pinfold's allocation with that of ipfs-cluster
// 1.1.6 in its default configuration. It is a separate Go module, so that pinfold itself
// does not depend on ipfs-cluster.
package rival

import (
	"context"
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"github.com/ipfs-cluster/ipfs-cluster/allocator/balanced"
	"github.com/ipfs-cluster/ipfs-cluster/api"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/allocation"
)

func hash(kind string, i int) multihash.Multihash {
	sum := sha256.Sum256(fmt.Append(nil, kind, i))
	h, err := multihash.Encode(sum[:], multihash.SHA2_256)
	if err != nil {
		panic(err)
	}
	return h
}

// BenchmarkAllocate alternates between one call of ipfs-cluster's allocator and a hundred
// calls of pinfold's, so that both run under the same load. "x" is how many times faster
// pinfold is.
func BenchmarkAllocate(b *testing.B) {
	for _, n := range []int{10, 100, 1000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) { turns(b, n) })
	}
}

func turns(b *testing.B, n int) {
	members := make([]allocation.Member, n)
	metrics := api.MetricsSet{}
	for i := range members {
		id, lent := peer.ID(hash("member", i)), uint64(i%8+1)<<20
		members[i] = allocation.Member{ID: id, Cap: lent}
		for name, value := range map[string]string{"tag:group": "default", "freespace": fmt.Sprint(lent << 20)} {
			m := api.Metric{Name: name, Peer: id, Value: value, Valid: true, Weight: int64(lent << 20), Partitionable: name != "freespace"}
			m.SetTTL(time.Hour)
			metrics[name] = append(metrics[name], m)
		}
	}

	config := &balanced.Config{}
	if err := config.Default(); err != nil {
		b.Fatal(err)
	}

	rival, err := balanced.New(config)
	if err != nil {
		b.Fatal(err)
	}

	view := allocation.NewView(members, allocation.Policy{})
	view.Allocate(allocation.Item{Hash: hash("warm", 0)})

	const each = 100
	var theirs, ours time.Duration
	at := 0
	for b.Loop() {
		at++
		c := api.NewCid(cid.NewCidV1(cid.Raw, hash("pin", at)))
		began := time.Now()
		if all, err := rival.Allocate(context.Background(), c, nil, metrics, nil); err != nil || len(all) != n {
			b.Fatalf("Allocate returns %d peers, %v; want %d", len(all), err, n)
		}

		theirs += time.Since(began)
		items := make([]allocation.Item, each)
		for i := range items {
			items[i].Hash = hash("pin", at*each+i)
		}

		began = time.Now()
		for i := range items {
			if len(view.Allocate(items[i]).Holders) == 0 {
				b.Fatal("nobody")
			}
		}
		ours += time.Since(began)
	}

	b.ReportMetric(float64(theirs.Microseconds())/float64(at), "theirs-us")
	b.ReportMetric(float64(ours.Nanoseconds())/1000/each/float64(at), "ours-us")
	b.ReportMetric(each*float64(theirs)/float64(ours), "x")
}
