package follow

import (
	"context"
	"testing"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// countedImports is an IPFS node that counts the bytes that it gets.
type countedImports struct {
	ipfsclient.Node
	bytes *int
}

func (n countedImports) ImportBlocks(ctx context.Context, source batch.Source, opts ipfsclient.ImportOptions) error {
	return n.Node.ImportBlocks(ctx, func(put func(blocks.Block) error) error {
		return source(func(b blocks.Block) error {
			*n.bytes += len(b.RawData())
			return put(b)
		})
	}, opts)
}

// storedBy returns how many bytes reach the IPFS node while a function runs.
func (m member) storedBy(do func()) (bytes int) {
	node := m.cfg.Node
	m.cfg.Node = countedImports{node, &bytes}
	do()
	m.cfg.Node = node
	return bytes
}

func TestFolderIsStoredAgainWhenItsCopiesAreLost(t *testing.T) {
	const size = 10_000
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	m.add(newFolder(t, string(make([]byte, size))))
	m.settledIndex(1)

	offline := []pinset.Holding{{Offline: true, Local: pinset.Local{Status: pinset.StatusPinned}}}
	now := time.Now()
	m.peer.Clock = func() time.Time { return now }
	for _, step := range []struct {
		name   string
		status pinset.Summary
		after  time.Duration
		mends  bool
	}{
		{"a copy is left", pinset.Summary{Copies: 1}, time.Hour, false},
		{"no copy is left", pinset.Summary{}, time.Hour, true},
		{"that has not helped", pinset.Summary{}, time.Hour, false},
		{"a day later", pinset.Summary{}, 24 * time.Hour, true},
		{"it has helped", pinset.Summary{Copies: 1}, time.Hour, false},
		{"the last copy is offline", pinset.Summary{Copies: 1, Holdings: offline}, time.Hour, true},
	} {
		now = now.Add(step.after)
		reminded := false
		m.cfg.Status = func(context.Context, cid.Cid, bool) (pinset.Summary, error) { return step.status, nil }
		m.cfg.Recover = func(context.Context, cid.Cid) (pinset.Summary, error) {
			reminded = true
			return step.status, nil
		}

		var s Source
		stored := m.storedBy(func() { s = m.sync("Photos") })
		if (stored >= size) != step.mends || reminded != step.mends || len(s.Versions) != 1 {
			t.Errorf("%s: stored %d bytes, reminded the holders: %v, %d versions", step.name, stored, reminded, len(s.Versions))
		}
	}
}
