package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/pinset"
)

// filled returns a rig whose members lend some GB each, with pins of 1 GB.
func filled(t *testing.T, pins int, lent ...uint64) *clustertest.Rig {
	t.Helper()
	r := clustertest.NewWith(t, len(lent), identity.DefaultPolicy(), func(i int, rec *identity.Record) { rec.Lent = lent[i] * 1e9 })
	for i := range pins {
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(i), Size: 1e9})
	}
	reportAll(r)
	return r
}

// reportAll lets each member report that it has its copies.
func reportAll(r *clustertest.Rig) {
	for _, p := range r.Peers {
		p.Says()
	}
}

// moved adds up the copies that members get and give away.
func moved(o plan.Plan) (in, out pinset.Amount) {
	for _, m := range o.Members {
		in.Copies += m.In.Copies
		in.Bytes += m.In.Bytes
		out.Copies += m.Out.Copies
		out.Bytes += m.Out.Bytes
	}
	return in, out
}

func prospectOf(t *testing.T, o plan.Plan, name string) plan.PlannedMember {
	t.Helper()
	i := slices.IndexFunc(o.Members, func(p plan.PlannedMember) bool { return p.Name == name })
	if i < 0 {
		t.Fatalf("%s is not in %+v", name, o.Members)
	}
	return o.Members[i]
}

// The numbers are those of the real allocation before and after the change.
func TestOutlookPredictsTheMoves(t *testing.T) {
	const pins = 120
	r := filled(t, pins, 1000, 1000, 2000, 4000)
	p := r.Peers[0]
	before := map[string]int{}
	for i := range pins {
		for _, id := range p.Allocate(memberstest.Value(p.PinOf(t.Context(), memberstest.CID(i), ""))) {
			m, _ := r.Shared.Current.Member(id)
			before[m.Name]++
		}
	}

	o, err := plannerOf(p).Outlook(t.Context(), []string{"give:peer1=1.5TB"})
	if err != nil {
		t.Fatal(err)
	}
	if rec, _ := r.Shared.Current.Member(r.IDs.ID(1)); rec.Lent != 1e12 {
		t.Fatalf("planning changed the record: %+v", rec)
	}

	rec := r.IDs.Record(1)
	rec.Lent = 15e11
	rec.Seq = 2
	if _, err := r.Shared.Write(r.IDs.ID(1), pinset.Op{Key: identity.MemberKey(rec.Peer), Value: r.IDs.Seal(1, rec)}); err != nil {
		t.Fatal(err)
	}

	after := map[string]int{}
	for i := range pins {
		for _, id := range p.Allocate(memberstest.Value(p.PinOf(t.Context(), memberstest.CID(i), ""))) {
			m, _ := r.Shared.Current.Member(id)
			after[m.Name]++
		}
	}

	for i := range r.Peers {
		name := fmt.Sprintf("peer%d", i)
		m := prospectOf(t, o, name)
		if int(m.Before.Copies) != before[name] || int(m.After.Copies) != after[name] || m.After.Bytes != uint64(after[name])*1e9 {
			t.Errorf("%s: %+v, want %d copies before and %d after", name, m, before[name], after[name])
		}
	}

	if in, out := moved(o); in != o.Moved || in != out || o.Moved.Copies == 0 {
		t.Errorf("moved %+v, at members in %+v, out %+v", o.Moved, in, out)
	}
	if m := prospectOf(t, o, "peer1"); m.Lent != (plan.BeforeAfter{Before: 1e12, After: 15e11}) {
		t.Errorf("peer1 lends %+v", m.Lent)
	}
	switch {
	case o.Pins != pins:
		t.Errorf("Pins = %v, want %v", o.Pins, pins)
	case o.Bytes != pins*1e9:
		t.Errorf("Bytes = %v, want %v", o.Bytes, pins*1e9)
	case o.Unsized != 0:
		t.Errorf("Unsized = %v, want 0", o.Unsized)
	case o.AtRisk != 0:
		t.Errorf("AtRisk = %v, want 0", o.AtRisk)
	}
}

