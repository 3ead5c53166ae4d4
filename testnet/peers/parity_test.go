//go:build secondtier

package peers_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

func TestMissingFileCostsItsSpanAndNotItsShard(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		const count, size, step = 200, 4000, 25
		folder := map[string]files.Node{}
		data := daemontest.Noise(1, count*size)
		for i := range count {
			folder[fmt.Sprintf("%03d", i)] = files.NewBytesFile(data[i*size:][:size])
		}

		c := &coded{Rig: daemontest.New(t, 0, nil)}
		c.keep(6, nil, files.NewMapDirectory(folder), pinset.Pin{Raid: pinset.UsualRaid})
		for round, off := range c.Peers[1:] {
			lying(off).Stop()
			before := c.Net.Carried()
			for i := round; i < count; i += step {
				body, _, err := c.Peers[0].Read(t.Context(), fmt.Sprintf("%s/%03d", c.root, i))
				if err != nil {
					t.Fatal(err)
				}
				if got := daemontest.Must(io.ReadAll(body)); !bytes.Equal(got, data[i*size:][:size]) {
					t.Errorf("file %d has other bytes", i)
				}
				body.Close()
			}

			if got, most := c.Net.Carried()-before, int64(count/step*size*6); got > most {
				t.Errorf("round %d: %d bytes of traffic, want at most %d", round, got, most)
			}
			lying(off).Start()
		}
	})
}

type heldShard struct {
	parts.Shard
	holder *daemontest.Peer
}

// largestStripe returns the shards, by their numbers, of the stripe whose first shard is largest.
func (c *coded) largestStripe(t *testing.T) (largest map[int]heldShard) {
	stripes := map[string]map[int]heldShard{}
	for _, p := range c.Peers {
		for pin, err := range p.Node.Pins(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			s, err := parts.DecodeShard(daemontest.Must(p.Node.LocalBlock(t.Context(), pin.CID)))
			if err != nil {
				continue // a part of the index
			}
			if stripes[s.Stripe] == nil {
				stripes[s.Stripe] = map[int]heldShard{}
			}
			stripes[s.Stripe][s.Number] = heldShard{s, p}
		}
	}

	for _, shards := range stripes {
		if shards[1].Size() > largest[1].Size() {
			largest = shards
		}
	}
	return largest
}

func TestBadBlocksAtDifferentOffsetsAreRepaired(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		c := newFileOn(t, daemontest.New(t, 0, nil), 4, "", pinset.Pin{Raid: 3<<8 | 1})
		time.Sleep(2 * time.Minute) // the first samples have been read

		shards := c.largestStripe(t)
		first, second := shards[1], shards[2]
		holders := map[cid.Cid]*daemontest.Peer{
			first.Entries[len(first.Entries)-1].CID: first.holder,
			second.Entries[0].CID:                   second.holder,
		}
		for k, p := range holders {
			lying(p).Lose(k)
		}

		if err := c.read(shards[4].holder); err != nil {
			t.Fatal(err)
		}
		for k, p := range holders {
			kubotest.Eventually(t, daemontest.Timeout, "the holder has replaced its block", func() error {
				time.Sleep(5 * time.Second)
				_, err := p.Node.LocalBlock(t.Context(), k)
				return err
			})
		}
		c.awaitCopies(2)
	})
}

func TestEveryFrontEndReadsACodedPinWithTwoMembersOff(t *testing.T) {
	t.Parallel()
	stranger := kubotest.Start(t)
	c := &coded{Rig: daemontest.NewOverTCP(t, 0, nil), data: daemontest.Noise(1, 1_500_000)}
	c.keep(6, map[string]string{"node.listen": daemontest.AnyPort, "gateway.listen": "127.0.0.1:0"}, files.NewBytesFile(c.data), pinset.Pin{Raid: pinset.UsualRaid})
	shares := daemontest.Must(c.Peers[0].Call(t.Context(), gateway.AddShare, api.BodyOf(gateway.ShareRequest{Path: c.root.String()})))
	c.lose(t, 2, false)

	download := func(frontEnd, url string, header http.Header) {
		req := daemontest.Must(http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil))
		req.Header = header
		resp := daemontest.Must(http.DefaultClient.Do(req))
		defer resp.Body.Close()
		if got, err := io.ReadAll(resp.Body); err != nil || !bytes.Equal(got, c.data) {
			t.Errorf("%s: status %d, %d of %d bytes: %v", frontEnd, resp.StatusCode, len(got), len(c.data), err)
		}
	}

	download("the owner's gateway", c.Peers[0].Daemon.StartInfo(t.Context()).Gateway+"/ipfs/"+c.root.String(), nil)
	download("a share link", shares.Shares[0].URL, http.Header{"X-Forwarded-For": {"192.0.2.1"}})

	c.SetPolicy("public", "true")
	stranger.Run("swarm", "connect", c.Peers[0].AwaitNode(t, 1)[0])
	if got, err := daemontest.KuboCat(t, stranger, c.root.String(), 2*time.Minute, io.Discard); err != nil || !bytes.Equal(got, c.data) {
		t.Errorf("the cluster's node: %d of %d bytes: %v", len(got), len(c.data), err)
	}
}
