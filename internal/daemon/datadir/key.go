package datadir

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/features/privacy/sheet"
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

// KeySavedFile returns the path of a file that exists once the key has left this directory in any way. That
// proves less than Copies.
func (d Dir) KeySavedFile() string { return d.Path("key-saved") }

// SaveKey writes this peer's sheet to a file with the mode 0600, and reads it back. It never overwrites another
// file (KindConflict), and refuses a file in the data directory (KindInvalid). The copy counts only after NoteCopy.
func (d Dir) SaveKey(path string) (saved sheet.Typed, _ error) {
	s, err := d.Sheet()
	if err != nil {
		return saved, err
	}

	dir, err1 := filepath.Abs(string(d.Home()))
	path, err2 := filepath.Abs(path)
	if err := errors.Join(err1, err2); err != nil {
		return saved, err
	}
	if strings.HasPrefix(path, dir+string(filepath.Separator)) {
		return saved, pinset.Invalid("%s would be lost together with the key", path).WithHint("choose a file on another disk, such as a USB stick")
	}
	if err := checkOverwrite(path, s); err != nil {
		return saved, err
	}

	if err := disk.WriteFile(path, []byte(s.Text())); err != nil {
		return saved, pinset.Invalid("save key: %w", err).WithHint("choose a folder that exists, and that you can write to")
	}
	return readSheet(path)
}

// checkOverwrite returns an error if a path has anything that a sheet lacks.
func checkOverwrite(path string, s sheet.Sheet) error {
	info, err := os.Stat(path)
	if err != nil {
		return nil //nolint:nilerr // the file is new, or writing it fails
	}

	exists := pinset.Errorf(pinset.KindConflict, "%s exists already", path)
	if !info.Mode().IsRegular() { // a pipe would never end
		return exists.WithHint("give the name of a new file, or - for the standard output")
	}
	there, err := readSheet(path)
	if err != nil || there.Member.ID() != s.Member.ID() {
		return exists.WithHint("give the name of a new file")
	}
	if there.Bad > 0 || !s.HasKeysOf(there.Sheet) {
		return exists.WithHint("it has a key that this computer lacks. Give the name of a new file, or first take that key: %s", pinset.DoKeyAdd.With("FILE"))
	}
	return nil
}

func readSheet(path string) (sheet.Typed, error) {
	f, err := os.Open(path)
	if err != nil {
		return sheet.Typed{}, err
	}
	defer func() { _ = f.Close() }() // it was only read

	text, err := io.ReadAll(io.LimitReader(f, sheet.MaxSize))
	if err != nil {
		return sheet.Typed{}, err
	}
	return sheet.ReadMember(string(text))
}

// IsOutlivedBy reports whether a file is shown to lie on another physical disk or computer.
func (d Dir) IsOutlivedBy(path string) bool {
	dir, err1 := filepath.Abs(string(d.Home()))
	path, err2 := filepath.Abs(path)
	if errors.Join(err1, err2) != nil || config.HasOwnContainer() { // a container's own files only seem to be on another disk
		return false
	}
	return disk.Outlives(path, dir)
}

// NoteCopy lets the keys in a text count as ones that outlive this computer.
func (d Dir) NoteCopy(text sheet.Typed) error {
	return d.ChangeCopies(func(c *sheet.Copies) error {
		c.AddTyped(text)
		return nil
	})
}

// WriteKey writes what SaveKey saves to w, and then ends the reminder to save the key.
func (d Dir) WriteKey(w io.Writer) error {
	s, err := d.Sheet()
	if err != nil {
		return err
	}
	if _, err := io.WriteString(w, s.Text()); err != nil {
		return err
	}
	return disk.WriteFile(d.KeySavedFile(), nil)
}

// FurtherKeysFile returns the path of the keys for the private items of earlier computers.
func (d Dir) FurtherKeysFile() string { return filepath.Join(d.Path("private"), "keys") }

// RestoreKey makes the key of a sheet that of a new peer. The error has
// KindConflict if the directory already belongs to a cluster under another key.
func (d Dir) RestoreKey(s sheet.Sheet) error {
	key := s.Member

	current, _, _ := d.ReadClusters() // before the lock, because a running peer holds it
	if there, err := identity.ReadKeyCopy(d.KeyFile()); err == nil && there.ID() != key.ID() && len(current) > 0 {
		return d.belongsToAnother()
	}

	lock, err := d.Lock()
	if err != nil {
		return err
	}
	defer lock.Unlock()

	clusters, err := d.CurrentClusters()
	if err != nil {
		return err
	}
	if there, err := identity.ReadKeyCopy(d.KeyFile()); err == nil && there.ID() != key.ID() && len(clusters) > 0 {
		return d.belongsToAnother()
	}
	if err := key.Save(d.KeyFile()); err != nil {
		return err
	}
	if err := disk.WriteFile(d.KeySavedFile(), nil); err != nil || len(clusters) > 0 {
		return err
	}
	if s.Directions.Cluster == "" {
		return os.RemoveAll(d.Path(directionsFile))
	}
	return disk.WriteFile(d.Path(directionsFile), []byte(s.Directions.String()))
}

func (d Dir) belongsToAnother() error {
	return pinset.Errorf(pinset.KindConflict, "%s already belongs to another member", d).
		WithHint("if the key is for a further cluster, choose a name for that: %s", pinset.DoKeyRestore.With("FILE").At(d.Home().Command()+" --cluster NAME"))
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

// CheckSavedKey returns an error unless the computer can use a key to join the cluster of an invite.
func (d Dir) CheckSavedKey(key identity.Key, invite string) error {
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
	return disk.WriteFile(d.KeySavedFile(), nil)
}
