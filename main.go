// Command pinfold keeps files on IPFS together with friends.
package main

import (
	"os"

	"github.com/pinfold/pinfold/internal/cli"
)

func main() { os.Exit(cli.Main()) }
