//go:build secondtier

package testnet_test

import (
	"cmp"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

var (
	archiveParts    = flag.Int("archive.parts", 7000, "approximate number of parts in BenchmarkArchive")
	archiveVersions = flag.Int("archive.versions", 170, "number of versions in BenchmarkArchive/versions")
	archiveBlocks   = flag.Int("archive.blocks", 1_000_000, "number of leaves in BenchmarkArchive/blocks")
)

// BenchmarkArchive prints what daily work costs with the counts of a large archive, but tiny blocks.
// It has many versions or many blocks, because making both at once would take hours.
func BenchmarkArchive(b *testing.B) {
	b.Run("versions", func(b *testing.B) { benchArchive(b, *archiveParts, *archiveParts, *archiveVersions) })
	b.Run("blocks", func(b *testing.B) { benchArchive(b, *archiveParts, *archiveBlocks, 2) })
}

func benchArchive(b *testing.B, parts, blocks, versions int) {
	for b.Loop() {
		a := newArchive(b, parts, blocks)
		row := func(what string, do func()) { fmt.Printf("| %s | %s |\n", what, a.meter.measure(do)) }
		fmt.Print("\n| step | time | importer: CPU | memory | files | member: CPU | memory | files |\n|---|--:|--:|--:|--:|--:|--:|--:|\n")

		row("the first copy", a.scan)
		row(fmt.Sprintf("versions 2 to %d", versions), func() {
			for range versions - 1 {
				a.change()
			}
		})
		row("a look without a change", a.scan)
		row("a change", a.change)
		row("`status`", func() { a.run(a.member, "status", "archive") })

		must(b, a.member.Quit(b.Context()))
		row("a start", a.startMember)
		must(b, a.member.Kill())
		row("a start after kill -9", a.startMember)

		row("a stranger's request", a.strangersRequest())
		row("`gc`", func() { a.run(a.member, "gc") })
		row("10 idle seconds", func() { <-time.After(10 * time.Second) })
		b.ReportMetric(float64(a.parts), "parts")
		row("the timers of an idle day", a.meter.skipDay)
	}
}

func TestOpenedBlocksDoNotGrowWithTheArchive(t *testing.T) {
	tiertest.Release(t, "builds two archives, and waits until their peers are idle")
	t.Parallel()
	const small, large, blocksInPart = 60, 360, 8
	opened := func(parts int) map[string]int64 {
		a := newArchive(t, parts, parts*blocksInPart)
		a.meter.measure(a.scan)
		a.meter.measure(a.change) // the importer reads the old parts once
		return map[string]int64{
			"a request": a.meter.measure(a.strangersRequest()).opened(),
			"a change":  min(a.meter.measure(a.change).opened(), a.meter.measure(a.change).opened()), // a check can run beside one
		}
	}

	few, many := opened(small), opened(large)
	for what := range few {
		t.Logf("%s opens %d files with %d parts, and %d with %d", what, few[what], small, many[what], large)
		if many[what]-few[what] > (large-small)*blocksInPart/4 { // the changed parts differ in size by some hundred blocks
			t.Errorf("%s opens more files in the larger archive", what)
		}
	}
}

// archive is a followed folder in a public cluster. Its importer lends nothing, and one member has all parts.
type archive struct {
	tb               testing.TB
	importer, member *testnet.Peer
	meter            *meter

	folder          string
	files, fileSize int
	changes         int

	newest cid.Cid
	parts  int // of the newest version
}

// newArchive writes the folder. The next call of look imports it.
func newArchive(tb testing.TB, parts, blocks int) *archive {
	const (
		wholePart   = 33_000   // a block of this size is a part
		averagePart = 64 << 10 // of smaller blocks
		indexBytes  = 100      // for each block
	)
	blockSize := wholePart
	blocksInFile := 1
	if blocks > parts {
		blockSize = max(32, averagePart/(blocks/parts)-indexBytes)
		blocksInFile = 10
	}

	// Members who lend little get the smallest parts, and later versions keep that size.
	n := testnettest.Start(tb, testnet.Options{Peers: 2, Give: "3MB"})
	a := &archive{tb: tb, importer: n.Peers[0], member: n.Peers[1], folder: tb.TempDir(), files: blocks / blocksInFile, fileSize: blockSize * blocksInFile}
	a.run(a.importer, "policy", "set", "replication=1", "public=true", "mass_removal=100", "--yes")
	a.run(a.importer, "config", "set", "give", "0")
	fillFolder(tb, a.folder, 1, 100)
	a.run(a.importer, "follow", "add", a.folder, "--name", "archive", "--split", "--every", "never",
		"--keep-last", "100000", "--chunker", "size-"+strconv.Itoa(blockSize))
	a.run(a.member, "config", "set", "give", strconv.Itoa(1100+parts+blocks/100)+"MB")

	// Without a request, the member would notice only within a minute that it has to list its blocks for strangers.
	a.scan()
	a.strangersRequest()()

	fillFolder(tb, a.folder, a.files, a.fileSize)
	a.meter = newMeter(tb, n.Peers)
	a.meter.opens[0].watch(a.folder)
	testnettest.Poll(tb, testnettest.Timeout, "the importer knows of the space", func() error {
		for p, err := range a.importer.Client.KnownPeers(tb.Context()) {
			if err != nil || p.Lent > 1<<30 {
				return err
			}
		}
		return errors.New("not yet")
	})
	a.meter.awaitRest()
	return a
}

func (a *archive) run(p *testnet.Peer, args ...string) {
	a.tb.Helper()
	if code, out, errs := testnettest.PeerIn(a.tb, p.Dir).Run(args...); code != 0 {
		a.tb.Fatalf("pinfold %q: exit code %d\n%s%s", args, code, out, errs)
	}
}

// scan makes a pass, and waits until the member has the version.
func (a *archive) scan() {
	source, err := a.importer.Client.Call(a.tb.Context(), follow.Sync, follow.SyncQuery{Name: "archive"})
	must(a.tb, err)
	a.newest = source.Versions[0].CID
	a.awaitCopy()
}

func (a *archive) awaitCopy() {
	testnettest.Poll(a.tb, time.Hour, "the member has the newest version", func() error {
		status, err := a.member.Client.Status(a.tb.Context(), a.newest, false)
		if err != nil || status.Copies == 0 {
			return cmp.Or(err, errors.New("it has no copy"))
		}
		a.parts = status.Split.Parts
		return nil
	})
}

// change replaces one file, each time another one.
func (a *archive) change() {
	a.changes++
	name := filepath.Join(a.folder, numberedPath(a.changes*7919%a.files))
	data := make([]byte, a.fileSize)
	_, _ = rand.Read(data) // never fails

	must(a.tb, os.WriteFile(name, data, 0o600))
	must(a.tb, os.Chtimes(name, time.Time{}, time.Now().Add(-time.Minute)))
	a.scan()
}

func (a *archive) startMember() {
	must(a.tb, a.member.Start(a.tb.Context()))
	a.awaitCopy()
}

// strangersRequest connects a new Kubo to the member. The result lets it read one file.
func (a *archive) strangersRequest() func() {
	self, err := a.member.Client.Self(a.tb.Context())
	must(a.tb, err)

	stranger := kubotest.Start(a.tb)
	stranger.Run("swarm", "connect", self.IPFS.Addresses[0])
	return func() { stranger.Run("cat", a.newest.String()+"/"+numberedPath(0)) }
}