func TestOutlookOfEachKindOfChange(t *testing.T) {
	for _, tc := range []struct {
		ifs   []string
		check func(t *testing.T, o plan.Plan)
	}{
		{nil, func(t *testing.T, o plan.Plan) {
			if o.Moved.Copies != 0 || len(o.Usable) != 4 || o.Usable[0].Bytes.After>>30 != 8000e9>>30 {
				t.Errorf("%d copies move, usable space %+v; want 0, and 4 rows that begin with 8 TB", o.Moved.Copies, o.Usable)
			}
		}},
		{[]string{"join:2TB@home3"}, func(t *testing.T, o plan.Plan) {
			m := prospectOf(t, o, "joiner 1")
			switch {
			case m.Peer != "":
				t.Errorf("join: Peer = %q, want none", m.Peer)
			case m.Site != "home3":
				t.Errorf("join: Site = %q, want %q", m.Site, "home3")
			case m.Note != "joins":
				t.Errorf("join: Note = %q, want %q", m.Note, "joins")
			case m.Lent.After != 2e12:
				t.Errorf("join: Lent.After = %v, want 2e12", m.Lent.After)
			case m.In.Copies == 0:
				t.Error("join: In.Copies = 0, want more")
			case m.Before.Copies != 0:
				t.Errorf("join: Before.Copies = %v, want 0", m.Before.Copies)
			case o.AtRisk != 0:
				t.Errorf("join: AtRisk = %v, want 0", o.AtRisk)
			}
		}},
		{[]string{"leave:peer3"}, func(t *testing.T, o plan.Plan) {
			m := prospectOf(t, o, "peer3")
			switch {
			case m.Note != "leaves":
				t.Errorf("leave: Note = %q, want %q", m.Note, "leaves")
			case m.After.Copies != 0:
				t.Errorf("leave: After.Copies = %v, want 0", m.After.Copies)
			case m.Out != m.Before:
				t.Errorf("leave: Out = %v, want %v", m.Out, m.Before)
			case m.Lent.After != 0:
				t.Errorf("leave: Lent.After = %v, want 0", m.Lent.After)
			case o.Short.After != 0:
				t.Errorf("leave: Short.After = %v, want 0", o.Short.After)
			case o.Usable[1].Bytes.After >= o.Usable[1].Bytes.Before:
				t.Errorf("leave: Usable[1].Bytes.After = %v, want less than %v", o.Usable[1].Bytes.After, o.Usable[1].Bytes.Before)
			}
		}},
		{[]string{"drain:peer3"}, func(t *testing.T, o plan.Plan) {
			if m := prospectOf(t, o, "peer3"); m.Note != "draining" || m.After.Copies != 0 || o.AtRisk != 0 {
				t.Errorf("%+v, %d thin", m, o.AtRisk)
			}
		}},
		{[]string{"replication=1", "leave:peer3"}, func(t *testing.T, o plan.Plan) {
			if o.Lost != 0 || o.Short.After != 0 {
				t.Errorf("%d lost, %+v short: they had more copies than one", o.Lost, o.Short)
			}
		}},
		{[]string{"replication=4"}, func(t *testing.T, o plan.Plan) {
			if o.Moved.Copies != 40 || o.AtRisk != 40 || prospectOf(t, o, "peer0").After.Copies != 40 {
				t.Errorf("%d copies move, %d are at risk, peer0 ends with %d; want 40 each", o.Moved.Copies, o.AtRisk, prospectOf(t, o, "peer0").After.Copies)
			}
		}},
		{[]string{"replication=7"}, func(t *testing.T, o plan.Plan) {
			switch {
			case o.Short.After != 40:
				t.Errorf("7 copies: Short.After = %v, want 40", o.Short.After)
			case len(o.Below) != 40:
				t.Errorf("7 copies: len(Below) = %d, want 40", len(o.Below))
			case o.Below[0].Short != 3:
				t.Errorf("7 copies: Below[0].Short = %v, want 3", o.Below[0].Short)
			case o.Below[0].CID != memberstest.CID(0).String() && !strings.HasPrefix(o.Below[0].CID, "b"):
				t.Errorf("7 copies: Below[0].CID = %q, want a CID", o.Below[0].CID)
			case o.Below[0].Reason == "":
				t.Error("7 copies: Below[0].Reason is empty")
			}
		}},
		{[]string{"give:peer3=10GB"}, func(t *testing.T, o plan.Plan) {
			if m := prospectOf(t, o, "peer3"); m.Out.Copies == 0 {
				t.Errorf("peer3 gives up no copies, want some: %+v", m)
			}
		}},
		{[]string{"mirror:peer0=peer3"}, func(t *testing.T, o plan.Plan) {
			if m := prospectOf(t, o, "peer0"); m.Note != "mirror" || m.After.Copies != prospectOf(t, o, "peer3").After.Copies {
				t.Errorf("members = %+v, want peer0 to be a mirror with as many copies as peer3", o.Members)
			}
		}},
		{[]string{"mirror:peer0=*"}, func(t *testing.T, o plan.Plan) {
			if m := prospectOf(t, o, "peer0"); m.After.Copies != 40 {
				t.Errorf("peer0 ends with %d copies, want 40", m.After.Copies)
			}
		}},
	} {
		r := filled(t, 40, 1000, 1000, 2000, 4000)
		o, err := plannerOf(r.Peers[0]).Outlook(t.Context(), tc.ifs)
		if err != nil {
			t.Errorf("Outlook(%v): %v", tc.ifs, err)
			continue
		}
		t.Run(strings.Join(tc.ifs, " "), func(t *testing.T) { tc.check(t, o) })
	}
}

