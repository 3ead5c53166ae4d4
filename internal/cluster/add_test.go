package cluster_test

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func TestAddProtectsAndPinsBeforeItReturnsRoots(t *testing.T) {
	r := clustertest.New(t, 2)
	p := r.Peers[0]
	r.Shared.Order = nil
	noteSync := func(context.Context, ipfsclienttest.Call) error {
		r.Shared.Order = append(r.Shared.Order, "sync")
		return nil
	}
	p.Node.Break(ipfsclienttest.Faults{After: ipfsclienttest.On(noteSync, ipfsclienttest.OpSync)})
	for e, err := range p.Add(t.Context(), clustertest.Dir("a"), pinset.AddOptions{}, pinset.Pin{Name: "n"}) {
		memberstest.Must(t, 0, err)
		if e.CID.Defined() {
			r.Shared.Order = append(r.Shared.Order, "tell")
			pin, err := p.PinOf(t.Context(), e.CID, "")
			switch {
			case err != nil:
				t.Error(err)
			case pin.Name != "n":
				t.Errorf("pin.Name = %q, want %q", pin.Name, "n")
			case pin.Size == 0:
				t.Error("pin.Size = 0, want more")
			case pin.Mode != pinset.Recursive:
				t.Errorf("pin.Mode = %v, want %v", pin.Mode, pinset.Recursive)
			}

			if at, err := p.Node.PinOf(t.Context(), e.CID); err != nil || at.Name != "mark n" {
				t.Errorf("at the node: %+v, %v", at, err)
			}
		}
	}

	if got := strings.Join(r.Shared.Order, " "); got != "protect sync commit settled tell" {
		t.Errorf("order: %s", got)
	}
}

func TestOnlyPinnedRootsAreAnnounced(t *testing.T) {
	for _, opts := range []pinset.AddOptions{{}, {NoPin: true}, {OnlyHash: true}} {
		p := clustertest.New(t, 1).Peers[0]
		added := memberstest.Value(clustertest.AddFiles(t, p, clustertest.Nested(), opts, pinset.Pin{}))
		for _, e := range added {
			_, notPinned := p.PinOf(t.Context(), e.CID, "")
			if _, got := p.Announced.Load(e.CID); got != (notPinned == nil) {
				t.Errorf("with %+v, %s is announced: %t, but its pin is: %v", opts, e.Path, got, notPinned)
			}
		}
	}
}

func TestAddPinsTheRootsOnly(t *testing.T) {
	for _, tc := range []struct {
		name string
		dir  files.Directory
		opts pinset.AddOptions
		pin  pinset.Pin
		want []string // names of the pins
	}{
		{"two files", clustertest.Dir("a", "b"), pinset.AddOptions{}, pinset.Pin{}, []string{"a", "b"}},
		{"two files, named", clustertest.Dir("a", "b"), pinset.AddOptions{}, pinset.Pin{Name: "n"}, []string{"n", "n"}},
		{"named by an option", clustertest.Dir("a"), pinset.AddOptions{Name: "o"}, pinset.Pin{}, []string{"o"}},
		{"without a name", files.NewSliceDirectory([]files.DirEntry{files.FileEntry("", files.NewBytesFile([]byte("stdin")))}), pinset.AddOptions{}, pinset.Pin{}, []string{""}},
		{"a long name", clustertest.Dir(strings.Repeat("ß", 120)), pinset.AddOptions{}, pinset.Pin{}, []string{strings.Repeat("ß", pinset.MaxName/2)}},
		{"a directory", clustertest.Nested(), pinset.AddOptions{}, pinset.Pin{}, []string{"d"}},
		{"wrapped", clustertest.Dir("a", "b"), pinset.AddOptions{Wrap: true}, pinset.Pin{Name: "w"}, []string{"w"}},
		{"only hashed", clustertest.Dir("a"), pinset.AddOptions{OnlyHash: true}, pinset.Pin{}, nil},
	} {
		r := clustertest.New(t, 1)
		p := r.Peers[0]
		if _, err := clustertest.AddFiles(t, p, tc.dir, tc.opts, tc.pin); err != nil {
			t.Errorf("%s: add: %v", tc.name, err)
		}

		var names []string
		for pin, err := range p.Pins(t.Context()) {
			memberstest.Must(t, 0, err)
			names = append(names, pin.Name)
		}

		slices.Sort(names)
		if !slices.Equal(names, tc.want) || len(p.Tracker.Protected) != len(tc.want) {
			t.Errorf("%s: pins %q, %d protected, want %q", tc.name, names, len(p.Tracker.Protected), tc.want)
		}
	}
}

