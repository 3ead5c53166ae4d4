package sim

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// removalTime is how long a removed peer keeps running, so that it can spread the
// removal.
const removalTime = time.Second

// crash simulates a power cut of an idle peer: its files stay as they are at this
// moment.
func (p *simulation) crash(o *Peer) error {
	defer p.powerOff(o)()
	left, err := readFiles(o)
	if err != nil {
		return err
	}
	return p.stopWithDisk(o, left)
}

// sendTime is the longest time that packets wait in a host before they are sent.
const sendTime = 100 * time.Millisecond

// powerOff disconnects a peer until the returned function is called. Other peers do not
// receive the packets that it had not sent yet.
func (p *simulation) powerOff(o *Peer) (end func()) {
	o.poweredOff.Store(true)
	p.network.Isolate(o.Number)
	return func() {
		time.Sleep(sendTime)
		p.network.Reconnect(o.Number)
		o.poweredOff.Store(false)
	}
}

// crashDuringWrites simulates a power cut during a burst of writes. The acknowledged
// writes are on disk. Later ones may be there, be missing, or end in the middle.
func (p *simulation) crashDuringWrites(ctx context.Context, o *Peer, s Step) error {
	defer p.powerOff(o)() // others must not receive deltas that may be lost
	b := p.burst(ctx, o, s)
	random := rand.New(rand.NewPCG(p.Seed, uint64(p.step)))
	answered := random.IntN(s.Count + 1)
	b.wait(answered)
	kept := slices.Clone(b.done)
	safe, err := readSyncedFiles(o)
	if err != nil {
		return err
	}

	b.wait(s.Count - answered)
	left, err := readFiles(o)
	if err != nil {
		return err
	}

	left.tear(o, safe, random)
	for i := range b.writes { // later answers came after the power cut
		b.writes[i].acked = b.writes[i].acked && slices.Contains(kept, i)
	}

	p.recordAll(b)
	return p.stopWithDisk(o, left)
}

// stopWithDisk stops a peer, and restores the files that it had at the power cut.
func (p *simulation) stopWithDisk(o *Peer, left fileContents) error {
	if err := o.Stop(); err != nil {
		return err
	}
	return left.restore(o)
}

// fileContents is the contents of a peer's files by path.
type fileContents map[string][]byte

// readFiles reads the files of a running peer. It reads the mark first, because the mark
// may be older than the store, but not newer.
func readFiles(o *Peer) (fileContents, error) {
	if o.Store == "memory" {
		return nil, nil
	}
	left := make(fileContents)
	read := func(path string) error {
		if _, ok := left[path]; ok {
			return nil
		}
		raw, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		left[path] = raw
		return err
	}
	if err := read(markOf(o)); err != nil {
		return nil, err
	}
	return left, eachFile(o.Dir, func(path string, _ fs.FileInfo) error { return read(path) })
}

func eachFile(dir string, do func(path string, info fs.FileInfo) error) error {
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // the peer has deleted an old epoch
		}
		if err != nil || e.IsDir() {
			return err
		}

		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		return do(path, info)
	})
	if err != nil {
		return fmt.Errorf("read %s: %w", dir, err)
	}
	return nil
}

// syncedFiles is the part of a peer's files that a power cut cannot damage.
type syncedFiles struct {
	sizes map[string]int // synced bytes by path
	mark  []byte         // nil if the peer has no mark
}

func markOf(o *Peer) string { return filepath.Join(o.Dir, "mark") }

// readSyncedFiles treats everything that is written as synced.
func readSyncedFiles(o *Peer) (syncedFiles, error) {
	d := syncedFiles{sizes: make(map[string]int)}
	if o.Store == "memory" {
		return d, nil
	}
	var err error
	if d.mark, err = os.ReadFile(markOf(o)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return d, err
	}
	return d, eachFile(o.Dir, func(path string, info fs.FileInfo) error {
		d.sizes[path] = int(info.Size())
		return nil
	})
}

// tear cuts off a random part of the logs that was not synced.
func (d fileContents) tear(o *Peer, safe syncedFiles, random *rand.Rand) {
	if d == nil {
		return
	}
	delete(d, markOf(o))
	if safe.mark != nil {
		d[markOf(o)] = safe.mark
	}

	for _, path := range slices.Sorted(maps.Keys(d)) {
		if ext := filepath.Ext(path); ext != ".log" && ext != ".vlog" {
			continue
		}
		if raw, least := d[path], safe.sizes[path]; least < len(raw) {
			d[path] = raw[:least+random.IntN(len(raw)-least+1)]
		}
	}
}

// restore writes the contents back to a peer's files, and removes all others.
func (d fileContents) restore(o *Peer) error {
	if d == nil {
		return nil
	}
	err := eachFile(o.Dir, func(path string, _ fs.FileInfo) error {
		if _, ok := d[path]; ok {
			return nil
		}
		return os.Remove(path)
	})

	for path, raw := range d {
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, raw, 0o600))
	}
	return err
}

// remove removes o from the cluster on behalf of signer, and stops o. Writes of o that
// signer does not know may be lost.
func (p *simulation) remove(ctx context.Context, o, signer *Peer) error {
	done, err := p.signRemoval(ctx, o, signer)
	if !done || err != nil {
		return err
	}

	time.Sleep(removalTime)
	if o == signer && !p.removalKnown(o) { // finish waits until others know it
		if o.Store == "memory" {
			return nil // stopping it would lose acknowledged writes
		}
		return o.Stop()
	}

	o.Removed = true
	return o.Stop()
}

// removeButKeepRunning removes o on behalf of the founder, but o keeps running. Its
// further writes may count or not, but all peers must agree on that.
func (p *simulation) removeButKeepRunning(ctx context.Context, o *Peer) error {
	done, err := p.signRemoval(ctx, o, p.peers[0])
	o.RemovedButRunning = o.RemovedButRunning || done
	return err
}

// signRemoval writes the removal of o at signer. It reports false if one of them is not a
// member.
func (p *simulation) signRemoval(ctx context.Context, o, signer *Peer) (bool, error) {
	a := signer.authority()
	if a == nil || !a.IsMember(o.Key.ID()) || !a.IsMember(signer.Key.ID()) {
		return false, nil // still joining
	}

	e := identity.Eviction(o.Key.ID(), signer.Key.ID())
	var err error
	if o == signer {
		e, err = a.Departure(o.Key.ID())
	}
	if err != nil {
		return false, err
	}
	if _, err := signer.State.Commit(ctx, pinset.Op{Key: e.Key, Value: e.Value}); err != nil {
		return false, err
	}

	p.oracle.forget(o.Key.ID(), signer.State.Vector()[o.Key.ID()].Seq)
	return true, nil
}
