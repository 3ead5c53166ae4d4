package ipfsclient

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/ipfs/boxo/datastore/dshelp"
	"github.com/ipfs/go-cid"
	"golang.org/x/sys/unix"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/storage/disk"
)

// diskSyncer writes what Kubo has stored to disk. If it has proof of where that is, it syncs only
// the files of small DAGs, or else those file systems, so that a pin waits for few other writes.
// Otherwise it syncs all.
type diskSyncer struct {
	find    func() *localKubo
	syncAll func()
	kubo    *localKubo // the Kubo of the last sync; nil without proof
}

// newDiskSyncer returns a function that writes the data of a client's Kubo to disk. Only one
// goroutine at a time may call that function.
func newDiskSyncer(c *Client) func(roots []cid.Cid) {
	find := func() *localKubo { return c.finder.find(c.baseURL) }
	return (&diskSyncer{find: find, syncAll: unix.Sync}).sync
}

func (s *diskSyncer) sync(roots []cid.Cid) {
	k := s.find()
	if k != nil && k == s.kubo && (syncSmallDAGs(k, roots) || syncFileSystems(k.folders())) {
		return
	}

	// The first sync for a Kubo covers all file systems, because another Kubo may have stored the data.
	s.kubo = nil
	if k != nil && k.hasUsualLayout() {
		s.kubo = k
	}
	s.syncAll()
}

// syncSmallDAGs syncs the files of all blocks of some DAGs, and reports whether that was enough. Kubo
// syncs each pin itself, but not the entry of a new file in its datastore.
func syncSmallDAGs(k *localKubo, dags []cid.Cid) bool {
	var files []string
	for i := 0; i < len(dags); i++ {
		if len(dags) > disk.FewFiles || !dags[i].Defined() {
			return false
		}
		var err error
		var data []byte
		if wrapper.IsInline(dags[i]) {
			data = wrapper.InlineData(dags[i])
		} else {
			name := dshelp.MultihashToDsKey(dags[i].Hash()).BaseNamespace()
			file := filepath.Join(k.blocks, name[len(name)-3:len(name)-1], name+".data") // with other sharding, no file is found
			if data, err = os.ReadFile(file); err != nil {
				return false
			}
			files = append(files, file)
		}

		links, err := dagblock.Links(dags[i], data)
		if err != nil {
			return false
		}
		for _, l := range links {
			dags = append(dags, l.CID)
		}
	}
	return disk.SyncFiles(k.blocks, files) == nil && disk.SyncDir(filepath.Join(k.repo, "datastore")) == nil
}

// plainFileSystems are those for which syncfs does as much as sync. Others, such as mergerfs, can
// leave the data in the cache of a file system below them.
var plainFileSystems = []uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, unix.TMPFS_MAGIC}

// syncFileSystems syncs each file system that has one of the folders, and reports whether that
// was enough.
func syncFileSystems(folders []string) bool {
	synced := map[uint64]bool{}
	for _, folder := range folders {
		if !syncFileSystem(folder, synced) {
			return false
		}
	}
	return true
}

func syncFileSystem(folder string, synced map[uint64]bool) bool {
	f, err := os.Open(folder)
	if err != nil {
		return false
	}
	defer f.Close()

	var fs unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &fs) != nil || !slices.Contains(plainFileSystems, uint32(fs.Type)) {
		return false
	}
	var stat unix.Stat_t
	if unix.Fstat(int(f.Fd()), &stat) != nil {
		return false
	}

	device := uint64(stat.Dev)
	if !synced[device] {
		synced[device] = unix.Syncfs(int(f.Fd())) == nil
	}
	return synced[device]
}
