package testnet

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// Peer is a peer of a Network. It can have a Kubo of its own.
type Peer struct {
	Name   string
	Dir    string
	Client *restclient.Client // calls the peer's REST API, also after the peer has been restarted

	exe      string
	env      []string
	internet *Internet // simulated Internet that the peer is connected to; nil if the peer uses only loopback
	pinfold  *process
	kubo     *process // nil if the Network did not start a Kubo for this peer
	id       pinset.Peer
	logStart int64 // where the output of the last start begins in the log
}

func newPeer(dir string, i int) *Peer {
	name := fmt.Sprintf("p%d", i+1)
	dir = filepath.Join(dir, name)
	return &Peer{Name: name, Dir: dir, Client: restclient.New(datadir.Dir(dir).Socket(), "")}
}

func (p *Peer) command(args ...string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	if p.internet != nil {
		cmd = p.internet.Command(p.Name, args...)
	}

	// The user's settings belong to a real peer, and can name its folders.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool { return strings.HasPrefix(strings.ToUpper(entry), "PINFOLD_") })
	cmd.Env = append(cmd.Env, "PINFOLD_NOTIFY_DESKTOP=false")
	return cmd
}

func (p *Peer) startKubo(ctx context.Context, public []string) (api string, err error) {
	setup := loopbackKubo
	if p.internet != nil {
		setup = internetKubo(public)
	}
	api, p.kubo, err = startKubo(ctx, filepath.Join(p.Dir, "kubo"), p.command, setup)
	return api, err
}

// configure writes the peer's configuration file. The peer will use the Kubo whose API
// has the given address, or the embedded IPFS node if the address is empty.
func (p *Peer) configure(give, kubo string, public []string) (err error) {
	cfg := config.Defaults()
	if err := cfg.Apply(map[string]string{"give": give}); err != nil {
		return err
	}

	cfg.Name = p.Name
	cfg.IPFS.Node = "embedded"
	if kubo != "" {
		cfg.IPFS.Node = "kubo"
		cfg.IPFS.API = kubo
	}

	cfg.Network.Bootstrap = public
	cfg.Network.Delegated = nil
	if p.internet == nil {
		cfg.Network.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
		cfg.Network.MDNS = false
		cfg.Network.PortMap = false
		cfg.Network.Relay = false
		cfg.Network.Heartbeat = 2 * time.Second
		cfg.API.Listen = "127.0.0.1:0"
		cfg.Proxy.Listen = "127.0.0.1:0"
		cfg.Gateway.Listen = "127.0.0.1:0"
		cfg.IPFS.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
		cfg.Tracker.Grace = time.Minute
	}
	return datadir.Dir(p.Dir).SaveConfig(cfg)
}

func (p *Peer) run(ctx context.Context, args ...string) error {
	cmd := p.command(append([]string{p.exe, "--dir", p.Dir}, args...)...)
	stop := context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })
	defer stop()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", args[0], err, strings.TrimSpace(string(out)))
	}
	return nil
}

// Start starts the pinfold process and waits until its API answers.
func (p *Peer) Start(ctx context.Context) error {
	log, err := os.OpenFile(filepath.Join(p.Dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	if p.logStart, err = log.Seek(0, io.SeekEnd); err != nil {
		return err
	}

	cmd := p.command(p.exe, "--dir", p.Dir, "--json", "up")
	cmd.Env = append(cmd.Env, daemon.ControlEnv+"="+p.controlFile())
	cmd.Env = append(cmd.Env, p.env...)
	cmd.Stdout, cmd.Stderr = log, log
	if p.pinfold, err = startProcess(cmd); err != nil {
		return err
	}

	return p.await(ctx, func(ctx context.Context) error {
		self, err := p.Client.Self(ctx)
		p.id = self.Peer
		return err
	})
}

// awaitMembers waits until the peer knows the given number of members. Then the peer can
// change pins.
func (p *Peer) awaitMembers(ctx context.Context, count int) error {
	return p.await(ctx, func(ctx context.Context) error {
		a, err := p.Client.Get(ctx, members.GetAgreement)
		if err == nil && a.Members < count {
			err = fmt.Errorf("the member knows %d of %d members", a.Members, count)
		}
		return err
	})
}

// await waits until ready returns nil. If it fails, the error contains the end of the
// peer's log.
func (p *Peer) await(ctx context.Context, ready func(context.Context) error) error {
	err := p.pinfold.await(ctx, ready)
	if err == nil {
		return nil
	}
	raw, _ := os.ReadFile(filepath.Join(p.Dir, "log"))
	lines := strings.Split(strings.TrimSpace(string(raw)), "\n")
	return fmt.Errorf("%w: %s", err, strings.Join(lines[max(0, len(lines)-4):], " | "))
}

// ProxyAddress returns the multiaddress of the peer's API for Kubo clients, for `ipfs --api`. It is ""
// if a variable has turned that API off.
func (p *Peer) ProxyAddress(ctx context.Context) (string, error) {
	var info daemon.StartInfo
	err := p.await(ctx, func(context.Context) error {
		log, err := os.ReadFile(filepath.Join(p.Dir, "log"))
		for line := range bytes.Lines(log[min(len(log), int(p.logStart)):]) {
			var start daemon.StartInfo // other lines have some of its fields, too
			if json.Unmarshal(line, &start) == nil && start.Peer != "" && start.Directory != "" {
				info = start
				return nil
			}
		}
		return cmp.Or(err, errors.New("the member has not printed its addresses"))
	})

	for _, listener := range info.Proxy {
		if port, ok := strings.CutPrefix(listener, "http://127.0.0.1:"); ok {
			return "/ip4/127.0.0.1/tcp/" + port, nil
		}
	}
	return "", err
}

// PID returns the ID of the pinfold process that Start has started last.
func (p *Peer) PID() int { return p.pinfold.cmd.Process.Pid }

// Kill kills the pinfold process without a clean shutdown.
func (p *Peer) Kill() error { return p.pinfold.kill() }

// Quit shuts down the pinfold process, or kills it if ctx ends first. Its Kubo keeps running.
func (p *Peer) Quit(ctx context.Context) error { return p.pinfold.stop(ctx) }

// WriteProfiles makes the peer write two files for `go tool pprof`, whose names are path with
// the endings .heap and .goroutine. Do not call it at the same time as Cut or Heal.
func (p *Peer) WriteProfiles(ctx context.Context, path string) error {
	return p.setBlocked(ctx, daemon.CutRequest{Profiles: path})
}

// Stop shuts down the peer and its own Kubo, or kills them if ctx ends first.
func (p *Peer) Stop(ctx context.Context) error {
	return errors.Join(p.pinfold.stop(ctx), p.kubo.stop(ctx))
}

func (p *Peer) controlFile() string { return filepath.Join(p.Dir, "cut") }
