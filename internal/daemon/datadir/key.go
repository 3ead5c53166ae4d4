package datadir

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// LoadKey returns this peer's key, and creates it if there is none.
func (d Dir) LoadKey() (identity.Key, error) {
	if err := d.takeRestoredKey(); err != nil {
		return identity.Key{}, err
	}
	key, err := identity.LoadKey(d.KeyFile())
	if err == nil {
		return key, nil
	}
	if errors.Is(err, identity.ErrExposed) {
		return key, pinset.Invalid("%w", err).WithHint("chmod -R go-rwx %s", d)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		away := string(d)
		if d.Has(moreDir) { // the other clusters must stay
			away = d.KeyFile() + " and " + d.Path("clusters")
		}
		return key, pinset.Invalid("%w", err).
			WithOpenHint("restore the file from a backup, or with %q. Without a copy, move %s away, and ask a member for an invite that replaces this computer",
				d.Do(pinset.DoKeyRestore, "FILE"), away)
	}
	if key, err = identity.NewKey(); err != nil {
		return key, err
	}
	return key, key.Save(d.KeyFile())
}

// KeySavedFile returns the path of a file that exists once the user has a copy of the key.
func (d Dir) KeySavedFile() string { return d.Path("key-saved") }

// KeyElsewhereFile returns the path of a file that exists once the key is known to be on another disk. KeySavedFile
// proves less, because any output or download makes it.
func (d Dir) KeyElsewhereFile() string { return d.Path("key-elsewhere") }

// NoteKeyElsewhere lets the key count as one that outlives this computer.
func (d Dir) NoteKeyElsewhere() error {
	return errors.Join(disk.WriteFile(d.KeySavedFile(), nil), disk.WriteFile(d.KeyElsewhereFile(), nil))
}

// SaveKey copies this peer's key to a file with the mode 0600, and returns the peer's ID. It never
// overwrites another file (KindConflict), and refuses a file in the data directory (KindInvalid).
// Only a copy on another disk ends the reminder to save the key; elsewhere reports whether it is one.
func (d Dir) SaveKey(path string) (id peer.ID, elsewhere bool, err error) {
	key, err := d.existingKey()
	if err != nil {
		return "", false, err
	}

	dir, err1 := filepath.Abs(string(d.Home()))
	path, err2 := filepath.Abs(path)
	if err := errors.Join(err1, err2); err != nil {
		return "", false, err
	}
	if strings.HasPrefix(path, dir+string(filepath.Separator)) {
		return "", false, pinset.Invalid("%s would be lost together with the key", path).WithHint("choose a file on another disk, such as a USB stick")
	}
	if there, err := identity.ReadKeyCopy(path); disk.Exists(path) && (err != nil || there.ID() != key.ID()) {
		return "", false, pinset.Errorf(pinset.KindConflict, "%s exists already", path).WithHint("give the name of a new file")
	}
	if err := key.Save(path); err != nil {
		return "", false, pinset.Invalid("%w", err).WithHint("choose a folder that exists, and that you can write to")
	}
	if config.HasOwnContainer() || !disk.Outlives(path, dir) { // a container's own files only seem to be on another disk
		return key.ID(), false, nil
	}
	return key.ID(), true, d.NoteKeyElsewhere()
}

// WriteKey writes what SaveKey saves to w, and then ends the reminder to save the key.
func (d Dir) WriteKey(w io.Writer) error {
	key, err := d.existingKey()
	if err != nil {
		return err
	}
	text, err := key.Text()
	if err != nil {
		return err
	}

	if _, err := w.Write(text); err != nil {
		return err
	}
	return disk.WriteFile(d.KeySavedFile(), nil)
}

// FurtherKeysFile returns the path of the keys for the private items of earlier computers.
func (d Dir) FurtherKeysFile() string { return filepath.Join(d.Path("private"), "keys") }

// existingKey is like LoadKey, but creates no key. The result has all that a copy needs.
func (d Dir) existingKey() (identity.Key, error) {
	if !disk.Exists(d.KeyFile()) {
		return identity.Key{}, pinset.NotFound("there is no member in %s", d).WithHint("%s", d.Do(pinset.DoUp))
	}
	further, err := os.ReadFile(d.FurtherKeysFile())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return identity.Key{}, err
	}
	key, err := d.LoadKey()
	return key.WithFurther(string(further)), err
}

