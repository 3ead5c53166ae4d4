//go:build secondtier

package tracker

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

func TestKuboOwnershipMatrix(t *testing.T) {
	k := newKuboRig(t)
	for _, o := range ownerships() {
		t.Run(o.name, func(t *testing.T) {
			c := k.add(o.name)
			if o.ownV0 {
				c = k.addPB(o.name)
			}
			o.play(t, kuboStage{k}, c)
		})
	}
}

// addPB adds a DAG whose CID exists in both versions, and returns the CID in version 1.
func (k *kuboRig) addPB(text string) cid.Cid {
	k.t.Helper()
	k.files++
	at := filepath.Join(k.kubo.Repo, fmt.Sprintf("file-%d", k.files))
	if err := os.WriteFile(at, []byte(text), 0o600); err != nil {
		k.t.Fatal(err)
	}
	c, err := cid.Decode(strings.TrimSpace(k.kubo.Run("add", "--pin=false", "-Q", at)))
	if err != nil {
		k.t.Fatal(err)
	}
	return pinset.V1(c)
}

type kuboStage struct{ *kuboRig }

func (s kuboStage) owner(step string, c cid.Cid, mode pinset.Mode) {
	if step == "owner+" {
		s.kubo.Run("pin", "add", "--recursive="+fmt.Sprint(mode == pinset.Recursive), "--name=mine", c.String())
	} else {
		s.kubo.Run("pin", "rm", c.String())
	}
}

func (s kuboStage) cluster(p pinset.Pin, on bool) { fakeStage{s.rig}.cluster(p, on) }

func (s kuboStage) show(what string, want map[cid.Cid]string) {
	for c, w := range want {
		kubotest.Eventually(s.t, kuboTime, what, func() error {
			// Request a resync on every attempt, because a resync skips pins that are not in
			// the ledger yet. The next regular resync would be in an hour.
			if err := s.RecoverAll(s.t.Context()); err != nil {
				return err
			}
			if got := s.pinned(c); got != w {
				return fmt.Errorf("pinned as %q, want %q", got, w)
			}
			return nil
		})
	}
}
