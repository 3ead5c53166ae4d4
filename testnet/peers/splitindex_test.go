package peers_test

import (
	"bytes"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/pinset"
)

// The folder is in the index. If the index had two copies like the other parts, the loss of their
// holders would cost all files.
func TestEachMemberFindsTheFilesOfItsParts(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		const count, copies = 30, 2
		folder := map[string]files.Node{}
		contents := make([][]byte, count)
		for i := range contents {
			contents[i] = daemontest.Noise(byte(i), 50_000) // one block
			folder[fmt.Sprint(i)] = files.NewBytesFile(contents[i])
		}
		c := &coded{Rig: daemontest.New(t, 0, nil)}
		c.keep(4, nil, files.NewMapDirectory(folder), pinset.Pin{Split: true, Replication: pinset.Replication{Min: copies, Max: copies}})
		time.Sleep(time.Minute) // the further copies of the index arrive
		for _, p := range c.Peers {
			lying(p).Stop()
		}

		read := 0
		for _, survivor := range c.Peers {
			lying(survivor).Start()
			for i, want := range contents {
				if _, err := survivor.Node.LocalBlock(t.Context(), merkledag.NewRawNode(want).Cid()); err != nil {
					continue // the file is in a part of other members
				}

				body, _, err := survivor.Read(t.Context(), fmt.Sprint(c.root, "/", i))
				if err != nil {
					t.Fatalf("file %d: %v", i, err)
				}
				if got := daemontest.Must(io.ReadAll(body)); !bytes.Equal(got, want) {
					t.Errorf("file %d has other bytes", i)
				}
				body.Close()
				read++
			}
			lying(survivor).Stop()
		}

		if read < copies*count {
			t.Errorf("the members have read %d files, want at least %d", read, copies*count)
		}
	})
}
