//go:build secondtier

package longtest

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	mrand "math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet"
)

// worker adds items of one kind until it has its number. From then on, it removes one for each
// that it adds. It also reads them.
type worker struct {
	*run
	kind    string
	number  int
	files   int // files in each item; an item with several is a folder
	size    int // bytes in each file
	options []string
	pause   time.Duration // time between two rounds
	keep    bool          // never replace an item

	items []item
	added int
}

type item struct {
	name  string
	cid   cid.Cid
	adder *testnet.Peer
}

func (r *run) workers() []*worker {
	return []*worker{
		{run: r, kind: "file", number: 60, files: 1, size: 30_000, pause: 4 * time.Second},
		{run: r, kind: "folder", number: 15, files: 10, size: 10_000, pause: 15 * time.Second},
		{run: r, kind: "split", number: 3, files: 6, size: 500_000, pause: 45 * time.Second, options: []string{"--split"}},
		{run: r, kind: "coded", number: 3, files: 6, size: 500_000, pause: 45 * time.Second, options: []string{"--raid", "3+2"}},
		// This item takes more than half of what a peer lends, so pinfold splits it by itself.
		{run: r, kind: "large", number: 1, files: 1, size: 42_000_000, pause: 150 * time.Second, options: []string{"--replication", "2"}, keep: true},
	}
}

func (w *worker) work(ctx context.Context) {
	for ctx.Err() == nil {
		// Reach the number at nine tenths of the warm-up.
		due := min(w.number, 1+int(float64(w.number)*w.clock().Seconds()/(0.9*warmUp(*length).Seconds())))
		if !w.keep || len(w.items) < due {
			w.add()
		}
		if len(w.items) > due {
			w.remove(mrand.N(len(w.items) - 1))
		}
		if len(w.items) > 0 {
			w.read(w.items[mrand.N(len(w.items))])
		}
		_ = wait.Sleep(ctx, w.pause) // the loop checks ctx
	}
}

func (r *run) anyPeer() *testnet.Peer { return r.net.Peers[mrand.N(len(r.net.Peers))] }

// add adds a new item. Like a user, it repeats the command if that fails.
func (w *worker) add() {
	w.added++
	it := item{name: fmt.Sprintf("%s-%d", w.kind, w.added), adder: w.anyPeer()}
	path := filepath.Join(w.originals, it.name)
	if w.files == 1 {
		w.writeRandom(path, w.size)
	} else {
		for i := range w.files {
			w.writeRandom(filepath.Join(path, fmt.Sprint(i)), w.size)
		}
	}

	err := w.insist(func() error {
		out, err := w.pinfold(it.adder, slices.Concat([]string{"add", "-r", "-Q"}, w.options, []string{path})...)
		if err == nil {
			it.cid, err = cid.Decode(out)
		}
		w.count("add "+w.kind, err)
		return err
	})

	w.must(err)
	if err == nil {
		w.items = append(w.items, it)
	}
}

// remove removes an item at any peer. If that fails, it asks the peer that added the item,
// because that one is sure to know it.
func (w *worker) remove(i int) {
	it := w.items[i]
	w.items = slices.Delete(w.items, i, i+1)
	w.must(os.RemoveAll(filepath.Join(w.originals, it.name)))
	unpin := func(p *testnet.Peer) error {
		ctx, cancel := context.WithTimeout(w.t.Context(), testTimeout)
		defer cancel()
		_, err := p.Client.Unpin(ctx, pinset.Removal{CID: it.cid})
		w.count("remove", err)
		return err
	}

	first := unpin(w.anyPeer())
	if first == nil {
		return
	}

	unsure := pinset.KindOf(first) != pinset.KindNotFound // a peer may have removed the pin before it was killed
	w.must(w.insist(func() error {
		err := unpin(it.adder)
		if pinset.KindOf(err) == pinset.KindNotFound {
			if unsure {
				return nil
			}
		} else {
			unsure = true
		}
		return err
	}))
}

// read downloads an item at any peer. That may fail, but it must never return other data.
func (w *worker) read(it item) {
	dir, err := os.MkdirTemp("", "pinfold-read")
	w.must(err)
	if err != nil {
		return
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, it.name)
	_, err = w.pinfold(w.anyPeer(), "get", it.cid.String(), "-o", path)
	if w.count("read "+w.kind, err) {
		w.must(compare(filepath.Join(w.originals, it.name), path))
	}
}

// changeFolders lets p1 and p3 follow a folder each, and keeps changing files in them. Now and
// then, a peer deletes its unpinned blocks.
func (r *run) changeFolders(ctx context.Context) {
	const files = 15
	followers := []*testnet.Peer{r.net.Peers[0], r.net.Peers[2]}
	folder := func(p *testnet.Peer) string { return filepath.Join(r.originals, "followed-"+p.Name) }
	for _, p := range followers {
		for i := range files {
			r.writeRandom(filepath.Join(folder(p), fmt.Sprint(i)), 20_000)
		}
		_, err := r.pinfold(p, "follow", "add", folder(p), "--keep", "3", "--hold", "1s", "--every", "1m")
		r.must(err)
	}

	for i := 0; wait.Sleep(ctx, 10*time.Second) == nil; i++ {
		p := followers[i%len(followers)]
		r.writeRandom(filepath.Join(folder(p), fmt.Sprint(mrand.N(files))), 20_000)
		r.must(r.insist(func() error {
			_, err := r.pinfold(p, "follow", "sync", filepath.Base(folder(p)))
			r.count("change followed folder", err)
			return err
		}))
		if i%4 == 3 {
			_, err := r.pinfold(r.net.Peers[i/4%len(peers)], "gc") // in turn, because a Kubo that is left out fills up
			r.count("gc", err)
		}
	}
}

func (r *run) writeRandom(path string, size int) {
	data := make([]byte, size)
	rand.Read(data)
	r.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, data, 0o600)))
}

// compare returns an error unless two files, or all files in two folders, are identical.
func compare(original, copied string) error {
	want, err1 := hashes(original)
	got, err2 := hashes(copied)
	errs := []error{err1, err2}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if sum, ok := got[name]; !ok {
			errs = append(errs, fmt.Errorf("%s is missing", filepath.Join(copied, name)))
		} else if sum != want[name] {
			errs = append(errs, fmt.Errorf("%s has other content", filepath.Join(copied, name)))
		}
		delete(got, name)
	}

	for name := range got {
		errs = append(errs, fmt.Errorf("%s should not exist", filepath.Join(copied, name)))
	}
	return errors.Join(errs...)
}

func hashes(root string) (map[string][sha256.Size]byte, error) {
	out := map[string][sha256.Size]byte{}
	return out, filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || strings.HasPrefix(e.Name(), ".pinfold-get") {
			return err
		}
		data, err := os.ReadFile(path)
		out[strings.TrimPrefix(path, root)] = sha256.Sum256(data)
		return err
	})
}
