package client_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/url"
	"os"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/pinset"
)

// This example pins a CID at a running peer, and lists all pins of the cluster. PINFOLD_API is the
// peer's address, such as 127.0.0.1:9094. It needs a token:
//
//	pinfold token add example --scope read --scope pin --scope add
func Example() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	// With the option wait, PinWith returns when a member has the data.
	options := url.Values{"name": {"greeting"}, "wait": {"pinned:1"}}
	if _, err := c.PinWith(ctx, "bafkqabtimvwgy3yk", options); err != nil {
		log.Fatal(err)
	}

	for pin, err := range c.Pins(ctx) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(pin.CID, pin.Name)
	}
	// Output: bafkqabtimvwgy3yk greeting
}

// This example adds a file, reads it again, and removes its pin.
func ExampleClient_Add() {
	ctx := context.Background()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	dir := files.NewMapDirectory(map[string]files.Node{"note.txt": files.NewBytesFile([]byte("buy milk\n"))})
	var root cid.Cid
	for added, err := range c.Add(ctx, dir, nil) {
		if err != nil {
			log.Fatal(err)
		}
		if added.CID != nil { // the other lines report progress
			root = cid.MustParse(*added.CID)
		}
	}

	body, _, err := c.Read(ctx, root.String())
	if err != nil {
		log.Fatal(err)
	}
	defer body.Close()

	if _, err := io.Copy(os.Stdout, body); err != nil {
		log.Fatal(err)
	}

	if _, err := c.Unpin(ctx, pinset.Removal{CID: root}); err != nil {
		log.Fatal(err)
	}
	// Output: buy milk
}

// The kind of an error tells a program what has happened. The message and the hint are for people.
func ExampleClient_PinOf() {
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	_, _, err := c.PinOf(context.Background(), cid.MustParse("bafkqaalb"), "")
	switch {
	case err == nil:
		fmt.Println("pinned")
	case pinset.KindOf(err) == pinset.KindNotFound:
		fmt.Println("not pinned")
	default:
		log.Fatal(err, "\n", pinset.HintOf(err))
	}
	// Output: not pinned
}

// This example prints the errors that somebody has to solve, and whether the peer works.
func ExampleClient_Verdict() {
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	h, err := c.Verdict(context.Background())
	if err != nil {
		log.Fatal(err)
	}

	for _, f := range h.Entries {
		if f.Severity == api.SeverityError {
			fmt.Println(f.Code, f.Title, f.Advice)
		}
	}
	fmt.Println("ready:", h.Ready)
	// Output: ready: true
}

// An endpoint without a method of its own can be declared from docs/openapi.json, with only the fields
// that the program needs.
func ExampleGet() {
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	type agreement struct {
		Members int `json:"members"`
	}
	endpoint := api.Endpoint[api.None, agreement]{Method: "GET", Path: "/agreement"}

	a, err := client.Get(context.Background(), c, endpoint)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("members:", a.Members)
	// Output: members: 1
}
