package datadir

import (
	"errors"
	"io/fs"
	"os"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/storage/disk"
)

// An evicted key never returns, so its peer joins again with a new one, and keeps all else. The key is saved before a
// member admits it, and the cluster's new directory waits beside the old one until the next start.

const (
	// NewKeyFile is in the directory of a cluster that has admitted NextKey.
	NewKeyFile = "new-key"

	nextKeyFile     = "next.key"
	formerPeersFile = "former-peers"
	nextSuffix      = ".next" // of a cluster's directory that waits
)

// NextKey returns the key that follows the present one. further has the keys for private items that it must keep.
func (d Dir) NextKey(further string) (identity.Key, error) {
	key, err := identity.LoadKey(d.Path(nextKeyFile))
	if errors.Is(err, fs.ErrNotExist) {
		key, err = identity.NewKey()
	}
	if err != nil {
		return key, err
	}
	key = key.WithFurther(further)
	return key, key.Save(d.Path(nextKeyFile))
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
	old, err := identity.LoadKey(d.KeyFile())
	if err != nil {
		return err
	}
	former, _ := os.ReadFile(d.Path(formerPeersFile)) // usually there is none
	if err := disk.WriteFile(d.Path(formerPeersFile), append(former, old.ID().String()+"\n"...)); err != nil {
		return err
	}

	// No copy of the new key exists yet.
	if err := errors.Join(os.RemoveAll(d.KeySavedFile()), os.RemoveAll(d.KeyElsewhereFile())); err != nil {
		return err
	}
	return errors.Join(disk.SyncDir(d.Path("clusters")), os.Rename(d.Path(nextKeyFile), d.KeyFile()), disk.SyncDir(string(d)))
}

// FormerPeers returns the IDs that this peer had before it got a new key.
func (d Dir) FormerPeers() (ids []peer.ID) {
	text, _ := os.ReadFile(d.Path(formerPeersFile)) // usually there is none
	for line := range strings.FieldsSeq(string(text)) {
		if id, err := peer.Decode(line); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}
