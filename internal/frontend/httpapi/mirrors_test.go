package httpapi

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// fakeMirrors stores the mirrors that a test adds.
type fakeMirrors struct{ mirrored []string }

func (f *fakeMirrors) Mirrors(context.Context) ([]pinset.Mirror, error) {
	var out []pinset.Mirror
	for _, of := range f.mirrored {
		out = append(out, pinset.Mirror{Peer: testPeer("self"), Name: "home", Self: true, Of: of, Pins: 3, Bytes: 300, Behind: 1,
			Missing: 100, Changed: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)})
	}
	return out, nil
}

func (f *fakeMirrors) AddMirror(_ context.Context, of string) error {
	f.mirrored = append(f.mirrored, of)
	return nil
}

func (f *fakeMirrors) RemoveMirror(_ context.Context, of string) error {
	if len(f.mirrored) == 0 {
		return pinset.NotFound("mirror %q: this peer has no such wish", of).WithHint("pinfold mirror ls")
	}
	f.mirrored = nil
	return nil
}

func TestMirrorsThroughTheClient(t *testing.T) {
	s := serve(t, Config{})
	c := restclient.New(s.socket, "")
	defer c.Close()
	f := &fakeMirrors{}
	s.fakeMirrors = f
	for _, of := range []string{pinset.MirrorAll, "a b/ü"} {
		if err := c.Do(t.Context(), members.AddMirror, members.Mirrored{Of: of}); err != nil {
			t.Fatal(err)
		}
		got, err := c.Get(t.Context(), cluster.ListMirrors)
		want, _ := f.Mirrors(t.Context())
		if diff := cmp.Diff(want, got, same); diff != "" || err != nil || got[0].Of != of {
			t.Errorf("mirrors = %+v, %v; want the first to be of %q (-want +got):\n%s", got, err, of, diff)
		}
		if err := c.Do(t.Context(), members.RemoveMirror, members.Mirrored{Of: of}); err != nil {
			t.Fatal(err)
		}
	}

	if err := c.Do(t.Context(), members.RemoveMirror, members.Mirrored{Of: "alice"}); pinset.KindOf(err) != pinset.KindNotFound || !strings.Contains(pinset.HintOf(err), "mirror ls") {
		t.Errorf("remove what is not there: %v", err)
	}
}
