package ipfsclient

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/network/kuborpc"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/pinset"
)

// RepoStat returns how much disk space Kubo uses, and how much is free on the disk of BlockFolder.
// Without that folder, the free space is what Kubo reports, or 0 if the secret in Config.Auth does
// not allow the command diag/sys.
func (c *Client) RepoStat(ctx context.Context) (pinset.RepoStat, error) {
	var size struct{ RepoSize, StorageMax uint64 }
	q := request{command: "repo/stat", args: args("size-only", "true"), idle: c.cfg.IdleTimeout} // with size-only, Kubo does not count its blocks, which would take a long time
	if err := c.call(ctx, q, &size); err != nil {
		return pinset.RepoStat{}, fmt.Errorf("get repository size: %w", err)
	}

	stat := pinset.RepoStat{Used: size.RepoSize, Max: size.StorageMax}
	if stat.Max == math.MaxUint64 { // Kubo reports this value if there is no limit
		stat.Max = 0
	}
	if c.isCluster() {
		stat.Free = stat.Max - min(stat.Max, stat.Used)
		stat.Cluster = c.cfg.API
		return stat, nil
	}

	folder := c.BlockFolder()
	stat.Inodes.Free, stat.Inodes.Total = disk.Inodes(folder)
	var err error
	if stat.Free, err = disk.Free(folder); err != nil {
		if _, stat.Free, err = c.reportedDisk(ctx); err != nil {
			return pinset.RepoStat{}, fmt.Errorf("get free disk space: %w", err)
		}
	}

	store, err := c.datastore(ctx)
	for _, kind := range []string{"flatfs", "pebbleds"} { // Badger updates its size only once a minute, and an S3 datastore does not count its blocks
		stat.Exact = stat.Exact || err == nil && bytes.Contains(store.Spec, []byte(kind))
	}

	if err == nil && bytes.Contains(store.Spec, []byte("flatfs")) {
		stat.Overhead, stat.Dirs = estimateOverhead(c.blocksIn(ctx, stat.Used), stat.Used)
	}
	return stat, nil
}

// reportedDisk returns the folder that Kubo measures, wherever its blocks are, and the free bytes there.
// Both are zero if Kubo refuses to tell.
func (c *Client) reportedDisk(ctx context.Context) (folder string, free uint64, err error) {
	var sys struct {
		Environment map[string]string
		DiskInfo    struct {
			Free  uint64 `json:"free_space"`
			Total uint64 `json:"total_space"`
		}
	}
	err = c.call(ctx, request{command: "diag/sys", idle: c.cfg.IdleTimeout}, &sys)
	if errors.Is(err, ErrUnauthorized) || isKuboError(err) {
		return "", 0, nil
	}

	// Kubo reports the usable space as total_space. Its free_space includes space that only
	// root can use.
	return cmp.Or(sys.Environment["IPFS_PATH"], "~/.ipfs"), min(sys.DiskInfo.Free, sys.DiskInfo.Total), err
}

// BlockFolder returns the folder on this computer into which Kubo writes its blocks, or "" if the client
// cannot see it. It asks the system about Kubo's process, and otherwise relies on Config.Repo. The folder
// is flatfs only if it has the file SHARDING. A call takes a few system calls, and the result can change
// when Kubo restarts.
func (c *Client) BlockFolder() string {
	folder := c.finder.blockFolder(c.baseURL)
	if folder == "" && c.cfg.Repo != "" && disk.Exists(filepath.Join(c.cfg.Repo, "repo.lock")) { // without a lock, no Kubo uses it
		folder = blockFolderOf(c.cfg.Repo)
	}
	if !disk.Exists(folder) {
		return ""
	}
	return folder
}

// mount is one of Kubo's datastores.
type mount struct{ Mountpoint, Path, Type string }

// mountsOf returns the datastores of a repository, or nil if this user may not read which they are.
func mountsOf(repo string) []mount {
	var spec struct {
		mount
		Mounts []mount
	}
	text, _ := os.ReadFile(filepath.Join(repo, "datastore_spec")) // Kubo does not start if this differs from its configuration
	if json.Unmarshal(text, &spec) == nil && spec.Mounts == nil {
		return []mount{spec.mount}
	}
	return spec.Mounts
}