// readerFunc is a reader that calls a function before it returns io.EOF.
type readerFunc func()

func (f readerFunc) Read([]byte) (int, error) { f(); return 0, io.EOF }

// While Add waits for the next file, somebody changes a pin that Add is about to write
// again.
func TestAddKeepsConcurrentChanges(t *testing.T) {
	r := clustertest.New(t, 1)
	p := r.Peers[0]
	p.Clock = func() time.Time { return time.Unix(1e9, 0) } // both files are in one commit
	out, err := clustertest.AddFiles(t, p, clustertest.Dir("a"), pinset.AddOptions{}, pinset.Pin{})
	memberstest.Must(t, 0, err)
	changed := pinset.Pin{CID: out[0].CID, Name: "a", Replication: pinset.Replication{Min: 1, Max: 1}}
	_, err = clustertest.AddFiles(t, p, files.NewSliceDirectory([]files.DirEntry{
		files.FileEntry("a", files.NewBytesFile([]byte("content of a"))),
		files.FileEntry("b", files.NewReaderFile(readerFunc(func() { p.MustPin(changed) }))),
	}), pinset.AddOptions{RenameExisting: true}, pinset.Pin{})
	memberstest.Must(t, 0, err)
	if got := memberstest.Value(p.PinOf(t.Context(), changed.CID, "")); got.Replication != changed.Replication {
		t.Errorf("%+v, want %+v", got.Replication, changed.Replication)
	}
}

// One member adds a file without an expiry date, and another one adds the same file for an
// hour. The pin must not expire.
func TestAddDoesNotShortenExistingPins(t *testing.T) {
	r := clustertest.New(t, 2)
	three := pinset.Replication{Min: 3, Max: 3}
	first, err := clustertest.AddFiles(t, r.Peers[0], clustertest.Dir("a"), pinset.AddOptions{}, pinset.Pin{Replication: three})
	memberstest.Must(t, 0, err)
	_, err = clustertest.AddFiles(t, r.Peers[1], clustertest.Dir("a"), pinset.AddOptions{}, pinset.Pin{ExpireAt: time.Now().Add(time.Hour)})
	memberstest.Must(t, 0, err)
	p, err := r.Peers[0].PinOf(t.Context(), first[0].CID, "")
	if err != nil || !p.ExpireAt.IsZero() || p.Replication != three {
		t.Errorf("%+v, %v, want a pin that does not expire and has three copies", p, err)
	}
}

// Adding many small files needs few commits, and the entries keep their order.
func TestAddGroupsManyRoots(t *testing.T) {
	r := clustertest.New(t, 1)
	p := r.Peers[0]
	p.Clock = func() time.Time { return time.Unix(1e9, 0) } // no group ends for its time
	var names []string
	for i := range 1000 {
		names = append(names, fmt.Sprintf("f%04d", i))
	}

	before := len(r.Shared.Commits)
	out, err := clustertest.AddFiles(t, p, clustertest.Dir(names...), pinset.AddOptions{}, pinset.Pin{})
	memberstest.Must(t, 0, err)
	var told []string
	for _, e := range out {
		if e.CID.Defined() {
			told = append(told, e.Path)
		}
	}

	slices.Sort(told)
	if n := len(r.Shared.Commits) - before; n != 4 || !slices.Equal(told, names) {
		t.Errorf("%d commits, %d yielded", n, len(told))
	}
}

func TestAddReturnsOnlyProtectedRoots(t *testing.T) {
	full := pinset.Errorf(pinset.KindRefused, "over the lent disk space")
	for _, tc := range []struct {
		name string
		do   func(r *clustertest.Rig)
		kind pinset.Kind
	}{
		{"not protected", func(r *clustertest.Rig) { r.Peers[1].Tracker.Fail = full }, pinset.KindRefused},
		{"not committed", func(r *clustertest.Rig) { r.Shared.Fail = pinset.Errorf(pinset.KindRefused, "disk full") }, pinset.KindRefused},
		{"not imported", func(r *clustertest.Rig) {
			r.Peers[1].Node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Fail(pinset.Errorf(pinset.KindUnavailable, "away")), ipfsclienttest.OpAdd)})
		}, pinset.KindUnavailable},
		{"a keeper", func(r *clustertest.Rig) { r.GiveRole(1, identity.RoleKeeper) }, pinset.KindForbidden},
	} {
		r := clustertest.New(t, 2)
		tc.do(r)
		out, err := clustertest.AddFiles(t, r.Peers[1], clustertest.Dir("a"), pinset.AddOptions{}, pinset.Pin{})
		if pinset.KindOf(err) != tc.kind {
			t.Errorf("%s: error = %v, want kind %v", tc.name, err, tc.kind)
		}
		for _, e := range out {
			if e.CID.Defined() {
				t.Errorf("%s: yielded %s", tc.name, e.CID)
			}
		}
	}
}

