package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net"
	"os"
	"strings"
	"testing/fstest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api/client"
)

// PINFOLD_API is the address of a running peer, such as 127.0.0.1:9094. `pinfold token add` makes the token.
func ExampleNew() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	members, err := c.Members(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("members:", len(members))
	// Output: members: 1
}

func ExampleNewWithDialer() {
	c := client.NewWithDialer(func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", os.Getenv("PINFOLD_API"))
	}, "")
	defer c.Close()

	_, err := c.Members(context.Background())
	fmt.Println(err)
	// Output: <nil>
}

func ExampleClient_Close() {
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	for change, err := range c.Watch(context.Background()) {
		if change.Synced {
			c.Close()
		}
		if err != nil {
			fmt.Println(err)
		}
	}
	// Output: watch the items: the client is closed
}

// A volunteer's cluster is public, so it takes a file only from a client that names it.
func ExampleClient_WithCluster() {
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN")).WithCluster("archive.example.org")
	defer func() { _ = c.Close() }()

	_, err := c.Add(context.Background(), strings.NewReader("a map for everybody\n"), client.Options{Name: "map"})
	fmt.Println(err)
	// Output: <nil>
}

func ExampleClient_Add() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	id, err := c.Add(ctx, strings.NewReader("hello\n"), client.Options{Name: "hello.txt"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(id)
	// Output: QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN
}

func ExampleClient_AddFS() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	site := fstest.MapFS{"index.html": {Data: []byte("<h1>Hello</h1>")}} // or os.DirFS("site")
	id, err := c.AddFS(ctx, site, client.Options{Name: "site"})
	if err != nil {
		log.Fatal(err)
	}

	page, err := fs.ReadFile(c.FS(ctx, id), "index.html")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", page)
	// Output: <h1>Hello</h1>
}

func ExampleClient_Pin() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	id := cid.MustParse("bafkqabtimvwgy3yk")
	if err := c.Pin(ctx, id, client.Options{Name: "greeting", ExpireIn: 24 * time.Hour}); err != nil {
		log.Fatal(err)
	}

	// A second call changes only what it names.
	if err := c.Pin(ctx, id, client.Options{Copies: client.Everywhere}); err != nil {
		log.Fatal(err)
	}

	pin, err := c.Lookup(ctx, id)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(pin.Name, pin.MinCopies == client.Everywhere)
	// Output: greeting true
}

func ExampleClient_Unpin() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	id, err := c.Add(ctx, strings.NewReader("a draft"), client.Options{})
	if err != nil {
		log.Fatal(err)
	}

	if err := c.Unpin(ctx, client.Pin{CID: id}); err != nil {
		log.Fatal(err)
	}
	_, err = c.Lookup(ctx, id)
	fmt.Println("gone:", errors.Is(err, client.ErrNotFound))
	// Output: gone: true
}

func ExampleClient_Lookup() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	id, err := c.Add(ctx, strings.NewReader("Dear diary"), client.Options{Name: "diary", Metadata: map[string]string{"year": "1999"}})
	if err != nil {
		log.Fatal(err)
	}

	pin, err := c.Lookup(ctx, id)
	switch {
	case errors.Is(err, client.ErrNotFound):
		fmt.Println("not pinned")
	case err != nil:
		log.Fatal(err)
	default:
		fmt.Println(pin.Name, pin.Metadata["year"])
	}
	// Output: diary 1999
}

func ExampleClient_List() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	for _, name := range []string{"recipes/bread", "recipes/soup"} {
		if _, err := c.Add(ctx, strings.NewReader("how to make "+name), client.Options{Name: name}); err != nil {
			log.Fatal(err)
		}
	}

	for pin, err := range c.List(ctx, client.Filter{Name: "recipes/*"}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(pin.Name)
	}
	// Output:
	// recipes/bread
	// recipes/soup
}

func ExampleClient_Wait() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	id, err := c.Add(ctx, strings.NewReader("buy milk"), client.Options{Name: "note", Copies: 1})
	if err != nil {
		log.Fatal(err)
	}

	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	if err := c.Wait(ctx, id); err != nil {
		log.Fatal(err) // says who is awaited
	}
	fmt.Println("the original can go")
	// Output: the original can go
}