// blockFolderOf returns the folder with the blocks of a repository, or "" if they are in none, as with S3.
func blockFolderOf(repo string) string {
	path := "blocks"
	for _, m := range mountsOf(repo) {
		path = m.Path
		if m.Mountpoint == "/blocks" { // otherwise they are in the last one, which is "/"
			break
		}
	}
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(repo, path)
}

// GC collects garbage on the node and yields the removed blocks. It first waits until no
// Add is running, because blocks that Add has not pinned yet would be removed, too.
func (c *Client) GC(ctx context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		if err := c.collectGarbage(ctx, func(k cid.Cid) bool { return yield(k, nil) }); err != nil {
			yield(cid.Undef, fmt.Errorf("collect garbage: %w", err))
		}
	}
}

// Verify makes Kubo check all its blocks, and yields the damaged ones. It does not delete
// them.
func (c *Client) Verify(ctx context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		if err := c.verify(ctx, nil, func(k cid.Cid) bool { return yield(k, nil) }); err != nil {
			yield(cid.Undef, fmt.Errorf("verify blocks: %w", err))
		}
	}
}

// DropDamaged makes Kubo delete the blocks that are damaged or unreadable, so that it can
// fetch them again. Kubo reads all its blocks for that, and changes no pin.
func (c *Client) DropDamaged(ctx context.Context) error {
	if err := c.verify(ctx, args("drop", "true"), func(cid.Cid) bool { return true }); err != nil {
		return fmt.Errorf("delete damaged blocks: %w", err)
	}
	return nil
}

// DropReference makes Kubo forget a block that was added with --nocopy, if its file was moved or
// changed. Kubo can then fetch the block. It does not touch the file, and changes no pin.
func (c *Client) DropReference(ctx context.Context, k cid.Cid) error {
	q := args("arg", k.String(), "remove-bad-blocks", "true")
	if err := c.call(ctx, request{command: "filestore/verify", args: q, idle: c.cfg.IdleTimeout}, &struct{}{}); err != nil {
		return onCID("forget the file of block", k, err)
	}
	return nil
}

func (c *Client) verify(ctx context.Context, options url.Values, damaged func(cid.Cid) bool) error {
	r, err := c.do(ctx, request{command: "repo/verify", args: options, idle: c.cfg.SlowIdleTimeout})
	if err != nil {
		return err
	}
	defer r.close()

	for found := false; ; {
		var m struct{ Msg string } // "" if the block is intact, or a text such as "block bafy… was corrupt (…)"
		err := r.next(&m)
		if errors.Is(err, io.EOF) || found && isKuboError(err) { // after damaged blocks, Kubo ends its response with an error, which Verify ignores
			return nil
		}
		if err != nil {
			return err
		}

		progress.Block(ctx)
		text, ok := strings.CutPrefix(m.Msg, "block ")
		if !ok {
			continue
		}

		text, _, _ = strings.Cut(text, " ")
		k, err := decodeCID(text)
		if err != nil {
			return c.unusable(ErrNotIPFS, err.Error())
		}

		found = true
		if !damaged(k) {
			return nil
		}
	}
}

