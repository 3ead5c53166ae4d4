//go:build secondtier

package peers_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/pinset"
)

func TestEveryKindOfItemIsAFileSystem(t *testing.T) {
	t.Parallel()
	for name, pin := range map[string]pinset.Pin{
		"whole": {Replication: pinset.Replication{Min: 1, Max: 1}},
		"split": {Replication: pinset.Replication{Min: 1, Max: 1}, Split: true},
		"coded": {Raid: 2<<8 | 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			daemontest.Simulated(t, func(t *testing.T) {
				film := daemontest.Noise(1, 120_000) // three blocks
				c := &coded{Rig: daemontest.New(t, 0, nil)}
				c.keep(3, nil, files.NewMapDirectory(map[string]files.Node{
					"film": files.NewBytesFile(film), "notes": daemontest.NamedFiles("a"),
				}), pin)
				guest := c.Join(map[string]string{"give": "0"})

				for _, p := range []*daemontest.Peer{c.Peers[0], guest} {
					fsys := p.Public(t).FS(t.Context(), c.root)
					if err := fstest.TestFS(fsys, "film", "notes/a"); err != nil {
						t.Error(err)
					}

					f := daemontest.Must(fsys.Open("film"))
					daemontest.Must(f.(io.Seeker).Seek(99_999, io.SeekStart))
					if got := daemontest.Must(io.ReadAll(f)); !bytes.Equal(got, film[99_999:]) {
						t.Error("the end of the film has other bytes")
					}
					f.Close()
				}

				for pin := range guest.Node.Pins(t.Context()) {
					t.Errorf("the member who should hold nothing has %s", pin.CID)
				}
			})
		})
	}
}

// A program that mirrors an item would otherwise delete its own files.
func TestFileOfAnOfflineHolderIsNotAbsent(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		c := &coded{Rig: daemontest.New(t, 0, nil)}
		c.keep(1, nil, files.NewMapDirectory(map[string]files.Node{"notes": daemontest.NamedFiles("a")}), pinset.Pin{Replication: pinset.Replication{Min: 1, Max: 1}})
		holder := c.Peers[0]
		knowsRoot := c.Join(map[string]string{"give": "0"}).Public(t).FS(t.Context(), c.root)
		knowsNothing := c.Join(map[string]string{"give": "0"}).Public(t).FS(t.Context(), c.root)
		daemontest.Must(fs.Stat(knowsRoot, "."))
		c.End(holder)
		lying(holder).Stop()

		_, openErr := knowsRoot.Open("notes/a")
		_, listErr := fs.ReadDir(knowsRoot, "notes")
		_, rootErr := knowsNothing.Open(".")
		for _, err := range []error{openErr, listErr, rootErr} {
			if !errors.Is(err, client.ErrUnavailable) || errors.Is(err, fs.ErrNotExist) {
				t.Errorf("error = %v, want only that the data is not available", err)
			}
		}
	})
}

func TestAddIsSloppyAndWaitIsStrict(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		c := r.Peers[0].Public(t)
		id := daemontest.Must(c.Add(t.Context(), strings.NewReader("before"), client.Options{Copies: 2}))
		if s := daemontest.Must(c.Status(t.Context(), id)); s.Copies != 2 {
			t.Errorf("after Add: %+v, want two copies", s)
		}

		r.Net.Divide(*r.Peers[1].Host)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		id = daemontest.Must(c.Add(ctx, strings.NewReader("during"), client.Options{Copies: 2}))
		if err := c.Wait(ctx, id); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(fmt.Sprint(err), "p2") {
			t.Errorf("Wait = %v, want the deadline, and who is awaited", err)
		}
		if s := daemontest.Must(c.Status(t.Context(), id)); s.State == client.StateSafe || s.Missing != 1 {
			t.Errorf("during the partition: %+v", s)
		}

		// The wait outlasts the default limit of the API.
		time.AfterFunc(10*time.Minute, func() { r.Net.Divide() })
		daemontest.NoError(t, c.Wait(t.Context(), id))
	})
}

func TestWaitTrustsNoOldReportAlone(t *testing.T) {
	t.Parallel()
	for name, happen := range map[string]func(r *daemontest.Rig){
		"the only holder is off": func(r *daemontest.Rig) { r.End(r.Peers[0]) },
		"all others are off":     func(r *daemontest.Rig) { r.End(r.Peers[0]); r.End(r.Peers[2]) },
		"the peer is evicted": func(r *daemontest.Rig) {
			daemontest.Must(0, r.Peers[0].RemovePeer(r.T.Context(), r.Peers[1].Daemon.Network().ID()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			daemontest.Simulated(t, func(t *testing.T) {
				r := daemontest.New(t, 3, nil)
				r.PinAt(r.Peers[1], 1, r.Peers[0].ID(t))
				c := r.Peers[1].Public(t)
				daemontest.NoError(t, c.Wait(t.Context(), daemontest.SimulatedCID(1)))
				time.Sleep(time.Minute)

				r.World.SimulatedDAG = nil // no stand-in finds the data
				happen(r)
				time.Sleep(10 * time.Second)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if err := c.Wait(ctx, daemontest.SimulatedCID(1)); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("Wait = %v, want the deadline", err)
				}
			})
		})
	}
}

func TestEvictedPeerIsNotAmongItsMembers(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		evicted := r.Peers[1]
		daemontest.NoError(t, r.Peers[0].RemovePeer(t.Context(), evicted.ID(t)))
		time.Sleep(time.Minute)

		c := evicted.Public(t)
		if members := daemontest.Must(c.Members(t.Context())); slices.ContainsFunc(members, func(m client.Member) bool { return m.Self }) {
			t.Errorf("members = %+v", members)
		}
		if s := daemontest.Must(c.ClusterStatus(t.Context())); s.OK || !slices.ContainsFunc(s.Problems, func(p client.Problem) bool { return p.Alarm }) {
			t.Errorf("status = %+v, want an alarm", s)
		}
	})
}
