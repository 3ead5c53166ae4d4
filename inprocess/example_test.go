package inprocess_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/inprocess"
)

// Two peers share a file. Alice founds a cluster, and Bob joins it with her invite.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	dir, err := os.MkdirTemp("", "peers")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	alice, err := inprocess.Start(ctx, inprocess.Config{Dir: filepath.Join(dir, "alice"), Settings: settings("alice")})
	if err != nil {
		log.Fatal(err)
	}
	defer alice.Close()

	invite, err := alice.Client().Invite(ctx, client.InviteOptions{})
	if err != nil {
		log.Fatal(err)
	}

	bob, err := inprocess.Start(ctx, inprocess.Config{Dir: filepath.Join(dir, "bob"), Settings: settings("bob"), Invite: invite.Text})
	if err != nil {
		log.Fatal(err)
	}
	defer bob.Close()

	// Alice adds a file, and waits until both have a copy.
	id, err := alice.Client().Add(ctx, strings.NewReader("buy milk\n"), client.Options{Name: "note", Copies: 2})
	if err != nil {
		log.Fatal(err)
	}
	if err := alice.Client().Wait(ctx, id); err != nil {
		log.Fatal(err)
	}

	// Bob can read it without her.
	if err := alice.Close(); err != nil {
		log.Fatal(err)
	}
	body, err := bob.Client().Open(ctx, id)
	if err != nil {
		log.Fatal(err)
	}
	defer body.Close()

	text, err := io.ReadAll(body)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("Bob reads: %s", text)
	// Output: Bob reads: buy milk
}

func settings(name string) map[string]string {
	return map[string]string{
		"name": name, "give": "100MB",
		"tracker.reserve": "1MB", // by default, a peer leaves 1 GiB of its disk free

		// These settings keep the peer on this computer.
		"network.listen": "/ip4/127.0.0.1/tcp/0", "ipfs.listen": "/ip4/127.0.0.1/tcp/0",
		"network.bootstrap": "", "network.mdns": "false", "network.port_map": "false",
	}
}
