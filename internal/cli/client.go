package cli

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cli/background"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// directory returns the data directory of the selected cluster's peer.
func directory(c *cli.Context) (datadir.Dir, error) {
	home, err := givenDirectory(c)
	if err != nil {
		return "", err
	}
	return home.Select(clusterOption(c))
}

func givenDirectory(c *cli.Context) (datadir.Dir, error) {
	if d := c.String("dir"); d != "" {
		return datadir.Dir(d), nil
	}
	d, err := datadir.DefaultDir()
	return datadir.Dir(d), err
}

type clientKey struct{}

// WithClient returns a context in which Run sends the requests of all commands through a client. That
// is for peers without a socket, such as those in virtual time.
func WithClient(ctx context.Context, running *restclient.Client) context.Context {
	return context.WithValue(ctx, clientKey{}, running)
}

// connect returns a client for the daemon at --api or in the peer's data directory.
func connect(c *cli.Context) (*restclient.Client, error) {
	if running, ok := c.Context.Value(clientKey{}).(*restclient.Client); ok {
		return running.WithCluster(clusterOption(c)).WithDecryption(true), nil
	}

	address := c.String("api")
	token := secretOption(c, "token", "PINFOLD_TOKEN")
	if address == "" {
		dir, err := directory(c)
		if err != nil {
			return nil, err
		}
		awaitStart(c, dir)
		address = dir.Socket()
		token = ""
		if !background.Listening(address) {
			if other := background.AnyPeer(dir); other != nil {
				return nil, pinset.Errorf(pinset.KindUnavailable, "pinfold does not run in %s", dir).WithHint("to see why: %s", dir.Do(pinset.DoClusterLs))
			}
			if mustIdle(dir) {
				return nil, pinset.Errorf(pinset.KindUnavailable, "this computer has left its cluster").WithHint("remove the container, or join a cluster: %s", dir.Do(pinset.DoJoin))
			}
			return nil, pinset.Errorf(pinset.KindUnavailable, "pinfold is not running in %s", dir).WithHint("start it in another terminal: %s", dir.Do(pinset.DoUp))
		}
	} else if name := clusterOption(c); name != os.Getenv(clusterEnv) {
		return nil, pinset.Invalid("--cluster does not work with --api, because each cluster has its own address and tokens").WithHint("leave out --cluster")
	}

	running := restclient.New(address, token).WithCluster(clusterOption(c)).WithDecryption(true)
	running.Notify = func() {
		fmt.Fprintln(c.App.ErrWriter, "still waiting for an answer from pinfold (Ctrl-C stops waiting)")
	}
	return running, nil
}

// spawnTime is how long `pinfold up &` can take to reach its directory. Main sets it, because only a
// shell runs two commands at once.
var spawnTime time.Duration

// awaitStart waits briefly for a peer that is starting.
func awaitStart(c *cli.Context, dir datadir.Dir) {
	needsCluster := !c.Bool("alive") // a peer that waits for other hosts answers that check
	for began := time.Now(); ; {
		isStarting := dir.IsStarting()
		isUp := background.Listening(dir.Socket()) && (!isStarting || !needsCluster)
		isDown := !isStarting && time.Since(began) >= spawnTime
		if isUp || isDown || wait.Sleep(c.Context, 50*time.Millisecond) != nil {
			return
		}
	}
}

func withPeer(do func(*cli.Context, *restclient.Client) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		running, err := connect(c)
		if err != nil {
			return err
		}
		return do(c, running)
	}
}

// shows returns the Action of a command that gets a value from the peer and prints it.
func shows[T any](e api.Endpoint[api.None, T], text func(*cli.Context, T)) cli.ActionFunc {
	return withPeer(func(c *cli.Context, running *restclient.Client) error {
		v, err := running.Get(c.Context, e)
		if err != nil {
			return err
		}
		return show(c, v, text)
	})
}

// idEnd is how many characters at the end of a peer ID can stand for it.
const idEnd = 6

// memberNamed returns the peer ID of the member with the given name. Users can also type
// the peer ID itself, or at least its last six characters.
func memberNamed(c *cli.Context, running *restclient.Client, name string) (peer.ID, error) {
	if id, err := peer.Decode(name); err == nil {
		return id, nil
	}
	var found peer.ID
	var names, matches []string
	_, err := forEach(running.Peers(c.Context), func(m pinset.Peer) error {
		names = append(names, m.Name)
		if id := m.ID.String(); m.Name == name || m.Title() == name || len(name) >= idEnd && strings.HasSuffix(id, name) {
			found = m.ID
			ref := id[len(id)-idEnd:]
			if m.Ref != "" {
				ref = string(shell.Quote(m.Ref))
			}
			matches = append(matches, fmt.Sprintf("\n  %s  %s", ref, memberState(m, !m.Self && !m.Connected, time.Now())))
		}
		return nil
	})

	switch {
	case err != nil:
		return "", err
	case len(matches) == 1:
		return found, nil
	case len(matches) > 1:
		return "", pinset.Invalid("%d members have the name %q:%s", len(matches), name, strings.Join(matches, "")).
			WithHint("instead of the name, type the beginning of the line that you mean")
	}
	return "", pinset.NotFound("no member has the name or peer ID %q", name).WithHint("list the members with: pinfold peers").Suggest(name, names)
}

func namesOf(c *cli.Context, running *restclient.Client) func(peer.ID) string {
	names := map[peer.ID]string{}
	for p, err := range running.KnownPeers(c.Context) {
		if err != nil {
			break // continue without names: the command then prints peer IDs
		}
		names[p.ID] = p.Title()
	}

	return func(id peer.ID) string {
		if name := names[id]; name != "" {
			return name
		}
		return id.String()
	}
}
