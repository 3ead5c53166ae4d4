package peers_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/pinset"
)

func overviewOf(t *testing.T, p *daemontest.Peer) *overview.Overview {
	t.Helper()
	return new(daemontest.Must(p.Get(t.Context(), overview.Get)))
}

func importLines(t *testing.T, p *daemontest.Peer, lines string) {
	t.Helper()
	if got := daemontest.Must(p.Import(t.Context(), strings.NewReader(lines), pinset.ImportOptions{})); got.Bad > 0 {
		t.Fatalf("import: %+v", got)
	}
}

func TestOnlyWhatAMemberHasHadIsLost(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		var lines string
		alive := map[cid.Cid]uint64{}
		for i, option := range []string{`"mode":"recursive"`, `"mode":"direct"`, `"size":1024`} {
			alive[daemontest.SimulatedCID(i)] = 1024
			lines += fmt.Sprintf("{\"cid\":%q,%s}\n", daemontest.SimulatedCID(i), option)
			lines += fmt.Sprintf("{\"cid\":%q,%s}\n", daemontest.SimulatedCID(10+i), option)
		}

		first := newRig(t, alive).Peers[0]
		importLines(t, first, lines)
		time.Sleep(2 * time.Minute)
		if o := overviewOf(t, first); o.Lost() != 0 || o.Counts[pinset.StateNotFound] != 3 {
			t.Errorf("%d lost and %d not found, want 0 and 3", o.Lost(), o.Counts[pinset.StateNotFound])
		}

		export, _ := first.ExportState(t)
		second := newRig(t, nil).Peers[0]
		importLines(t, second, string(export))
		time.Sleep(2 * time.Minute)
		if o := overviewOf(t, second); o.Lost() != 3 || o.Counts[pinset.StateNotFound] != 3 {
			t.Errorf("after an export, %d lost and %d not found, want 3 of each", o.Lost(), o.Counts[pinset.StateNotFound])
		}
	})
}

func TestNewPathBelowALostFolderIsNotFound(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		p := newRig(t, nil).Peers[0]
		importLines(t, p, fmt.Sprintf(`{"cid":%q,"had":true}`, pinset.BlockCID(cid.MustParse(deadCID))))
		add(t, p, "", deadCID+"/1.png")
		awaitProgress(t, p, "0 of 1 safe, 1 not found")
	})
}

func TestPathStaysLostAfterAnExport(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		first := newRig(t, nil).Peers[0]
		folder := files.NewMapDirectory(map[string]files.Node{"1.png": files.NewBytesFile([]byte("picture"))})
		added := collect(t, first.Add(t.Context(), folder, url.Values{"wrap-with-directory": {"true"}}))
		add(t, first, "", *added[len(added)-1].CID+"/1.png")
		awaitProgress(t, first, "1 of 1 safe")
		time.Sleep(2 * time.Minute)

		export, _ := first.ExportState(t)
		second := newRig(t, nil).Peers[0]
		importLines(t, second, string(export))
		awaitProgress(t, second, "0 of 1 safe, 1 lost")
	})
}
