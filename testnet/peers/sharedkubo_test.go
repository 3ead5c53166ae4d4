//go:build secondtier

package peers_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

var (
	sharedSeed  = flag.Uint64("shared.seed", 1, "seed of TestTwoClustersShareOneKubo")
	sharedSteps = flag.Int("shared.steps", 60, "number of steps of TestTwoClustersShareOneKubo")
)

// sharedKubo is a Kubo that two clusters and its owner use. Each cluster has one member, so data
// that Kubo deletes is gone.
type sharedKubo struct {
	t        *testing.T
	node     *ipfsclient.Client
	clusters [2]*daemontest.Rig
	items    []*sharedItem
}

type sharedItem struct {
	cid      cid.Cid
	content  []byte
	clusters [2]bool // which clusters have pinned it
	owner    bool
}

func (it *sharedItem) isWanted() bool { return it.owner || it.clusters[0] || it.clusters[1] }

func (it *sharedItem) file() files.Directory {
	return files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(it.content)})
}

func (s *sharedKubo) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// store puts an item on the node without a pin, as its owner would.
func (s *sharedKubo) store(it *sharedItem) {
	for added, err := range s.node.Add(s.t.Context(), it.file(), pinset.AddOptions{CIDVersion: 1, RawLeaves: new(true)}, "") {
		s.must(err)
		it.cid = added.CID
	}
}

// pin returns when the cluster says that it holds the item.
func (s *sharedKubo) pin(cluster int, it *sharedItem, upload bool) error {
	p := s.clusters[cluster].Peers[0]
	ctx := s.t.Context()
	if upload {
		for _, err := range p.Add(ctx, it.file(), url.Values{"cid-version": {"1"}, "raw-leaves": {"true"}}) {
			if err != nil {
				return err
			}
		}
	} else if _, err := p.PinWith(ctx, it.cid.String(), nil); err != nil {
		return err
	}

	it.clusters[cluster] = true
	kubotest.Eventually(s.t, tiertest.Hang, "the item is pinned", func() error {
		status, err := p.Status(ctx, it.cid, true)
		if err == nil && !slices.ContainsFunc(status.Holdings, func(h pinset.Holding) bool { return h.Status == pinset.StatusPinned }) {
			err = fmt.Errorf("holdings = %+v, want a pinned one", status.Holdings)
		}
		return err
	})
	return nil
}

// check collects garbage. The node must still have what is wanted. check returns an error if the
// node has something else.
func (s *sharedKubo) check() (extra error) {
	s.t.Helper()
	for _, err := range s.node.GC(s.t.Context()) {
		s.must(err)
	}

	for i, it := range s.items {
		_, err := s.node.DAGSize(s.t.Context(), it.cid, pinset.Recursive)
		if it.isWanted() && err != nil {
			s.t.Fatalf("item %d is lost; clusters %v, owner %v: %v", i, it.clusters, it.owner, err)
		}
		if !it.isWanted() && err == nil {
			extra = fmt.Errorf("the node still has item %d", i)
		}
		if pin, err := s.node.PinOf(s.t.Context(), it.cid); it.owner && pin.Name != "the owner's" {
			s.t.Fatalf("the owner's pin of item %d is now %+v, %v", i, pin, err)
		}
	}
	return extra
}

// step makes one random change, in one of the given clusters or in all at the same moment.
func (s *sharedKubo) step(rnd *rand.Rand, clusters []int) {
	i := rnd.IntN(len(s.items))
	it := s.items[i]
	if rnd.IntN(2) == 0 {
		clusters = []int{clusters[rnd.IntN(len(clusters))]}
	}
	if rnd.IntN(8) == 0 {
		if !it.owner {
			s.store(it)
			s.must(s.node.Pin(s.t.Context(), it.cid, pinset.PinOptions{Name: "the owner's"}))
			it.owner = true
		} else {
			s.must(s.node.Unpin(s.t.Context(), it.cid, pinset.Recursive))
			it.owner = false
		}
		s.t.Logf("item %d: the owner wants it: %v", i, it.owner)
		return
	}

	s.store(it)
	var wg sync.WaitGroup
	var errs [2]error
	for _, c := range clusters {
		upload := rnd.IntN(2) == 0
		s.t.Logf("item %d: cluster %d wants it: %v (upload: %v)", i, c, !it.clusters[c], upload)
		wg.Go(func() {
			if it.clusters[c] {
				it.clusters[c] = false
				_, errs[c] = s.clusters[c].Peers[0].Unpin(s.t.Context(), pinset.Removal{CID: it.cid, Force: true})
			} else {
				errs[c] = s.pin(c, it, upload)
			}
		})
	}

	wg.Wait()
	s.must(errors.Join(errs[:]...))
}

// Kubo has one pin for a CID. If both clusters took it for their own, one would delete the other's only copy.
func TestTwoClustersShareOneKubo(t *testing.T) {
	t.Parallel()
	kubo := kubotest.Start(t)
	node, err := ipfsclient.New(ipfsclient.Config{API: kubo.API})
	s := &sharedKubo{t: t, node: node}
	s.must(err)
	for i := range s.clusters {
		s.clusters[i] = &daemontest.Rig{T: t}
		s.clusters[i].Join(map[string]string{"tracker.keep": "0s", "ipfs.node": "kubo", "ipfs.api": kubo.API, "give": "1GB", "tracker.reserve": "1MB"})
		s.clusters[i].SetPolicy("replication", "1")
		s.clusters[i].SetPolicy("trash", "0s")
	}

	for i := range 5 {
		s.items = append(s.items, &sharedItem{content: daemontest.Noise(byte(i), 1000+i%2*300_000)})
		s.store(s.items[i])
	}

	rnd := rand.New(rand.NewPCG(*sharedSeed, 0))
	for range *sharedSteps {
		s.step(rnd, []int{0, 1})
		_ = s.check() // an unpin takes a moment
	}

	// The first cluster gets a second member, which takes over its data.
	first := s.clusters[0]
	other := kubotest.Start(t)
	kubotest.Connect(t, kubo, other)
	first.SetPolicy("replication", "1..2")
	successor := first.Join(map[string]string{"ipfs.node": "kubo", "ipfs.api": other.API, "give": "1GB", "tracker.reserve": "1MB"})
	handOver(t, first.Peers[0], successor)
	for _, it := range s.items {
		if it.clusters[0] {
			_, err := successor.PinWith(t.Context(), it.cid.String(), url.Values{"replication-min": {"1"}, "replication-max": {"2"}})
			s.must(err)
			kubotest.Eventually(t, tiertest.Hang, "the second member has a copy", func() error {
				if !strings.Contains(other.Run("pin", "ls"), it.cid.String()) {
					return errors.New("it has none")
				}
				return nil
			})
		}
		it.clusters[0] = false
	}

	kubotest.Eventually(t, tiertest.Hang, "the first member needs to keep nothing", func() error {
		result, err := first.Peers[0].PreviewLeave(t.Context())
		if err == nil && result.Needed.Copies > 0 {
			err = fmt.Errorf("preview = %+v, want no needed copies", result)
		}
		return err
	})

	_, err = first.Peers[0].Call(t.Context(), api.LeaveCluster, api.LeaveQuery{})
	s.must(err)
	<-first.Peers[0].Done
	first.Peers[0].Cancel = nil

	for range *sharedSteps / 4 {
		s.step(rnd, []int{1})
		_ = s.check()
	}
	kubotest.Eventually(t, tiertest.Hang, "the node has nothing else", s.check)
}
