package daemon

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/disk"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// KeySavedFile returns the path of a file that exists once the user has a copy of the key.
func (d Dir) KeySavedFile() string { return d.Path("key-saved") }

// SaveKey copies this peer's key to a file with the mode 0600, and returns the peer's ID. It never
// overwrites another file (KindConflict), and refuses a file in the data directory (KindInvalid).
// Only a copy on another disk ends the reminder to save the key; elsewhere reports whether it is one.
func (d Dir) SaveKey(path string) (id peer.ID, elsewhere bool, err error) {
	if !disk.Exists(d.KeyFile()) {
		return "", false, pinset.NotFound("there is no peer in %s", d).WithHint("%s up", d.Program())
	}
	key, err := d.LoadKey()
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
	if !disk.Outlives(path, dir) {
		return key.ID(), false, nil
	}
	return key.ID(), true, disk.WriteFile(d.KeySavedFile(), nil)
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
	return key.ID(), disk.WriteFile(d.KeySavedFile(), nil)
}

func (d Dir) belongsToAnother() error {
	return pinset.Errorf(pinset.KindConflict, "%s already belongs to another peer", d).
		WithHint("if the key is for a further cluster, choose a name for that: %s --cluster NAME key restore FILE", d.Home().Command())
}

// ReadSavedKey reads a file that SaveKey or the web page has made.
func ReadSavedKey(path string) (identity.Key, error) {
	key, err := identity.ReadKeyCopy(path)
	if err != nil {
		return key, pinset.Invalid("%w", err).WithHint("give the file that `pinfold key save` or the web page has made")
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

// RestoreFurtherKey is like RestoreKey, for a cluster called o.ClusterName that the computer is
// not in yet. If the computer has other clusters, which may be running, the key goes to a further
// peer, which joins the next new cluster. The error has KindConflict if another peer has this key,
// or if another restored key still awaits its invite.
func RestoreFurtherKey(o Options, path string) (peer.ID, error) {
	key, err := ReadSavedKey(path)
	if err != nil {
		return "", err
	}
	clusters := o.Dir.LocalClusters()
	if len(clusters) == 0 {
		return o.Dir.RestoreKey(path)
	}
	if err := o.Dir.CheckKeyUnused(key); err != nil {
		return "", err
	}
	if dir := o.Dir.RestoredPeer(); dir != "" {
		if there, err := identity.ReadKeyCopy(dir.KeyFile()); err == nil && there.ID() != key.ID() {
			return "", pinset.Errorf(pinset.KindConflict, "the key that you restored before has not joined its cluster yet").
				WithHint("first run: %s join. If that was the wrong key, remove %s", o.Dir.Home().Command(), dir)
		}
		return dir.RestoreKey(path)
	}
	if o, err = o.further(o.ClusterName, AwaitsInvite); err == nil {
		err = o.Dir.ForgetIdentity()
	}
	if err == nil {
		_, err = o.Dir.RestoreKey(path)
	}
	if err != nil && o.Dir != "" {
		o.Dir.Discard()
	}
	return key.ID(), err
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

// joinKey returns the key with which the peer joins a cluster.
func (o Options) joinKey() (identity.Key, error) {
	if o.savedKey != nil {
		return identity.ParseKey(o.savedKey)
	}
	return o.Dir.LoadKey()
}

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

// ForgetIdentity removes the name, place and tags that a further peer has taken from the first
// one, so that recallSettings brings back its own.
func (d Dir) ForgetIdentity() error {
	cfg, err := d.SavedConfig()
	if err != nil {
		return err
	}
	cfg.Name, cfg.Region, cfg.Household, cfg.Tags = Defaults().Name, "", "", nil
	return d.SaveConfig(cfg)
}

// downloadKey returns the contents of the key file, and notes that the user has a copy.
func (d *Daemon) downloadKey() ([]byte, error) {
	text, err := os.ReadFile(d.dir.KeyFile())
	if err != nil {
		return nil, err
	}
	return text, disk.WriteFile(d.dir.KeySavedFile(), nil)
}

// checkOnlyAdmin tells the steward how its role can survive this computer. A founder without
// other members has nobody to appoint, and nobody to rejoin with the key.
func (d *Daemon) checkOnlyAdmin() []health.Finding {
	a := d.state.Authority()
	if a.Steward() != d.key.ID() || len(a.Members()) < 2 {
		return nil
	}
	f := health.Finding{
		Code: "only-admin", Severity: health.Info,
		Title:  "you are the only admin",
		Detail: "if this computer dies, another member must take over, and each member must agree to that",
	}
	const appoint, save = "appoint a second admin: pinfold peers role NAME admin", "save your key on another disk: pinfold key save FILE"
	switch isAlone, isSaved := len(a.AllAdmins()) == 1, disk.Exists(d.dir.KeySavedFile()); {
	case isAlone && isSaved:
		f.Detail, f.Advice = "while this computer is off, nobody can confirm or evict a member", appoint
	case isAlone:
		f.Advice = save + "\nAlso " + appoint
	case isSaved:
		return nil
	default:
		f.Code, f.Title, f.Advice = "key-not-saved", "only you can appoint admins, and your key has no copy", save
	}
	return []health.Finding{f}
}

// placeTaken is a file that exists once this peer has taken the place of the member that it replaces.
const placeTaken = "place-taken"

// recallSettings gives a new computer the name, place and tags of the one that has died. A peer
// that joins with a restored key finds them in its own last record. A peer with a new key finds
// them in the record of the namesake that it replaces.
func (d *Daemon) recallSettings(have identity.Record) error {
	a := d.state.Authority()
	if own, ok := a.LastRecord(d.key.ID()); ok && d.joining() {
		return d.fillSettings(own)
	}
	old, ok := a.LastRecord(have.Replaces)
	if !ok || old.Name != have.Name {
		return nil
	}
	if _, err := os.Stat(d.dir.Path(placeTaken)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := d.fillSettings(old); err != nil {
		return err
	}
	return disk.WriteFile(d.dir.Path(placeTaken), nil)
}

// fillSettings copies the settings that the user has not chosen from an earlier record.
func (d *Daemon) fillSettings(old identity.Record) error {
	cfg, changes := d.settings.config(), map[string]string{}
	if cfg.Name == Defaults().Name && cfg.Name != old.Name {
		changes["name"] = old.Name
	}
	if cfg.Region == "" && cfg.Household == "" {
		for i, key := range []string{"region", "household"}[:min(2, len(old.Domains))] {
			changes[key] = old.Domains[i]
		}
	}
	if len(cfg.Tags) == 0 && len(old.Tags) > 0 {
		changes["tags"] = strings.Join(old.Tags, ",")
	}
	if len(changes) == 0 {
		return nil
	}
	return d.settings.set(changes)
}
