//go:build secondtier

package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/inprocess"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
)

func TestMain(m *testing.M) {
	if err := withPeer(func() { m.Run() }); err != nil {
		log.Fatal(err)
	}
}

// withPeer runs a peer for the examples while it calls run.
func withPeer(run func()) error {
	dir, err := os.MkdirTemp("", "pf")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	ctx := context.Background()
	peer, err := inprocess.Start(ctx, inprocess.Config{Dir: dir, Settings: map[string]string{
		"name": "alice", "give": "100MB", "tracker.reserve": "1MB",
		"network.listen": "/ip4/127.0.0.1/tcp/0", "ipfs.listen": "/ip4/127.0.0.1/tcp/0",
		"network.bootstrap": "", "network.mdns": "false", "network.port_map": "false",
	}})
	if err != nil {
		return err
	}

	socket := datadir.Dir(dir).Socket()
	if err = errors.Join(os.Setenv("PINFOLD_API", socket), os.Unsetenv("PINFOLD_TOKEN"), awaitMember(ctx, socket)); err == nil {
		run()
	}
	return errors.Join(err, peer.Close())
}

func awaitMember(ctx context.Context, socket string) error {
	c := client.New(socket, "")
	defer c.Close()
	for poll, end := time.Tick(10*time.Millisecond), time.Now().Add(time.Minute); ; <-poll {
		a, err := client.Get(ctx, c, members.GetAgreement)
		if err == nil && a.Members > 0 {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("the peer has not become a member: %v", err)
		}
	}
}

func TestQueryPinsAcceptsNoFilter(t *testing.T) {
	c := client.New(os.Getenv("PINFOLD_API"), "")
	defer c.Close()
	for _, err := range c.QueryPins(t.Context(), nil, nil) {
		if err != nil {
			t.Fatal(err)
		}
	}
}
