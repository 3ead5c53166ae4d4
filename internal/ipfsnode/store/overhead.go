package store

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"

	ds "github.com/ipfs/go-datastore"
	flatfs "github.com/ipfs/go-ds-flatfs"

	"github.com/pinfold/pinfold/internal/storage/disk"
)

// Blocks take more of the disk than their size. Each one is a file, which takes whole blocks of the
// file system, called units here. The files are in up to 1,024 directories, which take units, too.

// minUnit is the unit of most file systems, in bytes.
const minUnit = 4096

// measureUnit returns how many bytes the smallest file takes. statfs is of no use here, because ZFS
// and network file systems report the size of their largest transfers.
func measureUnit(dir string) int64 {
	info, err := os.Stat(filepath.Join(dir, flatfs.SHARDING_FN))
	if err != nil {
		return minUnit
	}
	return max(minUnit, disk.Taken(info))
}

// paddingOf returns how many bytes of its last unit a block leaves unused.
func (u *usage) paddingOf(size int64) int64 { return (u.unit - size%u.unit) % u.unit }

// shardOf returns the name of the directory that contains a block.
func shardOf(key ds.Key) string {
	name := key.BaseNamespace()
	return name[len(name)-3 : len(name)-1]
}

// measureShard records how much of the disk a directory of blocks takes now.
func (s *Store) measureShard(name string) {
	if !s.cfg.CountOverhead {
		return
	}
	var taken int64
	info, err := os.Stat(filepath.Join(s.cfg.Dir, name))
	if err == nil {
		taken = disk.Taken(info)
	}

	u := &s.usage
	u.mu.Lock()
	defer u.mu.Unlock()
	u.shardBytes += taken - u.shards[name]
	u.shards[name] = taken
	if err != nil {
		delete(u.shards, name)
	}
}

func (s *Store) shardNames() (names []string) {
	entries, _ := os.ReadDir(s.cfg.Dir) // without the list, directories count when a block is written to them
	for _, e := range entries {
		if e.IsDir() && len(e.Name()) == 2 {
			names = append(names, e.Name())
		}
	}
	return names
}

// Fingerprint returns a text that changes when files are added to the store or removed from it.
func (s *Store) Fingerprint() string {
	hash := sha256.New()
	for _, name := range s.shardNames() {
		if info, err := os.Stat(filepath.Join(s.cfg.Dir, name)); err == nil {
			fmt.Fprintln(hash, name, info.ModTime().UnixNano())
		}
	}
	return hex.EncodeToString(hash.Sum(nil))
}

// removeEmptyShards frees the space of directories whose blocks were all deleted.
func (s *Store) removeEmptyShards() {
	for i := range s.blockLocks { // a writer creates the directory before it puts its file there
		s.blockLocks[i].Lock()
		defer s.blockLocks[i].Unlock()
	}
	for _, name := range s.shardNames() {
		if os.Remove(filepath.Join(s.cfg.Dir, name)) == nil { // fails unless the directory is empty
			s.measureShard(name)
		}
	}
}

// Overhead returns how many bytes of the disk the blocks take in addition to Used.
func (s *Store) Overhead() uint64 {
	s.usage.mu.Lock()
	defer s.usage.mu.Unlock()
	return uint64(max(0, s.usage.padding+s.usage.shardBytes))
}

// Taken returns the number of bytes that count against the limit.
func (s *Store) Taken() uint64 { return s.Used() + s.Overhead() }
