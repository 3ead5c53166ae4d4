package client_test

import (
	"context"
	"fmt"
	"log"
	"net/url"
	"os"

	"github.com/pinfold/pinfold/httpapi/client"
)

// This example pins a CID at a running peer, and lists all pins of the cluster. It needs a token:
//
//	pinfold token add example --scope read --scope pin
func Example() {
	ctx := context.Background()
	c := client.New("127.0.0.1:9094", os.Getenv("PINFOLD_TOKEN"))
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
}
