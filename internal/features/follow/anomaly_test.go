package follow

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	mdtest "github.com/ipfs/boxo/ipld/merkledag/test"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// album is a source whose photos a test changes.
type album struct {
	source
	t      *testing.T
	dag    ipld.DAGService
	photos photos
	passes int64
}

func newAlbum(t *testing.T, files int) *album {
	a := &album{t: t, dag: mdtest.Mock(), photos: somePhotos(files)}
	a.source, _ = sourceOn(t, a.dag, func(cid.Cid) bool { return true })
	return a
}

func (a *album) save() cid.Cid {
	a.passes++
	root := a.photos.store(a.t, a.dag, a.passes).Cid()
	return memberstest.Must(a.t, root, a.passVersions(a.t.Context(), func(context.Context, []pinset.Pin) (content, error) { return content{root: root}, nil }))
}

// ruin makes one pass for each number, in which so many further photos are ruined.
func (a *album) ruin(perPass ...int) {
	next := 0
	for _, n := range perPass {
		for range n {
			a.photos[fmt.Sprint(next)] = fmt.Sprint("noise ", next, a.passes)
			next++
		}
		a.save()
	}
}

// advised returns the CID that the advice says to get, or "".
func (a *album) advised() string {
	_, command, _ := strings.Cut(memberstest.Value(a.describe(a.t.Context())).Advice, "pinfold get ")
	root, _, _ := strings.Cut(command, "\n")
	return root
}

func TestAdviceLeadsToTheLastGoodVersion(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	add := func(p photos, pass int) { p[fmt.Sprint("new", pass)] = fmt.Sprint("new photo ", pass) }
	remove := func(p photos, pass int) { delete(p, fmt.Sprint(99-pass)) }
	for _, c := range []struct {
		name    string
		passes  int // before the loss
		work    func(p photos, pass int)
		perPass []int
	}{
		{"in six passes", 0, nil, []int{17, 17, 17, 17, 17, 15}},
		{"slowly, after new photos", 9, add, slices.Repeat([]int{4}, 15)},
		{"slowly at first", 5, add, []int{1, 1, 1, 1, 30, 30}},
		{"a few first, then many", 3, add, []int{1, 15, 15}},
		{"at once, after ordinary work", 3, remove, []int{60}},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := newAlbum(t, 100)
			good := a.save()
			for pass := range c.passes {
				c.work(a.photos, pass)
				good = a.save()
			}

			a.ruin(c.perPass...)
			if got := a.advised(); got != good.String() {
				t.Errorf("the advice is to get %q, want %s", got, good)
			}
			for _, v := range memberstest.Value(a.describe(t.Context())).Versions {
				if v.LastGood != (v.CID == good) {
					t.Errorf("version %+v, but the last good one is %s", v, good)
				}
			}
		})
	}
}

func TestAdviceNeverLeadsBackToRuinedFiles(t *testing.T) {
	a := newAlbum(t, 100)
	originals := maps.Clone(a.photos)
	a.save()
	a.ruin(34, 34, 32)

	a.photos = originals
	restored := a.save()
	if got := a.advised(); got != "" {
		t.Errorf("all files are back, and the advice is to get %s", got)
	}

	a.ruin(50)
	if got := a.advised(); got != restored.String() {
		t.Errorf("after a second loss, the advice is to get %q, want %s", got, restored)
	}
}

func TestVersionIsGoodOnceItsLossIsAccepted(t *testing.T) {
	a := newAlbum(t, 100)
	a.save()
	a.ruin(50)
	versions := memberstest.Value(a.pins(t.Context()))
	memberstest.Must(t, 0, a.acceptLosses(t.Context(), versions))

	a.ruin(100)
	if got, want := a.advised(), versions[1].CID.String(); got != want {
		t.Errorf("the advice is to get %q, want %s", got, want)
	}
}