func TestAddChecksTheTemplateFirst(t *testing.T) {
	r := clustertest.New(t, 1)
	for name, template := range map[string]pinset.Pin{
		"tag":        {Tags: []string{"a b"}},
		"past":       {ExpireAt: time.Now().Add(-time.Hour)},
		"stranger":   {Include: []peer.ID{peer.ID("x")}},
		"long owner": {Owner: strings.Repeat("o", 65)},
	} {
		if _, err := clustertest.AddFiles(t, r.Peers[0], clustertest.Dir("a"), pinset.AddOptions{}, template); pinset.KindOf(err) != pinset.KindInvalid {
			t.Errorf("%s: error = %v, want KindInvalid", name, err)
		}
	}

	if n := r.Peers[0].Node.Calls(ipfsclienttest.OpAdd); n != 0 {
		t.Errorf("%d adds began", n)
	}
}

// The blocks of repeated data are stored once, and other members need no more space either.
func TestRepeatedDataIsChargedOnce(t *testing.T) {
	r := clustertest.New(t, 1)
	p := r.Peers[0]
	zeros := files.NewMapDirectory(map[string]files.Node{"zeros": files.NewBytesFile(make([]byte, 5<<20))})
	_, err := clustertest.AddFiles(t, p, zeros, pinset.AddOptions{}, pinset.Pin{})
	memberstest.Must(t, 0, err)
	if p.Tracker.Charged == 0 || p.Tracker.Charged > 300_000 {
		t.Errorf("charged %d bytes", p.Tracker.Charged)
	}

	for pin, err := range p.Pins(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if pin.Size != p.Tracker.Charged {
			t.Errorf("the pin has the size %d", pin.Size)
		}
	}
}

// If counting the blocks takes too long, the pin has no size at first.
func TestAddDoesNotWaitForTheSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 1)
		p := r.Peers[0]
		p.Node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Hang, ipfsclienttest.OpDAGSize)})
		began := time.Now()
		out, err := clustertest.AddFiles(t, p, clustertest.Dir("a"), pinset.AddOptions{}, pinset.Pin{})
		memberstest.Must(t, 0, err)
		if took := time.Since(began); took > 200*time.Millisecond || len(out) == 0 {
			t.Errorf("took %s", took)
		}

		for pin, err := range p.Pins(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			if pin.Size != 0 {
				t.Errorf("size %d", pin.Size)
			}
		}
	})
}

func TestRefusedAddKeepsItsReasonBesideTheTrash(t *testing.T) {
	p := clustertest.New(t, 1).Peers[0]
	p.Tracker.TrashBytes = 1
	for refusal, hint := range map[error]string{
		pinset.Errorf(pinset.KindRefused, "Kubo is full of garbage").WithHint("collect it"): "collect it",
		pinset.Errorf(pinset.KindRefused, "%w", pinset.ErrDiskLimit):                        "make room",
	} {
		p.Node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Fail(refusal), ipfsclienttest.OpAdd)})
		_, err := clustertest.AddFiles(t, p, clustertest.Dir("a"), pinset.AddOptions{}, pinset.Pin{})
		if err == nil || err.Error() != refusal.Error() || pinset.HintOf(err) != hint {
			t.Errorf("got %v (%s), want %v (%s)", err, pinset.HintOf(err), refusal, hint)
		}
	}
}

func TestAddingAgainKeepsTheChosenMembers(t *testing.T) {
	r := clustertest.New(t, 2)
	chosen := []peer.ID{r.Peers[1].ID()}
	for _, template := range []pinset.Pin{{Include: chosen}, {}} {
		added, err := clustertest.AddFiles(t, r.Peers[0], clustertest.Dir("a"), pinset.AddOptions{}, template)
		memberstest.Must(t, 0, err)
		p, err := r.Peers[0].PinOf(t.Context(), added[0].CID, "")
		if err != nil || !slices.Equal(p.Include, chosen) {
			t.Errorf("Include = %v (%v), want %v", p.Include, err, chosen)
		}
	}
}
