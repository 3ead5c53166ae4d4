package daemon

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	blocks "github.com/ipfs/go-block-format"
	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/pinset"
)

// batchOf returns the pin of a batch with 1 MB.
func batchOf(t *testing.T, prefix string, job int) (pin pinset.NodePin) {
	t.Helper()
	err := batch.Feed(batch.Of(blocks.NewBlock(nil)), func(s *batch.Stream) error {
		return s.InBatches(batch.NewRegistry(prefix, nil, nil).Job(strconv.Itoa(job)), func(b *batch.Batch) error {
			for range b.Blocks {
			}
			_, pin.CID = b.Seal(1_000_000)
			return nil
		})
	})
	if err != nil {
		t.Fatal(err)
	}
	return pin
}

func keyIn(t *testing.T, dir datadir.Dir) identity.Key {
	t.Helper()
	key, err := dir.LoadKey()
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func TestNoteNamesExactlyTheLostBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := datadir.Dir(t.TempDir())
		self := keyIn(t, dir).ID()
		further, err := dir.MakeFurther("other", "")
		if err != nil {
			t.Fatal(err)
		}

		store := ds.NewMapDatastore()
		var l *lostBatches
		see := func(batches ...pinset.NodePin) {
			t.Helper()
			l = newLostBatches(dir, self, store) // as after a restart
			if err := l.update(t.Context(), batches); err != nil {
				t.Fatal(err)
			}
		}

		lost, named := batchOf(t, "lost", 0), batchOf(t, "lost", 1)
		named.Name = "mine"
		all := []pinset.NodePin{lost, named, batchOf(t, pinPrefix(self), 0), batchOf(t, pinPrefix(keyIn(t, further).ID()), 0)}
		see(all...)
		time.Sleep(lostBatchAge - time.Hour)
		for job := range maxBatchArgs {
			all = append(all, batchOf(t, "recent", job))
		}
		see(all...)
		if found := l.health(); len(found) > 0 {
			t.Errorf("within a week: %+v", found)
		}

		time.Sleep(time.Hour)
		see(all...)
		note := l.health()[0]
		if want := "1 batch (" + pinset.FormatSize(1_000_000) + ")"; !strings.Contains(note.Title, want) {
			t.Errorf("title %q lacks %q", note.Title, want)
		}
		if got, want := note.Actions[0].String(), "ipfs pin rm "+lost.CID.String(); got != want {
			t.Errorf("command %q, want %q", got, want)
		}

		// These are too many for a command line.
		time.Sleep(lostBatchAge)
		see(all...)
		file := dir.Path(lostBatchesFile)
		if got := l.health()[0].Actions[0].String(); !strings.HasPrefix(got, "ipfs pin rm < ") || !strings.Contains(got, lostBatchesFile) {
			t.Errorf("command %q does not read %s", got, file)
		}
		text, _ := os.ReadFile(file)
		if cids := strings.Fields(string(text)); len(cids) != maxBatchArgs+1 || !slices.Contains(cids, lost.CID.String()) {
			t.Errorf("the file has %q", cids)
		}

		see()
		if found := l.health(); len(found) > 0 || dir.Has(lostBatchesFile) {
			t.Errorf("after their removal, the file or a note stays: %+v", found)
		}
	})
}