func (c *Client) collectGarbage(ctx context.Context, removed func(cid.Cid) bool) error {
	for !c.gcLock.TryLock() { // call TryLock repeatedly, because new calls of Add would have to wait while Lock waits
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	defer c.gcLock.Unlock()

	r, err := c.do(ctx, request{command: "repo/gc", args: args("stream-errors", "true"), idle: c.cfg.SlowIdleTimeout})
	if err != nil {
		return err
	}
	defer r.close()

	var failed string // the first error
	for {
		var m kuborpc.Removed
		err := r.next(&m)
		switch {
		case failed != "" && (errors.Is(err, io.EOF) || isKuboError(err)):
			return pinset.Errorf(pinset.KindInternal, "could not remove some blocks: %s", failed)
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case m.Error != "":
			failed = cmp.Or(failed, m.Error)
			continue
		}

		if m.Key == nil {
			return c.unusable(ErrNotIPFS, "repo/gc returned neither a CID nor an error")
		}
		k, err := decodeCID(m.Key.CID)
		if err != nil {
			return c.unusable(ErrNotIPFS, err.Error())
		}
		if !removed(k) {
			return nil
		}
	}
}

// diskSync lets many calls of Sync share one sync. Kubo does not sync its blocks itself, so
// a power cut would destroy those of the last half minute.
type diskSync struct {
	wanted atomic.Uint64 // number of calls of Sync so far
	mu     sync.Mutex
	done   uint64    // number of the last call of Sync whose data is on disk
	next   time.Time // earliest start of the next sync; the pause lets other programs use the disk

	rootsMu sync.Mutex
	roots   []cid.Cid // the DAGs that the next sync must cover; cid.Undef stands for unknown blocks
}

// note makes the next sync cover a DAG, no matter who has written its blocks. Call it when they are stored.
func (d *diskSync) note(root cid.Cid) {
	d.rootsMu.Lock()
	defer d.rootsMu.Unlock()
	if len(d.roots) <= disk.FewFiles && !slices.Contains(d.roots, root) { // with more, the sync covers everything
		d.roots = append(d.roots, root)
	}
}

// minSyncPause is the minimum pause between two syncs. During a sync, the Go runtime often
// cannot use one of the processor cores, even if there is nothing to write.
const minSyncPause = 2 * time.Millisecond

// Sync makes this computer write cached data to disk, so that the blocks that this client has
// pinned, imported or fetched survive a power cut. It cannot do this for Kubo on another computer.
func (c *Client) Sync(context.Context) error {
	if c.isCluster() {
		return nil // the data is on other machines
	}
	d := &c.disk
	call := d.wanted.Add(1)
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.done >= call {
		return nil
	}
	time.Sleep(time.Until(d.next))
	covered := d.wanted.Load()
	d.rootsMu.Lock()
	roots := d.roots
	d.roots = nil
	d.rootsMu.Unlock()

	start := time.Now()
	c.syncDisk(roots)
	d.done = covered
	d.next = time.Now().Add(min(max(time.Since(start), minSyncPause), time.Second))
	return nil
}

// Risks are the settings of a Kubo that endanger data.
type Risks struct {
	LosesDataInPowerCut bool // see IsKnownToSync
	ReturnsDamagedData  bool // Kubo does not check the blocks that it reads

	// WatchedInstead is the folder on Kubo's computer whose disk RepoStat measures, because the client cannot
	// see the blocks. It is "" if the client sees them, or measures no disk.
	WatchedInstead string
}

// Risks reads the settings of Kubo. It also checks the version again, because Kubo can be replaced
// between two requests.
func (c *Client) Risks(ctx context.Context) (Risks, error) {
	c.versionOK.Store(false)
	c.stores.forget()
	store, err := c.datastore(ctx)
	if err != nil {
		return Risks{}, err
	}
	risks := Risks{LosesDataInPowerCut: !c.IsKnownToSync(ctx), ReturnsDamagedData: !store.HashOnRead}
	if c.BlockFolder() == "" {
		risks.WatchedInstead, _, err = c.reportedDisk(ctx)
	}
	return risks, err
}

// IsIPFSCluster reports whether the server is the IPFS proxy of an ipfs-cluster.
func (c *Client) IsIPFSCluster(ctx context.Context) bool {
	q := request{command: "repo/stat", args: args("size-only", "true"), idle: c.cfg.IdleTimeout}
	_ = c.call(ctx, q, &struct{}{}) // ignore the error, because the headers of the response are enough
	return c.ipfsCluster.Load()
}

type datastoreConfig struct {
	Spec       json.RawMessage
	HashOnRead bool
}

func (c *Client) datastore(ctx context.Context) (datastoreConfig, error) {
	var m struct{ Datastore datastoreConfig }
	err := c.call(ctx, request{command: "config/show", idle: c.cfg.IdleTimeout}, &m)
	return m.Datastore, err
}
