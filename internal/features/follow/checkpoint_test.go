package follow

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	blocks "github.com/ipfs/go-block-format"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

type noAccount struct{}

func (noAccount) CountBatches(_, _ uint64) {}
func (noAccount) CountGarbage(uint64)      {}

// slowImports takes some time for each block, and is switched off after a number of them.
type slowImports struct {
	ipfsclient.Node
	each   time.Duration
	blocks int
}

func (n slowImports) ImportBlocks(ctx context.Context, source batch.Source, opts ipfsclient.ImportOptions) error {
	return n.Node.ImportBlocks(ctx, func(put func(blocks.Block) error) error {
		return source(func(b blocks.Block) error {
			time.Sleep(n.each)
			if n.blocks == 0 {
				return context.Canceled
			}
			n.blocks--
			return put(b)
		})
	}, opts)
}

func newLargeFolder(t *testing.T) string {
	dir := newFolder(t, "photo")
	for i := range 29 {
		memberstest.Must(t, 0, os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), fmt.Append(nil, i), 0o600))
	}
	return dir
}

// evening starts the member anew after a garbage collection, and lets it store some blocks of a folder.
func (m *member) evening(dir string, each time.Duration, blocks int) error {
	for _, err := range m.peer.Node.GC(m.ctx) {
		if err != nil {
			m.t.Fatal(err)
		}
	}
	cfg := m.cfg
	cfg.Node = slowImports{m.peer.Node, each, blocks}
	cfg.Batches = batch.NewRegistry("peer", m.peer.Node, noAccount{})
	m.Follower = memberstest.Value(New(m.peer.Members, cfg))

	_, err := m.AddSource(m.ctx, SourceRequest{Source: dir})
	return err
}

func (m member) batches() (all []pinset.NodePin) {
	for pin, err := range m.peer.Node.Pins(m.ctx) {
		if err != nil {
			m.t.Fatal(err)
		}
		if batch.IsRoot(pin.CID) {
			all = append(all, pin)
		}
	}
	return all
}

func (m member) reports(kind *health.Kind) bool {
	return slices.ContainsFunc(m.Health(), func(f health.Finding) bool { return f.Kind == kind })
}

func TestFirstScanGoesOnWhereItWas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMember(t, clustertest.New(t, 1).Peers[0])
		dir := newLargeFolder(t)
		for range 2 {
			if m.evening(dir, 4*time.Minute, 12) == nil {
				t.Fatal("the scan was not interrupted")
			}
			if !m.reports(kindFirstScan) || m.watcherOf("Photos").first.isStuck(time.Now().Add(day)) {
				t.Errorf("the findings are %v, want a first scan that advances", m.Health())
			}
		}

		if err := m.evening(dir, 0, 12); err != nil {
			t.Fatalf("the third evening does not finish the last third: %v", err)
		}
		if left := m.batches(); len(left) > 0 || m.reports(kindFirstScan) {
			t.Errorf("the version leaves the batches %v and the findings %v", left, m.Health())
		}
	})
}

func TestCheckpointWithoutItsBatchIsNotUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMember(t, clustertest.New(t, 1).Peers[0])
		dir := newLargeFolder(t)
		_ = m.evening(dir, time.Minute, 20)
		memberstest.Must(t, 0, m.peer.Node.Unpin(m.ctx, m.batches()[0].CID, pinset.Recursive))

		memberstest.Must(t, 0, m.evening(dir, 0, 100))
		if _, err := m.peer.Node.DAGSize(m.ctx, m.sync("Photos").Versions[0].CID, pinset.Recursive); err != nil {
			t.Errorf("the version lacks a block: %v", err)
		}
	})
}

func TestFirstScanThatFinishesNoFileIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMember(t, clustertest.New(t, 1).Peers[0])
		dir := newLargeFolder(t)
		for evening, want := range []bool{false, false, true} {
			_ = m.evening(dir, 12*time.Minute, 0)
			first := m.watcherOf("Photos").first
			if first.isStuck(time.Now()) || first.isStuck(time.Now().Add(day)) != want {
				t.Errorf("after evening %d, the record is %+v; want stuck a day later: %t", evening+1, first.load(), want)
			}
		}
	})
}

func TestScanOutlastsItsRequestButNotItsSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMember(t, clustertest.New(t, 1).Peers[0])
		m.cfg.Node = slowImports{m.peer.Node, time.Minute, 100}
		terminal, cancel := context.WithTimeout(m.ctx, time.Minute)
		defer cancel()
		_, _ = m.AddSource(terminal, SourceRequest{Source: newLargeFolder(t)})

		time.Sleep(5 * time.Minute)
		if all := memberstest.Value(m.Sources(m.ctx)); len(all) != 1 || all[0].State != StateScanning {
			t.Errorf("after the request has ended, the sources are %+v, want one that is scanned", all)
		}

		memberstest.Must(t, 0, m.RemoveSource(m.ctx, RemoveQuery{Name: "Photos"}))
		time.Sleep(5 * time.Minute)
		if left := m.batches(); len(left) > 0 {
			t.Errorf("a removed source leaves the batches %v", left)
		}
	})
}
