//go:build secondtier

package peers_test

import (
	"errors"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

func TestRefusedChangesLeaveTheSettingsAlone(t *testing.T) {
	t.Parallel()
	o := computerOptions(t, "ann")
	up := runComputer(t, o, "archive")
	own := restclient.New(o.Dir.Socket(), "")
	token := daemontest.Must(own.AddToken(t.Context(), api.Token{Scopes: []string{"admin"}}, "")).Text
	remote := restclient.New(daemontest.Must(url.Parse(up["archive"].Web)).Host, token)
	before := daemontest.Must(os.ReadFile(o.Dir.Config()))

	for key, value := range map[string]string{
		"notify.command": "touch owned", "ipfs.path": "/etc", "proxy.certificate": "/etc/passwd",
		"tracker.keep": "0s", "ipfs.gc": "true", "ipfs.public": "true", "api.allow_remote": "true", "api.anonymous": "admin",
	} {
		for _, change := range []api.ConfigChange{{Set: map[string]string{key: value}}, {Unset: []string{key}}} {
			if _, err := remote.Call(t.Context(), api.ChangeConfig, api.BodyOf(change)); pinset.KindOf(err) != pinset.KindForbidden {
				t.Errorf("%+v with a token: %v", change, err)
			}
		}
	}

	// The peer would start without its gateway.
	other := daemontest.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer other.Close()
	busy := api.ConfigChange{Set: map[string]string{"gateway.listen": other.Addr().String()}}
	if _, err := own.Call(t.Context(), api.ChangeConfig, api.BodyOf(busy)); pinset.KindOf(err) != pinset.KindConflict {
		t.Errorf("a gateway on the port of another program: %v", err)
	}
	if after := daemontest.Must(os.ReadFile(o.Dir.Config())); string(after) != string(before) {
		t.Errorf("the configuration has changed:\n%s", after)
	}

	rate := api.ConfigChange{Set: map[string]string{"ipfs.send_rate": "2MB"}}
	if changed, err := remote.Call(t.Context(), api.ChangeConfig, api.BodyOf(rate)); err != nil || !changed.Restarts {
		t.Errorf("a rate with a token: %+v, %v", changed, err)
	}
}

// A stopped peer cannot try a value, so it must refuse those with which it would not start again.
func TestStoppedPeerRefusesSettingsThatStopItsStart(t *testing.T) {
	t.Parallel()
	r := &daemontest.Rig{T: t}
	p := r.Join(map[string]string{"ipfs.node": "embedded", "ipfs.listen": daemontest.AnyPort, "give": "10MB", "tracker.reserve": "0"})
	root := p.AddNamed(t, "letter", "Dear Bob")
	awaitOwnCopy(t, p, root)
	r.End(p)
	set := func(values map[string]string) error {
		return daemon.ChangeConfig(t.Context(), daemon.Options{Dir: p.Dir}, api.ConfigChange{Set: values})
	}
	for key, value := range map[string]string{
		"give": "9000TB", "state.store": "pebble", "ipfs.path": t.TempDir(),
		"api.listen": "0.0.0.0:0", "proxy.listen": "0.0.0.0:0", "web.listen": "192.0.2.1:9443",
	} {
		if err := set(map[string]string{key: value}); err == nil || pinset.HintOf(err) == "" {
			t.Errorf("%s %s: %v, want an error with a hint", key, value, err)
		}
	}

	disk := t.TempDir()
	daemontest.NoError(t, os.Rename(filepath.Join(p.Dir.IPFS(), "blocks"), filepath.Join(disk, "pinfold-blocks")))
	daemontest.NoError(t, set(map[string]string{"ipfs.path": disk, "state.store": "badger", "give": "20MB"}))
	r.Run(p)
	awaitOwnCopy(t, p, root)
	r.End(p)
}

// A command finds no socket while the peer restarts, and takes it for a stopped one.
func TestChangeDuringARestartWaitsForIt(t *testing.T) {
	t.Parallel()
	o := computerOptions(t, "ann")
	daemontest.Must(daemon.Init(t.Context(), o, "archive"))
	o.Flags = nil
	unlock := o.Dir.LockConfig(t.Context()) // as the command does
	lock := daemontest.Must(o.Dir.Lock())
	time.AfterFunc(200*time.Millisecond, func() {
		_, err := o.Dir.SaveChange(api.ConfigChange{Set: map[string]string{"tracker.outage": "5m"}})
		if err = errors.Join(err, lock.Unlock()); err != nil {
			t.Error(err)
		}
		unlock()
	})

	d, err := daemon.NewAfter(t.Context(), o, &api.ConfigChange{Set: map[string]string{"tracker.grace": "5h"}})
	daemontest.NoError(t, err)
	defer d.Close()
	if got := daemontest.Must(o.Dir.LoadConfig(nil)).Tracker; got.Grace != 5*time.Hour || got.Outage != 5*time.Minute {
		t.Errorf("%+v, want both changes", got)
	}
}

// A user who moves the blocks asks whether all is safe, and then deletes the old folder.
func TestOlderFolderOfBlocksIsCheckedAtTheStart(t *testing.T) {
	t.Parallel()
	r := &daemontest.Rig{T: t}
	p := r.Join(map[string]string{"ipfs.node": "embedded", "ipfs.listen": daemontest.AnyPort, "give": "10MB", "tracker.reserve": "0"})
	p.AddNamed(t, "old", "from before the backup")
	r.End(p)
	disk := t.TempDir()
	daemontest.NoError(t, copyDir(filepath.Join(p.Dir.IPFS(), "blocks"), filepath.Join(disk, "pinfold-blocks")))
	r.Run(p)
	root := p.AddNamed(t, "new", "from after the backup")
	awaitOwnCopy(t, p, root)
	r.End(p)

	daemontest.NoError(t, daemon.ChangeConfig(t.Context(), daemon.Options{Dir: p.Dir}, api.ConfigChange{Set: map[string]string{"ipfs.path": disk}}))
	r.Run(p)
	for pin, err := range p.Daemon.Node().Pins(t.Context()) {
		if err != nil || pinset.V1(pin.CID) == pinset.V1(root) {
			t.Errorf("the node still lists the new pin: %+v, %v", pin, err)
		}
	}

	kubotest.Eventually(t, daemontest.Timeout, "the tracker has compared its ledger with the node", func() error {
		s, err := p.Status(t.Context(), root, false)
		if err == nil && s.Copies > 0 {
			err = errors.New("the copy counts")
		}
		return err
	})
	r.End(p)
}

func awaitOwnCopy(t *testing.T, p *daemontest.Peer, root cid.Cid) {
	t.Helper()
	kubotest.Eventually(t, daemontest.Timeout, "the peer has a copy", func() error {
		s, err := p.Status(t.Context(), root, false)
		if err == nil && s.Copies == 0 {
			err = errors.New("no copy")
		}
		return err
	})
}