func TestOutlookWarnings(t *testing.T) {
	r := clustertest.NewWith(t, 3, identity.DefaultPolicy(), func(i int, rec *identity.Record) {
		rec.Region = "fr"
		rec.Household = "home" + fmt.Sprint(i)
		rec.Lent = 100e9
	})
	p := r.Peers[0]
	for i := range 60 {
		p.MustPin(pinset.Pin{CID: memberstest.CID(i), Size: 1e9})
	}

	for ifs, want := range map[string]string{
		"join:1TB@hoem1":  "did you mean home1",
		"join:1TB@rf/new": "",
		"give:peer1=20GB": "peer1 would be assigned 60 GB but lends only 20 GB",
	} {
		o, err := plannerOf(p).Outlook(t.Context(), []string{ifs})
		switch {
		case err != nil:
			t.Errorf("%s: Outlook: %v", ifs, err)
		case want != "" && !strings.Contains(strings.Join(o.Warnings, "; "), want):
			t.Errorf("%s: warnings = %q, want one that says %q", ifs, o.Warnings, want)
		case want == "" && len(o.Warnings) > 0:
			t.Errorf("%s: warnings = %q, want none", ifs, o.Warnings)
		}
	}

	o, err := plannerOf(p).Outlook(t.Context(), []string{"join:1TB@home1"})
	if err != nil || prospectOf(t, o, "joiner 1").Site != "fr/home1" {
		t.Errorf("a joiner at a known home has the site %+v, %v", prospectOf(t, o, "joiner 1"), err)
	}
}

func TestOutlookRefusesInvalidChanges(t *testing.T) {
	p := clustertest.New(t, 3).Peers[0]
	for ifs, want := range map[string]string{
		"jion:2TB":                   `"jion:2TB"`,
		"join":                       "join:SIZE",
		"join:":                      "join:SIZE",
		"join:2":                     "at least 1 MiB",
		"join:-2TB":                  `"-2TB"`,
		"join:2TB@":                  `household ""`,
		"join:2TB@a//b":              `household "a//b"`,
		"leave:peer7":                `"peer7"`,
		"leave:peer1,leave:peer1":    "already left",
		"give:peer1":                 "give:NAME=SIZE",
		"give:peer1=many":            `"many"`,
		"give:peer9=1TB":             `"peer9"`,
		"mirror:peer1":               "mirror:NAME=OTHER",
		"mirror:peer1=peer8":         `"peer8"`,
		"replication=0":              "a number such as 2",
		"replication=3..2":           `"3..2"`,
		"replication=two":            `"two"`,
		"replication=99999999":       `"99999999"`,
		"leave:peer1,give:peer1=1TB": "already left",
		"":                           `"": want`,
	} {
		_, err := plannerOf(p).Outlook(t.Context(), strings.Split(ifs, ","))
		switch k := pinset.KindOf(err); {
		case k != pinset.KindInvalid && k != pinset.KindNotFound:
			t.Errorf("%q: error = %v, want KindInvalid or KindNotFound", ifs, err)
		case !strings.Contains(fmt.Sprint(err), want):
			t.Errorf("%q: error = %v, want %q in it", ifs, err, want)
		case strings.Contains(fmt.Sprint(err), "--if"):
			t.Errorf("%q: error = %v, but the page has no flags", ifs, err)
		}
	}

	if _, err := plannerOf(p).Outlook(t.Context(), []string{"jion:2TB"}); pinset.HintOf(err) != "did you mean join?" {
		t.Errorf("hint %q", pinset.HintOf(err))
	}
}

