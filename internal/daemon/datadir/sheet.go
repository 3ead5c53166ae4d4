package datadir

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/features/privacy/sheet"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Files in a peer's directory.
const (
	copiesFile     = "key-copies" // sheet.Copies as JSON
	directionsFile = "directions" // the text of an invite for a restored key, until the peer has a cluster
)

// sheetPeers is the number of members whose addresses a sheet has.
const sheetPeers = 6

// Sheet returns the sheet of this peer, which need not run.
func (d Dir) Sheet() (sheet.Sheet, error) {
	s, err := d.savedKeys()
	if err != nil {
		return s, err
	}
	if cfg, err := d.LoadConfig(nil); err == nil { // wrong settings must not keep her from saving the key
		s.Name = cfg.Name
	}

	current, _, err := d.ReadClusters()
	if len(current) == 0 {
		s.Directions, _ = identity.ParseInvite(d.restoredDirections()) // usually there are none
		return s, err
	}
	s.Directions, s.IsSteward = current[0].directions(s.Member)
	return s, nil
}

// savedKeys returns a sheet with only the keys.
func (d Dir) savedKeys() (s sheet.Sheet, _ error) {
	if !disk.Exists(d.KeyFile()) {
		return s, pinset.NotFound("there is no member in %s", d).WithHint("%s", d.Do(pinset.DoUp))
	}
	further, err := os.ReadFile(d.FurtherKeysFile())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return s, err
	}
	key, err := identity.ReadKeyCopy(d.KeyFile())
	if err != nil {
		return s, pinset.Invalid("%w", err)
	}

	s.Member = key.WithFurther(string(further))
	typed, _ := sheet.Read(s.Member.Further()) // usually there are none
	s.Earlier = slices.DeleteFunc(typed.Keys(), func(other private.Key) bool { return other.ID == private.KeyOf(key).ID })
	return s, nil
}

// directions returns zero if the cluster's files cannot be read. The key then needs an invite.
func (c Cluster) directions(member identity.Key) (_ identity.Invite, isSteward bool) {
	f, rendezvous, err := c.Load()
	if err != nil {
		return identity.Invite{}, false
	}
	stewards, err := c.LoadStewards(f)
	if err != nil {
		return identity.Invite{}, false
	}

	i := identity.Invite{Cluster: c.ID, Name: f.Name(), RendezvousKey: rendezvous.Newest(), Stewards: stewards.Succession()[1:]}
	skipped := append(member.FormerPeers(), member.ID())
	for _, p := range c.KnownPeers() {
		if len(i.Peers) < sheetPeers && !slices.Contains(skipped, p.ID) {
			i.Peers = append(i.Peers, peer.AddrInfo{ID: p.ID, Addrs: members.AddrsForInvite(p.Addrs)})
			skipped = append(skipped, p.ID)
		}
	}
	return i, stewards.Succession().Steward() == member.ID()
}

func (d Dir) restoredDirections() string {
	text, _ := os.ReadFile(d.Path(directionsFile)) // usually there is none
	return string(text)
}

// RestoredDirections returns what stands in for an invite while a restored key has no cluster, or "".
func (d Dir) RestoredDirections() string {
	if further := d.RestoredPeer(); further != "" {
		return further.restoredDirections()
	}
	return d.restoredDirections()
}

// Copies returns what is known of the copies of this peer's keys.
func (d Dir) Copies() (c sheet.Copies) {
	raw, err := os.ReadFile(d.Path(copiesFile))
	if err != nil {
		return d.copiesOfFormat6()
	}
	_ = json.Unmarshal(raw, &c) // a damaged file proves no copy
	return c
}

// changingCopies is locked while a copiesFile changes. If a command overwrites a change of the peer, a copy only does not count.
var changingCopies sync.Mutex

// ChangeCopies stores the result of a function, unless that fails. It also ends the reminder to save the key, once that has a copy.
func (d Dir) ChangeCopies(change func(*sheet.Copies) error) error {
	changingCopies.Lock()
	defer changingCopies.Unlock()

	c := d.Copies()
	before := c.Line
	if err := change(&c); err != nil {
		return err
	}

	raw, _ := json.Marshal(c) // cannot fail for these types
	if err := disk.WriteFile(d.Path(copiesFile), raw); err != nil || c.Line == before {
		return err
	}
	return disk.WriteFile(d.KeySavedFile(), nil)
}

// The files in which format 6 has noted copies.
const (
	elsewhereFile = "key-elsewhere"     // exists if the key was saved on another disk
	confirmedFile = "private/confirmed" // has the ID of a key of which a person has typed six characters
)

// copiesOfFormat6 takes each copy to have all keys that the peer has now, as that format did.
func (d Dir) copiesOfFormat6() (c sheet.Copies) {
	confirmed, _ := os.ReadFile(d.Path(confirmedFile)) // usually there is none
	if len(confirmed) > 0 {
		c = sheet.Copies{Keys: []string{string(confirmed)}, Unchecked: []string{string(confirmed)}}
	}
	if len(confirmed) == 0 && !d.Has(elsewhereFile) {
		return c
	}

	s, err := d.savedKeys()
	switch {
	case err != nil:
	case d.Has(elsewhereFile):
		c.AddKeys(s.Keys()...)
	case c.Has(s.Keys()[0].ID):
		c.AddKeys(s.Earlier...)
	}
	return c
}

// MigrateCopies writes what format 6 has noted into the present file. It must be called before the peer gets a further key.
func (d Dir) MigrateCopies() error {
	if !d.Has(elsewhereFile) && !d.Has(confirmedFile) {
		return nil
	}
	if err := d.ChangeCopies(func(*sheet.Copies) error { return nil }); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(d.Path(elsewhereFile)), os.RemoveAll(d.Path(confirmedFile)))
}