// RestoreKey makes a saved key the key of a new peer, and returns the peer's ID. The error has
// KindConflict if the directory already belongs to a cluster under another key.
func (d Dir) RestoreKey(path string) (peer.ID, error) {
	key, err := ReadSavedKey(path)
	if err != nil {
		return "", err
	}

	current, _, _ := d.ReadClusters() // before the lock, because a running peer holds it
	if there, err := identity.ReadKeyCopy(d.KeyFile()); err == nil && there.ID() != key.ID() && len(current) > 0 {
		return "", d.belongsToAnother()
	}

	lock, err := d.Lock()
	if err != nil {
		return "", err
	}
	defer lock.Unlock()

	clusters, err := d.CurrentClusters()
	if err != nil {
		return "", err
	}
	if there, err := identity.ReadKeyCopy(d.KeyFile()); err == nil && there.ID() != key.ID() && len(clusters) > 0 {
		return "", d.belongsToAnother()
	}
	if err := key.Save(d.KeyFile()); err != nil {
		return "", err
	}
	return key.ID(), d.NoteKeyElsewhere()
}

func (d Dir) belongsToAnother() error {
	return pinset.Errorf(pinset.KindConflict, "%s already belongs to another member", d).
		WithHint("if the key is for a further cluster, choose a name for that: %s", pinset.DoKeyRestore.With("FILE").At(d.Home().Command()+" --cluster NAME"))
}

// ReadSavedKey reads a file that SaveKey or the web page has made.
func ReadSavedKey(path string) (identity.Key, error) {
	key, err := identity.ReadKeyCopy(path)
	if err != nil {
		return key, pinset.Invalid("%w", err).WithHint("give the file in which you saved your key")
	}
	return key, nil
}

// AwaitsInvite is the contents of FurtherFile while a further peer has a restored key and no
// cluster. A key does not say to which cluster it belongs, so the next join uses this peer.
const AwaitsInvite = "restored"

// RestoredPeer returns the directory of the further peer that awaits an invite, or "".
func (d Dir) RestoredPeer() Dir {
	for _, dir := range d.PeerDirs() {
		if text, _ := os.ReadFile(dir.Path(FurtherFile)); string(text) == AwaitsInvite {
			if current, _, err := dir.ReadClusters(); err == nil && len(current) == 0 {
				return dir
			}
		}
	}
	return ""
}

// CheckKeyUnused returns an error if a peer of this computer has the key.
func (d Dir) CheckKeyUnused(key identity.Key) error {
	for _, c := range d.LocalClusters() {
		if there, err := identity.ReadKeyCopy(c.Dir.KeyFile()); err == nil && there.ID() == key.ID() {
			return pinset.Errorf(pinset.KindConflict, "this key is already in use for cluster %q", c.Name).WithHint("give the key of the other cluster")
		}
	}
	return nil
}

// CheckSavedKey returns an error unless the computer can use the contents of a key file to join
// the cluster of an invite.
func (d Dir) CheckSavedKey(text, invite string) error {
	key, err := identity.ParseKey([]byte(text))
	if err != nil {
		return pinset.Invalid("this file is not a key, or it is damaged").WithHint("choose the file that you saved on the old computer")
	}
	if err := d.CheckKeyUnused(key); err != nil {
		return err
	}

	parsed, err := identity.ParseInvite(invite)
	if err != nil {
		return nil // join explains what is wrong with the invite
	}
	if c, err := d.Find(string(parsed.Cluster)); err == nil {
		return pinset.Errorf(pinset.KindConflict, "this computer has already joined %q with another key", c.Name).
			WithHint("ask an admin to confirm that this computer replaces the old one")
	}
	return nil
}

// RestoredKeyFile is in the directory of a cluster that a running peer has joined with a saved key.
// It appears together with that directory, so that no crash can leave the cluster with the wrong key.
const RestoredKeyFile = "restored-key"

// takeRestoredKey makes a RestoredKeyFile the key of the peer.
func (d Dir) takeRestoredKey() error {
	current, _, err := d.ReadClusters()
	if err != nil || len(current) == 0 || !current[0].Has(RestoredKeyFile) {
		return err
	}
	if err := os.Rename(current[0].Path(RestoredKeyFile), d.KeyFile()); err != nil {
		return d.WriteError("restore the key", err)
	}
	return d.NoteKeyElsewhere()
}