func TestExplainAgreesWithAllocation(t *testing.T) {
	r := clustertest.NewWith(t, 6, identity.DefaultPolicy(), func(i int, rec *identity.Record) {
		rec.Household = "home" + fmt.Sprint(i/2)
	})
	p := r.Peers[0]
	if err := r.Peers[5].AddMirror(t.Context(), pinset.MirrorAll); err != nil {
		t.Fatal(err)
	}

	pin := p.MustPin(pinset.Pin{CID: memberstest.CID(1), Name: "one", Size: 5e9})
	other := p.MustPin(pinset.Pin{CID: memberstest.CID(1), Owner: "alice", Name: "hers", Include: []peer.ID{r.IDs.ID(3)}, Replication: pinset.Replication{Min: 1, Max: 1}})
	e, err := plannerOf(p).Explain(t.Context(), memberstest.CID(1))
	if err != nil || len(e.Pins) != 2 || e.CID != memberstest.CID(1).String() {
		t.Fatalf("Explain = %+v, %v; want 2 pins of %s", e, err, memberstest.CID(1))
	}

	for i, want := range []pinset.Pin{pin, other} {
		got := e.Pins[i]
		share := 0.0
		var holders []peer.ID
		for _, m := range got.Members {
			if m.Role == "required" || m.Role == "extra" || m.Role == "named" {
				holders = append(holders, m.Peer)
			}
			share += m.Share
			switch {
			case m.Name == "":
				t.Errorf("%s, member %s: Name is empty", got.Name, m.Peer)
			case m.Lent != 1e12:
				t.Errorf("%s, member %s: Lent = %v, want 1e12", got.Name, m.Peer, m.Lent)
			case m.Rule == "":
				t.Errorf("%s, member %s: Rule is empty", got.Name, m.Peer)
			case m.Site == "":
				t.Errorf("%s, member %s: Site is empty", got.Name, m.Peer)
			}
		}

		switch {
		case !slices.Equal(holders, p.Allocate(want)):
			t.Errorf("%s: holders = %v, want %v", got.Name, holders, p.Allocate(want))
		case got.Name != want.Name:
			t.Errorf("%s: Name = %q, want %q", got.Name, got.Name, want.Name)
		case got.Owner != want.Owner:
			t.Errorf("%s: Owner = %q, want %q", got.Name, got.Owner, want.Owner)
		case share < 0.999 || share > 1.001:
			t.Errorf("%s: shares sum to %f, want 1", got.Name, share)
		}
	}

	switch got := e.Pins[0]; {
	case got.Min != 2:
		t.Errorf("Min = %v, want 2", got.Min)
	case got.Max != 3:
		t.Errorf("Max = %v, want 3", got.Max)
	case got.Size != 5e9:
		t.Errorf("Size = %v, want 5e9", got.Size)
	case len(got.Members) != 6:
		t.Errorf("len(Members) = %d, want 6", len(got.Members))
	}

	for _, m := range e.Pins[1].Members { // for the first pin, the mirror was drawn
		if (m.Role == "mirror") != (m.Peer == r.IDs.ID(5)) {
			t.Errorf("beside a named holder: %+v", m)
		}
	}
	if _, err := plannerOf(p).Explain(t.Context(), memberstest.CID(2)); pinset.KindOf(err) != pinset.KindNotFound || pinset.HintOf(err) == "" {
		t.Errorf("an unpinned CID: %v", err)
	}
}

