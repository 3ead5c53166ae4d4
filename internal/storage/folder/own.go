package folder

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// marks contains, for each kind of directory that is never stored, two files by which it is known.
// This also finds the directories of other peers, and a Kubo whose path pinfold does not know.
var marks = [][2]string{
	{"identity.key", "config.toml"}, // the data directory of a peer
	{"owner.json", "owner.lock"},    // the blocks of the embedded node
	{"datastore_spec", "config"},    // a repository of Kubo
	{"SHARDING", "_README"},         // its blocks, which can be on another disk
}

// blocksDir is the name of the directory that the embedded node makes in ipfs.path.
const blocksDir = "pinfold-blocks"

// ownData contains the peer's data directory and its entries, which can be links to other places.
type ownData []fs.FileInfo

func findOwnData(dataDir string) (own ownData) {
	entries, err := os.ReadDir(dataDir)
	if err != nil {
		return nil
	}

	paths := []string{dataDir}
	for _, e := range entries {
		if e.Type()&(fs.ModeSymlink|fs.ModeIrregular) != 0 || e.Name() == "identity.key" {
			paths = append(paths, filepath.Join(dataDir, e.Name()))
		}
	}

	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			own = append(own, info)
		}
	}
	return own
}

// is reports whether a file or directory belongs to pinfold or to an IPFS node.
func (own ownData) is(path string, info fs.FileInfo) bool {
	if slices.ContainsFunc(own, func(o fs.FileInfo) bool { return os.SameFile(o, info) }) {
		return true
	}
	if !info.IsDir() {
		return false
	}
	has := func(name string) bool {
		_, err := os.Lstat(filepath.Join(path, name))
		return err == nil
	}
	return info.Name() == blocksDir || slices.ContainsFunc(marks, func(m [2]string) bool { return has(m[0]) && has(m[1]) })
}

// contains reports whether a path leads to such a file, or into such a directory.
func (own ownData) contains(path string) bool {
	path, err := filepath.Abs(path)
	if err != nil {
		return false // the path cannot be read either
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}

	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && (own.is(path, info) || own.isBehindJunction(path)) {
			return true
		}
	}
	return false
}

// isBehindJunction reports whether a junction leads to own data. filepath.EvalSymlinks follows none.
func (own ownData) isBehindJunction(path string) bool {
	target, err := os.Readlink(path)
	return err == nil && filepath.IsAbs(target) && own.contains(target)
}
