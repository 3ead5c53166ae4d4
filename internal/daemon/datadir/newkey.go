package datadir

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/storage/disk"
)

// An evicted key never returns, so its peer joins again with a new one, and keeps all else. The key is saved before a
// member admits it, and the cluster's new directory waits beside the old one until the next start.

const (
	// NewKeyFile is in the directory of a cluster that has admitted NextKey.
	NewKeyFile = "new-key"

	nextKeyFile   = "next.key"
	formerKeysDir = "former-keys"
	nextSuffix    = ".next" // of a cluster's directory that waits
)

// NextKey returns the key that follows an evicted one; see identity.Key.Succeeding.
func (d Dir) NextKey(old identity.Key, readingKey string) (identity.Key, error) {
	key, err := identity.LoadKey(d.Path(nextKeyFile))
	if errors.Is(err, fs.ErrNotExist) {
		key, err = identity.NewKey()
	}
	if err != nil {
		return key, err
	}

	if err := os.MkdirAll(d.Path(formerKeysDir), 0o700); err != nil {
		return key, err
	}
	if err := old.Save(d.Path(formerKeysDir, old.ID().String())); err != nil {
		return key, err
	}
	key = key.Succeeding(old, readingKey)
	return key, key.Save(d.Path(nextKeyFile))
}

// FormerKeys returns the evicted keys before one, as far as this directory has them. No cluster accepts them any more,
// but they show which items have come from the folders of this computer.
func (d Dir) FormerKeys(key identity.Key) (former []identity.Key) {
	for _, id := range slices.Backward(key.FormerPeers()) {
		if old, err := identity.LoadKey(d.Path(formerKeysDir, id.String())); err == nil {
			former = append(former, old)
		}
	}
	return former
}

// TakeNextKey completes a join with NextKey. No cluster may be open. After a crash, it can be repeated.
func (d Dir) TakeNextKey() error {
	entries, _ := os.ReadDir(d.Path("clusters")) // a new peer has no such folder
	for _, e := range entries {
		id, isWaiting := strings.CutSuffix(e.Name(), nextSuffix)
		if !isWaiting {
			continue
		}

		c := Cluster{d, identity.ClusterID(id)}
		if err := c.putAside(); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := os.Rename(c.Path()+nextSuffix, c.Path()); err != nil {
			return err
		}
	}

	current, _, err := d.ReadClusters()
	if err != nil || len(current) == 0 || !current[0].Has(NewKeyFile) {
		return err
	}
	if d.Has(nextKeyFile) {
		if err := d.replaceKey(); err != nil {
			return d.WriteError("change the key in", err)
		}
	}
	return os.Remove(current[0].Path(NewKeyFile))
}

func (d Dir) replaceKey() error {
	// No copy of the new key exists yet.
	if err := errors.Join(d.MigrateCopies(), os.RemoveAll(d.KeySavedFile())); err != nil {
		return err
	}
	return errors.Join(disk.SyncDir(d.Path("clusters")), os.Rename(d.Path(nextKeyFile), d.KeyFile()), disk.SyncDir(string(d)))
}