func TestExplainSaysWhyCopiesAreMissing(t *testing.T) {
	p := clustertest.New(t, 3).Peers[0]
	p.MustPin(pinset.Pin{CID: memberstest.CID(1), Tags: []string{"tape"}})
	e, err := plannerOf(p).Explain(t.Context(), memberstest.CID(1))
	switch {
	case err != nil:
		t.Error(err)
	case e.Pins[0].Short != 2:
		t.Errorf("Pins[0].Short = %v, want 2", e.Pins[0].Short)
	case !strings.Contains(e.Pins[0].Reason, "tape"):
		t.Errorf("Pins[0].Reason = %q, want %q in it", e.Pins[0].Reason, "tape")
	case !strings.Contains(e.Pins[0].Members[0].Rule, "tape"):
		t.Errorf("Pins[0].Members[0].Rule = %q, want %q in it", e.Pins[0].Members[0].Rule, "tape")
	}
}

func TestBalanceExplainsItsLimits(t *testing.T) {
	for _, tc := range []struct {
		name string
		lent []uint64 // GB
		pin  func(r *clustertest.Rig, i int) pinset.Pin
		do   func(t *testing.T, r *clustertest.Rig)
		want []string // codes
		say  string
	}{
		{"even", []uint64{1000, 1000, 1000}, nil, nil, nil, ""},
		{"one site larger than all others", []uint64{100, 100, 5000, 100}, nil, nil, []string{"site-too-large", "few-pins"}, "of the 5.3 TB of lent disk space"},
		{"too few members", []uint64{1000, 1000}, nil, nil, []string{"few-members"}, "3 copies"},
		{"over full", []uint64{30, 1000, 1000}, nil, nil, []string{"over-full", "site-too-large", "few-pins"}, "peer0 is assigned 40 GB but lends only 30 GB"},
		{"sizes not known", []uint64{1000, 1000, 1000}, func(r *clustertest.Rig, i int) pinset.Pin { return pinset.Pin{CID: memberstest.CID(i)} }, nil,
			[]string{"size-unknown"}, "items of unknown size: 40"},
		{"everywhere", []uint64{100, 1000, 1000}, nil, func(t *testing.T, r *clustertest.Rig) {
			p := identity.DefaultPolicy()
			p.Min, p.Max = -1, -1
			value, err := p.Encode()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := r.Shared.Write(r.IDs.ID(0), pinset.Op{Key: identity.PolicyKey, Value: value}); err != nil {
				t.Fatal(err)
			}
		}, []string{"everywhere", "few-pins"}, "the smallest member is full first"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := filled(t, 0, tc.lent...)
			if tc.do != nil {
				tc.do(t, r)
			}

			for i := range 40 {
				pin := pinset.Pin{CID: memberstest.CID(i), Size: 1e9}
				if tc.pin != nil {
					pin = tc.pin(r, i)
				}
				r.Peers[0].MustPin(pin)
			}

			b, err := plannerOf(r.Peers[0]).Balance(t.Context())
			if err != nil {
				t.Fatal(err)
			}

			var codes, texts []string
			for _, l := range b.Limits {
				codes = append(codes, l.Code)
				texts = append(texts, l.Title)
			}

			slices.Sort(codes)
			if !slices.Equal(codes, slices.Sorted(slices.Values(tc.want))) || !strings.Contains(strings.Join(texts, "; "), tc.say) {
				t.Errorf("limits %q: %q, want %q that say %q; spread %+v", codes, texts, tc.want, tc.say, b.Spread)
			}
			switch {
			case len(b.Members) != len(tc.lent):
				t.Errorf("len(Members) = %d, want %d", len(b.Members), len(tc.lent))
			case b.Pins != 40:
				t.Errorf("Pins = %v, want 40", b.Pins)
			case b.Members[0].Fill < b.Members[len(tc.lent)-1].Fill:
				t.Errorf("fill of the first member = %v, want at least %v", b.Members[0].Fill, b.Members[len(tc.lent)-1].Fill)
			case b.Spread.Mean > b.Spread.Most:
				t.Errorf("Spread.Mean = %v, want at most %v", b.Spread.Mean, b.Spread.Most)
			}
		})
	}
}

