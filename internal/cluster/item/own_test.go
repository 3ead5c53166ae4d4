package item

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

func TestWhichFilesAreHers(t *testing.T) {
	p := newPeople(t)
	const stranger peer.ID = "her key in an earlier cluster"
	hers := versions{}.then(p.ann, fromDisk(p.ann, ""))
	edited := hers.then(p.bob)
	carrying := edited.then(p.ann, fromDisk(p.ann, "carried"))
	withdrawn := func(v pinset.Pin) pinset.Pin { return v.WithWithdrawn("tax").WithEarlier(1) }
	remembering := func(vs ...pinset.Pin) (m sent) {
		for _, v := range vs {
			m.add(v, SumsOf("photo", root(100)))
		}
		return m
	}

	type outcome struct {
		IsAll, IsUnsure, Remembers bool
		Base                       int // its number, or 0
	}
	for name, c := range map[string]struct {
		history versions
		memory  sent
		list    []string
		want    outcome
	}{
		"her own last version":            {history: hers, want: outcome{IsAll: true}},
		"her source's last version":       {history: versions{}.then(p.ann, followed).then(p.ann), want: outcome{IsAll: true}},
		"Bob has edited":                  {history: edited, memory: remembering(hers[0]), want: outcome{Remembers: true, Base: 1}},
		"and she has a new computer":      {history: edited, want: outcome{Base: 1}},
		"she has edited":                  {history: hers.then(p.ann), want: outcome{Base: 1}},
		"her version has gone":            {history: edited[1:], memory: remembering(hers[0]), want: outcome{Remembers: true}},
		"and so has the memory":           {history: edited[1:], want: outcome{IsUnsure: true}},
		"she has carried files":           {history: carrying, memory: remembering(hers[0], carrying[2]), want: outcome{Remembers: true}},
		"with 68efc3596":                  {history: carrying, list: []string{"his"}, want: outcome{Base: 3}},
		"on another computer":             {history: carrying, want: outcome{IsUnsure: true, Base: 1}},
		"after her directory's backup":    {history: carrying, memory: remembering(hers[0]), want: outcome{IsUnsure: true, Remembers: true, Base: 1}},
		"a later version of hers is gone": {history: without(hers.then(p.ann, fromDisk(p.ann, "")).then(p.bob), 1), want: outcome{IsUnsure: true, Base: 1}},
		"68efc3596 has withdrawn":         {history: without(hers.then(p.ann, fromDisk(p.ann, "")).then(p.ann, withdrawn).then(p.bob), 1), want: outcome{Base: 3}},
		"from carried files":              {history: without(carrying.then(p.ann, withdrawn), 2), want: outcome{IsUnsure: true, Base: 1}},
		"44f8375eb, all alone":            {history: versions{}.then(p.ann).then(p.ann), want: outcome{IsAll: true}},
		"44f8375eb, and Bob has edited":   {history: versions{}.then(p.ann).then(p.ann).then(p.bob), want: outcome{Base: 2}},
		"44f8375eb, on top of Bob's":      {history: versions{}.then(p.bob).then(p.ann), want: outcome{IsUnsure: true}},
		"Bob's folder":                    {history: versions{}.then(p.bob, fromDisk(p.bob, "")), want: outcome{IsUnsure: true}},
		"a new cluster":                   {history: versions{}.then(stranger, fromDisk(stranger, "")), want: outcome{IsAll: true}},
		"a new cluster, after an edit":    {history: versions{}.then(stranger, fromDisk(stranger, "")).then(stranger), want: outcome{IsUnsure: true}},
	} {
		h := history{
			Item: c.history.item(), self: p.self, others: []peer.ID{p.bob, p.cleo},
			memory: func() sent { return c.memory }, listedBy: func(pinset.Pin) []string { return c.list },
		}
		own := h.ownIn(h.Newest())
		got := outcome{IsAll: own.IsAll, IsUnsure: own.IsUnsure, Remembers: own.WasSent(pinset.Link{Name: "moved", CID: root(100), Size: 1})}
		if own.Base.CID.Defined() {
			got.Base = own.Base.VersionNumber()
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func without(vs versions, i int) versions { return append(vs[:i:i], vs[i+1:]...) }

func TestFileThatSheHasDeletedIsHersOnlyForSidesThatHaveMissedThat(t *testing.T) {
	p := newPeople(t)
	deleted := root(100)
	first := versions{}.then(p.ann, fromDisk(p.ann, ""))
	second := first.then(p.ann, fromDisk(p.ann, ""))
	var memory sent
	memory.add(first[0], SumsOf("photo", deleted))
	memory.add(second[1], nil)

	wasSent := func(side pinset.Pin) bool {
		h := history{Item: versions{side}.item(), self: p.self, memory: func() sent { return memory }}
		return h.ownIn(side).WasSent(pinset.Link{CID: deleted, Size: 1})
	}
	if !wasSent(first.then(p.bob)[1]) {
		t.Error("a side that Bob has made meanwhile would bring it back")
	}
	if wasSent(second.then(p.bob)[2]) {
		t.Error("it would go again after Bob has restored it")
	}
}