func ExampleClient_Status() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	id, err := c.Add(ctx, strings.NewReader("the minutes"), client.Options{Copies: 2})
	if err != nil {
		log.Fatal(err)
	}

	status, err := c.Status(ctx, id)
	if err != nil {
		log.Fatal(err)
	}
	// This cluster has only one member.
	fmt.Println(status.State == client.StateSafe, status.Copies, status.Missing)
	// Output: false 1 1
}

func ExampleClient_ClusterStatus() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	status, err := c.ClusterStatus(ctx)
	if err != nil {
		log.Fatal(err)
	}

	for _, p := range status.Problems {
		if p.Alarm {
			fmt.Fprintln(os.Stderr, p.Message, p.Hint)
		}
	}
	fmt.Println(status.Summary != "")
	// Output: true
}

func ExampleClient_Watch() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	if _, err := c.Add(ctx, strings.NewReader("a map"), client.Options{Name: "treasure map"}); err != nil {
		log.Fatal(err)
	}

	pins := map[cid.Cid][]client.Pin{}
	for change, err := range c.Watch(ctx) {
		if err != nil {
			log.Fatal(err)
		}
		if change.Synced {
			break // a real program would go on, and get each change
		}

		switch {
		case change.Reset:
			clear(pins)
		case len(change.Pins) == 0:
			delete(pins, change.CID)
		default:
			pins[change.CID] = change.Pins
		}
	}
	fmt.Println("has pins:", len(pins) > 0)
	// Output: has pins: true
}

func ExampleClient_Open() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	id, err := c.Add(ctx, strings.NewReader("0123456789"), client.Options{})
	if err != nil {
		log.Fatal(err)
	}

	f, err := c.Open(ctx, id)
	if err != nil {
		log.Fatal(err)
	}
	defer f.Close()

	if _, err := f.Seek(-3, io.SeekEnd); err != nil {
		log.Fatal(err)
	}
	if _, err := io.Copy(os.Stdout, f); err != nil {
		log.Fatal(err)
	}
	// Output: 789
}

func ExampleClient_FS() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	album := fstest.MapFS{"1999/beach.jpg": {Data: []byte("sand")}, "2000/alps.jpg": {Data: []byte("snow")}}
	id, err := c.AddFS(ctx, album, client.Options{Name: "album"})
	if err != nil {
		log.Fatal(err)
	}

	// To serve the files: http.Handle("/", http.FileServerFS(c.FS(ctx, id)))
	names, err := fs.Glob(c.FS(ctx, id), "*/*.jpg")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(names)
	// Output: [1999/beach.jpg 2000/alps.jpg]
}

func ExampleClient_Members() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	members, err := c.Members(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for _, m := range members {
		fmt.Println(m.Name, m.Role, m.Online)
	}
	// Output: alice admin true
}

func ExampleClient_Invite() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	invite, err := c.Invite(ctx, client.InviteOptions{Role: client.RoleKeeper, ExpireIn: time.Hour})
	if err != nil {
		log.Fatal(err)
	}

	// Send invite.Text to your friend in private.
	fmt.Println("works for", time.Until(invite.Expires).Round(time.Hour))
	// Output: works for 1h0m0s
}

func ExampleClient_Policy() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	policy, err := c.Policy(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("removed data stays for", policy.Trash)
	// Output: removed data stays for 168h0m0s
}

func ExampleClient_SetPolicy() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	if err := c.SetPolicy(ctx, client.Policy{MinCopies: 2}); err != nil {
		log.Fatal(err)
	}

	policy, err := c.Policy(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(policy.MinCopies, policy.MaxCopies)
	// Output: 2 2
}

func ExampleHint() {
	c := client.New("/nowhere/api.sock", "")
	defer c.Close()

	if _, err := c.Members(context.Background()); errors.Is(err, client.ErrUnavailable) {
		fmt.Println(client.Hint(err))
	}
	// Output: start it with: pinfold up
}
