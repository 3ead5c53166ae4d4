package fetch_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func TestDownloadWaitsForAHolderThatIsLost(t *testing.T) {
	const never = time.Hour
	content := make([]byte, 8<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content) // never fails

	for _, row := range []struct {
		name        string
		header      string // "" for a read that belongs to no download
		isLostFirst bool
		freezes     bool
		away        time.Duration
		failsAfter  time.Duration // about, or 0
	}{
		{name: "it returns", header: "a 10m", away: 9 * time.Minute},
		{name: "it thaws", header: "a 10m", freezes: true, away: 100 * time.Second},
		{name: "it stays away", header: "a 10m", away: never, failsAfter: 10 * time.Minute},
		{name: "it stays frozen", header: "a 1m", freezes: true, away: never, failsAfter: time.Minute},
		{name: "it was not online at the start", header: "a 10m", isLostFirst: true, away: never, failsAfter: 20 * time.Second},
		{name: "the gateway and the proxy do not wait", away: never, failsAfter: 20 * time.Second},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, 2)
				reader := r.Peers[0]
				defer reader.StopBackground()
				root := r.Peers[1].add(t, content)
				reader.Node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Refuse, ipfsclienttest.OpConnect)})
				lose := func() { r.Split(1) }
				if row.freezes {
					lose = func() { reader.Net.Set(1, memberstest.Hang) }
				}
				if row.isLostFirst {
					lose()
				}

				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				var board progress.Board
				if d, err := board.Download(row.header); err == nil {
					ctx = progress.WithDownload(ctx, d)
				}
				time.Sleep(time.Second)
				began := time.Now()
				defer time.AfterFunc(row.away, func() {
					r.Mu.Lock()
					clear(r.Cut)
					r.Mu.Unlock()
					reader.Net.Set(1, nil)
				}).Stop()
				said := make(chan []pinset.Work, 1)
				time.AfterFunc(15*time.Second, func() { said <- board.All() })

				var got []byte
				node, err := unixfs.Open(ctx, reader.Reader(ctx, root), "/ipfs/"+root.String())
				if err == nil {
					defer func() { _ = node.Close() }()
					lose()
					got, err = io.ReadAll(node.(io.Reader))
				}

				took := time.Since(began)
				if row.failsAfter == 0 && (err != nil || !bytes.Equal(got, content) || took > row.away+30*time.Second) {
					t.Errorf("after %s: %d bytes, %v; want the file", took, len(got), err)
				}
				if row.failsAfter > 0 && (!errors.Is(err, pinset.ErrMissing) || (took-row.failsAfter).Abs() > 10*time.Second) {
					t.Errorf("after %s: %v; want missing data after %s", took, err, row.failsAfter)
				}
				if row.failsAfter >= time.Minute {
					again := time.Now()
					progress.DownloadOf(ctx).Progress() // as from another holder
					_, err := reader.Reader(ctx, root).Get(ctx, memberstest.CID(7))
					if err == nil || time.Since(again) > 2*time.Second {
						t.Errorf("the next block took %s: %v; want no second wait", time.Since(again), err)
					}
				}
				if work, waits := <-said, row.failsAfter != 20*time.Second; waits != (len(work) == 1 && work[0].Step == "waiting for "+reader.NameOf(r.IDs.ID(1))) {
					t.Errorf("it said %+v", work)
				}
			})
		})
	}
}
