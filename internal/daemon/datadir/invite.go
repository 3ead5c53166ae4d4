package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// A peer that was misled, or has obeyed a thief, cannot mend its state from within. It joins
// again: it trusts a new invite as a newcomer does, and keeps its key and its data.

// Files in the directory of a cluster.
const (
	stewardsFile = "stewards"      // see identity.LoadStewards
	invitedFile  = "invited"       // a crdtstate.Invite as JSON
	AgainFile    = "again"         // an invite with which the next start joins again
	earlierState = "state-before-" // begins the name of a state that this peer has given up
)

// InviteFiles returns the files that say whom a peer with an invite trusts.
func InviteFiles(f *identity.Founding, invite identity.Invite) (map[string][]byte, error) {
	invited, err := json.Marshal(crdtstate.Invite{Snapshot: invite.Snapshot})
	line := append(identity.Succession{f.Founder()}, invite.Stewards...)
	return map[string][]byte{invitedFile: invited, stewardsFile: line.Marshal()}, err
}

// Invited returns what the invite of a joining peer says about the state, or nil.
func (c Cluster) Invited() *crdtstate.Invite {
	raw, err := os.ReadFile(c.Path(invitedFile))
	var invite crdtstate.Invite
	if !c.Has("joining") || err != nil || json.Unmarshal(raw, &invite) != nil {
		return nil
	}
	return &invite
}

// BeginAgain moves the state away if joinAgain has asked for that. It can be repeated after a crash.
func (c Cluster) BeginAgain(f *identity.Founding, key identity.Key) error {
	text, err := os.ReadFile(c.Path(AgainFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	invite, err := identity.ParseInvite(string(text))
	if err != nil {
		return fmt.Errorf("read %s: %w", c.Path(AgainFile), err)
	}

	files, err1 := InviteFiles(f, invite)
	ticket, err2 := invite.Ticket(key.ID())
	peers, err3 := json.Marshal(invite.Peers)
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}

	earlier := c.Path(earlierState + time.Now().UTC().Format("20060102T150405.000"))
	if err := os.Rename(c.Path("state"), earlier); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	files["joining"] = nil
	files[TicketFile] = ticket
	files["peers"] = peers
	files["addresses"] = peers
	for name, content := range files {
		if err := disk.WriteFile(c.Path(name), content); err != nil {
			return err
		}
	}

	if err := os.Remove(c.Path(AgainFile)); err != nil {
		return err
	}
	return disk.SyncDir(c.Path())
}

// EarlierStates returns the states that BeginAgain has moved away, the oldest first.
func (c Cluster) EarlierStates() (dirs []string) {
	entries, _ := os.ReadDir(c.Path()) // if that fails, so does opening the state
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), earlierState) {
			dirs = append(dirs, filepath.Join(c.Path(), e.Name()))
		}
	}
	return dirs
}

// LoadStewards reads whom this peer obeys.
func (c Cluster) LoadStewards(f *identity.Founding) (*identity.Stewards, error) {
	s, err := identity.LoadStewards(c.Path(stewardsFile), f)
	if err != nil {
		return nil, pinset.Invalid("%w", err).WithHint("delete the file. pinfold then takes the stewards from its state")
	}
	return s, nil
}

// TicketFile contains the proof that this peer has an invite; see gossip.Config.Ticket.
const TicketFile = "ticket"

// SaveInvitePeers saves the addresses and the ticket of an invite for a cluster that this peer has
// already joined. It refuses an invite that may be forged.
func (c Cluster) SaveInvitePeers(invite identity.Invite) error {
	_, rendezvousKeys, err := c.Load()
	if err != nil {
		return err
	}
	if invite.RendezvousKey != rendezvousKeys.Newest() { // the rendezvous key may have changed while this peer was off, but the invite may also be forged
		known := c.KnownPeers()
		invite.Peers = slices.DeleteFunc(slices.Clone(invite.Peers), func(p peer.AddrInfo) bool {
			return !slices.ContainsFunc(known, func(k peer.AddrInfo) bool { return k.ID == p.ID })
		})
		if len(invite.Peers) == 0 {
			return pinset.Invalid("this invite may be forged: it contains neither the rendezvous key nor a member that this computer knows of your cluster %q", invite.Name).
				WithHint("if this computer cannot connect to the cluster, ask for an invite from a member that it has met before")
		}
	}

	key, err := c.LoadKey()
	if err != nil {
		return err
	}

	ticket, err := invite.Ticket(key.ID())
	if err == nil {
		err = disk.WriteFile(c.Path(TicketFile), ticket) // the first invite may have been closed before this peer became a member
	}
	if err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "save the invite")
	}
	if c.Has("joining") { // the first invite may be too old for the members' snapshot or steward
		if err := disk.WriteFile(c.Path(AgainFile), []byte(invite.String())); err != nil {
			return pinset.Wrap(pinset.KindUnavailable, err, "save the invite")
		}
	}

	raw, err := json.Marshal(invite.Peers)
	if err != nil {
		return err
	}
	return pinset.Wrap(pinset.KindUnavailable, disk.WriteFile(c.Path("peers"), raw), "save the addresses of the invite")
}

// ReadLink returns what WriteLink has saved.
func (d Dir) ReadLink() (invite identity.LinkInvite, lent uint64, err error) {
	text, err := os.ReadFile(d.LinkFile())
	if err != nil {
		return invite, 0, err
	}
	line, number, _ := strings.Cut(string(text), "\n")
	if invite, err = ParseLinkInvite(line); err == nil {
		lent, err = strconv.ParseUint(strings.TrimSpace(number), 10, 64)
	}
	return invite, lent, err
}

// WriteLink saves the invite of the cluster that this peer uses as its IPFS node, and how many
// bytes it lends there.
func (d Dir) WriteLink(invite identity.LinkInvite, lent uint64) error {
	return disk.WriteFile(d.LinkFile(), fmt.Appendf(nil, "%s\n%d\n", invite, lent))
}

// ParseLinkInvite reads the text that `pinfold link invite` has printed.
func ParseLinkInvite(text string) (identity.LinkInvite, error) {
	invite, err := identity.ParseLinkInvite(text)
	if err != nil {
		return invite, pinset.Invalid("%v", err).WithHint("copy the whole line that %q printed", pinset.DoLinkInvite.Elsewhere())
	}
	return invite, nil
}
