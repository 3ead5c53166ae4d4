package client_test

import (
	"context"
	"errors"
	"log"
	"os"
	"path/filepath"
	"testing"

	"github.com/pinfold/pinfold/inprocess"
)

// TestMain runs a peer for the examples and the tests. It uses only public packages, because another module runs it, too.
func TestMain(m *testing.M) {
	if err := withPeer(func() { m.Run() }); err != nil {
		log.Fatal(err)
	}
}

func withPeer(run func()) error {
	dir, err := os.MkdirTemp("", "pf")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	peer, err := startPeer(dir)
	if err != nil {
		return err
	}

	err = errors.Join(os.Setenv("PINFOLD_API", filepath.Join(dir, "api.sock")), os.Unsetenv("PINFOLD_TOKEN"))
	if err == nil {
		run()
	}
	return errors.Join(err, peer.Close())
}

func startPeer(dir string) (*inprocess.Peer, error) {
	return inprocess.Start(context.Background(), inprocess.Config{Dir: dir, Settings: map[string]string{
		"name": "alice", "give": "20MB", "tracker.reserve": "1MB", "api.listen": "127.0.0.1:0",
		"network.listen": "/ip4/127.0.0.1/tcp/0", "ipfs.listen": "/ip4/127.0.0.1/tcp/0",
		"network.bootstrap": "", "network.mdns": "false", "network.port_map": "false",
	}})
}