func TestItemCountsWithItsLargestVersion(t *testing.T) {
	p := filled(t, 0, 10, 10).Peers[0]
	both := pinset.Replication{Min: 2, Max: 2}
	last := p.MustPin(pinset.Pin{CID: memberstest.CID(0), Name: "Photos", Size: 1e6, Replication: pinset.Replication{Min: 1, Max: 1}})
	for i, size := range []uint64{3e6, 2e6} {
		next := memberstest.Value(p.NextVersion(t.Context(), last, memberstest.CID(i+1)))
		next.Size = size
		next.Replication = both
		last = p.MustPin(next)
	}

	reportAll(p.Rig())
	var lost uint64
	for _, change := range []string{"leave:peer0", "leave:peer1"} {
		o := memberstest.Value(plannerOf(p).Outlook(t.Context(), []string{change}))
		switch {
		case o.Pins != 1:
			t.Errorf("%s: Pins = %v, want 1", change, o.Pins)
		case o.Older != 2:
			t.Errorf("%s: Older = %v, want 2", change, o.Older)
		case o.Bytes != 3e6:
			t.Errorf("%s: Bytes = %v, want 3e6", change, o.Bytes)
		case o.Members[0].Before.Bytes != 3e6:
			t.Errorf("%s: Members[0].Before.Bytes = %v, want 3e6", change, o.Members[0].Before.Bytes)
		}

		lost += o.Lost
	}
	if lost != 1 {
		t.Errorf("the version with one copy is lost in %d plans, want 1", lost)
	}
}

func TestPlanKnowsWhoReallyHasACopy(t *testing.T) {
	r := filled(t, 1, 10, 10) // both should have the item
	r.Peers[0].Says(memberstest.CID(0))

	o := memberstest.Value(plannerOf(r.Peers[0]).Outlook(t.Context(), []string{"leave:peer1"}))
	if o.Lost != 1 || !strings.Contains(o.Loss, "peer1 may have the only copy of 1 item") {
		t.Errorf("Lost = %d, Loss = %q; want the item that only peer1 has", o.Lost, o.Loss)
	}
}

func TestLostRowsCountAsTheirList(t *testing.T) {
	r := filled(t, 0, 10, 10)
	for i := range 4 {
		r.Peers[0].WritePin(pinset.Pin{CID: memberstest.CID(i), Owner: pinset.ListOwner + "art", Size: 1e6})
	}
	r.Peers[1].Says()
	r.Peers[0].Says(memberstest.CID(0), memberstest.CID(1), memberstest.CID(2))

	o := memberstest.Value(plannerOf(r.Peers[0]).Outlook(t.Context(), []string{"leave:peer1"}))
	if o.Pins != 1 || o.Lost != 1 || o.OneCopy != 0 {
		t.Errorf("of %d items, %d are lost, and %d have one copy; want one that is lost", o.Pins, o.Lost, o.OneCopy)
	}
	if want := "of 1 item: rows of the list art. "; !strings.Contains(o.Loss, want) {
		t.Errorf("Loss = %q, want %q", o.Loss, want)
	}
}

func TestPlanKeepsToWhatMembersLend(t *testing.T) {
	r := filled(t, 30, 100, 100, 100)
	o := memberstest.Value(plannerOf(r.Peers[0]).Outlook(t.Context(), []string{"leave:peer1", "leave:peer2", "join:4.5GB"}))
	if o.Moved.Bytes != 4e9 || o.NoRoom != 26e9 || o.OneCopy != 30 {
		t.Errorf("%d bytes move, %d fit nowhere, and %d items have one copy", o.Moved.Bytes, o.NoRoom, o.OneCopy)
	}
}

func plannerOf(p *clustertest.Peer) *plan.Planner {
	return plan.New(p.Members.Reports(), p.State, p.Cluster, p.Rights.Roles)
}
