package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/disk"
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
	invited, err := json.Marshal(crdtstate.Invite{Key: invite.Key.ID(), Maker: invite.Maker, Snapshot: invite.Snapshot})
	line := append(identity.Line{f.Founder()}, invite.Stewards...)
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

// JoinAgain prepares a stopped peer to forget the state of its cluster, and to fetch it anew from
// the members in an invite. The error has KindNotFound if the invite is for another cluster.
func JoinAgain(ctx context.Context, o Options, invite string) (api.Joined, error) {
	lock, err := o.lock()
	if err != nil {
		return api.Joined{}, err
	}
	defer lock.Unlock()
	clusters, err := o.Dir.CurrentClusters()
	if err != nil {
		return api.Joined{}, err
	}
	if len(clusters) == 0 {
		return api.Joined{}, pinset.NotFound("this peer is in no cluster yet").WithHint("leave out --again")
	}
	return o.joinAgain(ctx, clusters[0], invite)
}

// JoinAgain is like the function JoinAgain, and restarts the peer.
func (a apiDaemon) JoinAgain(ctx context.Context, invite string) (api.Joined, error) {
	if !a.d.replacing.TryLock() {
		return api.Joined{}, errReplacing()
	}
	joined, err := a.d.opts.joinAgain(ctx, a.d.dir, invite)
	if err != nil {
		a.d.replacing.Unlock()
		return joined, err
	}
	a.d.stopWith(ErrRestart)
	joined.Restarts = true
	return joined, nil
}

// joinAgain makes sure that a member of the invite takes this peer, and leaves the rest to the
// next start.
func (o Options) joinAgain(ctx context.Context, c Cluster, text string) (api.Joined, error) {
	invite, err := identity.ParseInvite(text)
	if err != nil {
		return api.Joined{}, pinset.Invalid("%v", err).WithHint("copy the whole line that pinfold invite printed")
	}
	if invite.Cluster != c.ID {
		return api.Joined{}, pinset.NotFound("the invite is for cluster %q, but this peer is in %q", invite.Name, c.LocalName()).
			WithHint("choose the cluster with --cluster NAME. To join a new one, leave out --again")
	}
	cfg, err := o.configure(ctx)
	if err != nil {
		return api.Joined{}, err
	}
	key, err := c.LoadKey()
	if err != nil {
		return api.Joined{}, err
	}
	record, err := newJoinRecord(cfg, key, invite.Cluster)
	if err != nil {
		return api.Joined{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	w, err := gossip.FetchFounding(ctx, o.network(cfg, key), invite, record)
	if err != nil {
		return api.Joined{}, joinError(err, invite.Name)
	}
	invite.Peers = append(invite.Peers, w.From)
	if err := disk.WriteFile(c.Path(AgainFile), []byte(invite.String())); err != nil {
		return api.Joined{}, pinset.Wrap(pinset.KindUnavailable, err, "save the invite")
	}
	return api.Joined{Cluster: string(c.ID), Name: c.LocalName(), Directory: string(o.Dir)}, nil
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
	files["joining"], files[TicketFile], files["peers"], files["addresses"] = nil, ticket, peers, peers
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
