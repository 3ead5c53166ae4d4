package daemon

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize/english"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

const (
	// lostBatchAge is how long another pinfold on the same Kubo may need for an import.
	lostBatchAge = 7 * 24 * time.Hour

	// maxBatchArgs is how many CIDs a command can have as arguments, and still be read. With more, it reads
	// them from lostBatchesFile. An import leaves up to 360 batches an hour.
	maxBatchArgs    = 20
	lostBatchesFile = "lost-batches.txt"
)

// lostBatches names the batches on Kubo that seem to belong to a lost directory. pinfold may not remove
// them, because they can also belong to another pinfold that uses this Kubo.
type lostBatches struct {
	dir       datadir.Dir
	self      peer.ID
	firstSeen stored.Value[map[string]int64] // by CID, in Unix seconds
	found     atomic.Pointer[[]health.Finding]
}

func newLostBatches(dir datadir.Dir, self peer.ID, store ds.Datastore) *lostBatches {
	return &lostBatches{dir: dir, self: self, firstSeen: stored.CBOR[map[string]int64](store, ds.NewKey("/lost-batches"))}
}

// update takes all batches that Kubo has now. It must not be called concurrently.
func (l *lostBatches) update(ctx context.Context, batches []pinset.NodePin) error {
	before, err := l.firstSeen.Load(ctx)
	if err != nil || len(before) == 0 && len(batches) == 0 {
		return err
	}
	peers, err := l.localPeers()
	if err != nil {
		return err
	}

	now := time.Now()
	seen := map[string]int64{}
	var lost []string
	var bytes uint64
	for _, pin := range batches {
		size, ok := batch.OfOthers(pin, peers)
		if !ok {
			continue
		}

		k := pin.CID.String()
		first, isKnown := before[k]
		if !isKnown || first > now.Unix() { // a time in the future comes from a wrong clock
			first = now.Unix()
		}
		seen[k] = first
		if now.Sub(time.Unix(first, 0)) >= lostBatchAge {
			lost = append(lost, k)
			bytes += size
		}
	}

	if err := l.report(lost, bytes); err != nil || maps.Equal(seen, before) {
		return err
	}
	return l.firstSeen.Save(ctx, seen)
}

// localPeers returns the pin prefixes of this computer's peers, whether they run or not.
func (l *lostBatches) localPeers() ([]string, error) {
	prefixes := []string{pinPrefix(l.self)}
	for _, dir := range l.dir.PeerDirs() {
		key, err := identity.ReadKeyCopy(dir.KeyFile())
		switch {
		case err == nil:
			prefixes = append(prefixes, pinPrefix(key.FirstID()))
		case !errors.Is(err, fs.ErrNotExist):
			return nil, err
		}
	}
	return prefixes, nil
}

// report sets the finding, and writes the file that its command needs.
func (l *lostBatches) report(cids []string, bytes uint64) error {
	slices.Sort(cids)
	file := l.dir.Path(lostBatchesFile)
	command := []any{"ipfs", "pin", "rm"}
	if len(cids) > maxBatchArgs {
		if err := writeIfChanged(file, strings.Join(cids, "\n")+"\n"); err != nil {
			return err
		}
		command = append(command, shell.Text("<"), file)
	} else {
		_ = os.Remove(file) // usually, there is none
		for _, k := range cids {
			command = append(command, k)
		}
	}

	var found []health.Finding
	if len(cids) > 0 {
		f := kindLostBatches.Found(health.Args{"batches": english.Plural(len(cids), "batch", "batches"), "size": pinset.FormatSize(bytes)})
		found = append(found, f.WithCure(removeBatches(command...)))
	}
	l.found.Store(&found)
	return nil
}

func removeBatches(command ...any) pinset.Todo {
	return pinset.Advise("if no other pinfold uses this Kubo, remove them: %s", pinset.DoOtherProgram.With(command...))
}

func writeIfChanged(file, text string) error {
	if old, err := os.ReadFile(file); err == nil && string(old) == text {
		return nil
	}
	return disk.WriteFile(file, []byte(text))
}

func (l *lostBatches) health() []health.Finding {
	if found := l.found.Load(); found != nil {
		return *found
	}
	return nil
}
