package follow

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	mdtest "github.com/ipfs/boxo/ipld/merkledag/test"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/boxo/ipns"
	"github.com/ipfs/boxo/path"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

func TestRetention(t *testing.T) {
	times := []string{"2023-05-01 10", "2023-12-31 23", "2024-11-30 09", "2024-12-29 08", "2024-12-30 08", "2025-01-01 08", "2025-01-01 09", "2025-01-09 07"}
	var versions []pinset.Pin
	for _, text := range times {
		versions = append(versions, pinset.Pin{Created: memberstest.Value(time.Parse("2006-01-02 15", text))})
	}

	for _, c := range []struct {
		name string
		r    retention
		want string
	}{
		{"last", retention{last: 3}, ".....xxx"},
		{"hours", retention{Schedule: Schedule{Hourly: 3}}, ".....xxx"},
		{"days without a version do not count", retention{Schedule: Schedule{Daily: 3}}, "....x.xx"},
		{"a week goes on in the new year", retention{Schedule: Schedule{Weekly: 3}}, "...x..xx"},
		{"months", retention{Schedule: Schedule{Monthly: 3}}, "..x.x..x"},
		{"years", retention{Schedule: Schedule{Yearly: 3}}, ".x..x..x"},
		{"a period that is left over keeps the oldest", retention{Schedule: Schedule{Yearly: Unlimited}}, "xx..x..x"},
		{"within counts from the newest", retention{Schedule: Schedule{Within: 10 * 86400}}, "....xxxx"},
		{"rules overlap", retention{last: 2, Schedule: Schedule{Daily: 2, Yearly: 2}}, "....x.xx"},
		{"years end at local midnight", retention{Schedule: Schedule{Yearly: 3}, zone: time.FixedZone("", 7200)}, "x...x..x"},
	} {
		if c.r.zone == nil {
			c.r.zone = time.UTC
		}
		got := ""
		for _, kept := range c.r.keeps(versions, versions[len(versions)-1].Created) {
			got += map[bool]string{true: "x", false: "."}[kept]
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}

	const want = "the last 3 versions, one a day for 7 days, one a month for 12 months, one for every year"
	if got := (Definition{Source: KindFolder}).retention().String(); got != want {
		t.Errorf("a folder keeps %s", got)
	}
}

// The schedule goes by dates, so one scan with a wrong date could let several daily versions expire.
func TestWrongClockCostsNoOtherVersionItsPeriod(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2025, 1, n, 12, 0, 0, 0, time.UTC) }
	r := retention{last: 1, Schedule: Schedule{Daily: 3, Within: 3600}, zone: time.UTC}
	for _, c := range []struct {
		name      string
		days      []int // of the versions, in their order
		now       int
		wantKeeps string
	}{
		{"a year ahead", []int{1, 367, 3, 4, 5}, 5, ".xxxx"},
		{"its date has passed", []int{1, 367, 3, 368, 369, 370}, 370, "...xxx"},
		{"years behind", []int{1, 2, 3, -2000, 4}, 4, ".xx.x"},
		{"still years behind", []int{1, 2, 3, 4, -2000}, -2000, "xxxxx"},
	} {
		var versions []pinset.Pin
		for _, n := range c.days {
			versions = append(versions, pinset.Pin{Created: day(n)})
		}

		got := ""
		for _, kept := range r.keeps(versions, day(c.now)) {
			got += map[bool]string{true: "x", false: "."}[kept]
		}
		if got != c.wantKeeps {
			t.Errorf("%s: got %s, want %s", c.name, got, c.wantKeeps)
		}
	}
}

func TestAdviceRepeatsTheSchedule(t *testing.T) {
	s := source{name: "Photos", def: Definition{Source: KindFolder, Keep: 5, Schedule: Schedule{Daily: 30, Yearly: Unlimited, Within: 36 * 3600}}}
	if got := s.addAgain().String(); !strings.Contains(got, `"Photos" --keep-last 5 --keep-daily 30 --keep-yearly unlimited --keep-within 1d12h`) {
		t.Errorf("command = %q, want the name and a flag for each part of the schedule", got)
	}
}

func TestSlowClockOfAnotherMemberOnlyDelaysTheEnd(t *testing.T) {
	now := time.Unix(1e9, 0)
	rules := expiryRules{
		retention: retention{last: 1, zone: time.UTC}, Pass: Pass{Hold: time.Hour, Now: now, Corrected: now.Add(-2 * time.Hour)},
		current: func(pinset.Pin) bool { return false }, copies: func(int) copies { return copies{reached: true} },
	}
	versions, _ := planExpiry([]pinset.Pin{{}, {Created: rules.Corrected}}, rules)
	if end := endOf(versions[0]); !end.Equal(now.Add(time.Hour)) {
		t.Fatalf("the retention lock ends at %s", end)
	}

	rules.Now = now.Add(2 * time.Hour)
	rules.Corrected = now
	if versions, _ = planExpiry(versions, rules); !versions[0].ExpireAt.IsZero() {
		t.Error("the version expires before the slower clock has reached its end")
	}
}

func TestRestoredVersionGetsItsTimeAgain(t *testing.T) {
	now := time.Unix(1e9, 0)
	rules := expiryRules{
		retention: retention{last: 1, zone: time.UTC}, Pass: Pass{Hold: time.Hour, Now: now, Corrected: now}, arrived: now,
		current: func(pinset.Pin) bool { return false }, copies: func(int) copies { return copies{reached: true} },
	}
	versions, _ := planExpiry([]pinset.Pin{{Notes: &pinset.Notes{Ends: now.Unix()}}, {Created: now}}, rules)
	if versions[0].ExpireAt.IsZero() {
		t.Fatal("the version does not expire at its end")
	}

	versions[0].ExpireAt = time.Time{}
	if versions, _ = planExpiry(versions, rules); !versions[0].ExpireAt.IsZero() || !endOf(versions[0]).Equal(now.Add(time.Hour)) {
		t.Errorf("after it was restored: %+v", versions[0])
	}
}

func TestVersionThatReturnsKeepsItsYear(t *testing.T) {
	at := func(year, month int) time.Time { return time.Date(year, time.Month(month), 1, 0, 0, 0, 0, time.UTC) }
	versions := []pinset.Pin{{CID: memberstest.CID(0), Created: at(2023, 1)}, {CID: memberstest.CID(1), Created: at(2023, 12)}, {CID: memberstest.CID(2), Created: at(2024, 1)}}
	back, _ := planVersion(versions, content{root: memberstest.CID(1)}, pinset.Pin{}.After(versions, "", at(2024, 2)))
	versions = []pinset.Pin{versions[0], versions[2], back, {Created: at(2024, 3)}}
	if got := (retention{Schedule: Schedule{Yearly: 2}, zone: time.UTC}).keeps(versions, at(2024, 3)); !slices.Equal(got, []bool{false, false, true, true}) {
		t.Errorf("kept: %v", got)
	}
}

// photos maps paths to contents.
type photos map[string]string

func somePhotos(n int) photos {
	p := photos{}
	for i := range n {
		p[fmt.Sprint(i)] = fmt.Sprint("photo ", i)
	}
	return p
}

// store adds the files with the given time of modification.
func (p photos) store(t *testing.T, dag ipld.DAGService, modified int64) ipld.Node {
	dir := merkledag.NodeWithData(unixfs.FolderPBDataWithStat(0o700, time.Unix(modified, 0)))
	below := map[string]photos{}
	for name, text := range p {
		if first, rest, isBelow := strings.Cut(name, "/"); isBelow {
			if below[first] == nil {
				below[first] = photos{}
			}
			below[first][rest] = text
			continue
		}
		file := merkledag.NodeWithData(unixfs.FilePBDataWithStat([]byte(text), uint64(len(text)), 0o600, time.Unix(modified, 0)))
		memberstest.Must(t, 0, dag.Add(t.Context(), file))
		memberstest.Must(t, 0, dir.AddNodeLink(name, file))
	}

	for name, files := range below {
		memberstest.Must(t, 0, dir.AddNodeLink(name, files.store(t, dag, modified)))
	}
	return memberstest.Must(t, dir, dag.Add(t.Context(), dir))
}

// Slow ransomware changes little in each scan, and would replace all good versions without a warning.
func TestAnomalyCheck(t *testing.T) {
	film := func(text string) string { return strings.Repeat(text, 2<<20) }
	encrypt := func(n int) func(photos, int) {
		return func(p photos, pass int) {
			for i := pass * n; i < (pass+1)*n; i++ {
				delete(p, fmt.Sprint(i))
				p[fmt.Sprint(i, ".locked")] = fmt.Sprint("noise ", i)
			}
		}
	}

	for _, c := range []struct {
		name          string
		files, passes int
		change        func(p photos, pass int) // each pass also changes all dates
		want          string                   // why the first version is locked
	}{
		{"only dates change", 100, 1, func(photos, int) {}, ""},
		{"a few files are deleted", 100, 1, func(p photos, _ int) { delete(p, "1") }, ""},
		{"photos are sorted and renamed", 100, 1, func(p photos, _ int) {
			for name, text := range somePhotos(100) {
				delete(p, name)
				p["2019/"+name[:1]+"/img"+name] = text
			}
			p["films/first"] = p["usb/film"]
			delete(p, "usb/film")
		}, ""},
		{"a large file is edited", 100, 1, func(p photos, _ int) { p["usb/film"] = film("b") }, ""},
		{"a large file is emptied", 100, 1, func(p photos, _ int) { p["usb/film"] = "" }, HasShrunk},
		{"a disk inside the folder goes away", 100, 1, func(p photos, _ int) { delete(p, "usb/film") }, HasShrunk},
		{"fast ransomware", 100, 1, encrypt(100), "100 of 101 files"},
		{"ransomware in six passes", 100, 6, encrypt(17), "34 of 101 files"},
		{"ransomware in slower passes", 100, 7, encrypt(4), "24 of 101 files"},
		{"ransomware in a small folder", 15, 1, encrypt(15), "15 of 16 files"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dag := mdtest.Mock()
			p := somePhotos(c.files)
			s, peer := sourceOn(t, dag, func(cid.Cid) bool { return true })
			p["usb/film"] = film("a")
			for pass := range c.passes + 1 {
				dir := p.store(t, dag, int64(1000+pass))
				root := dir.Cid()
				memberstest.Value(peer.State.Commit(t.Context(), peer.State.SizeOp(root, memberstest.Value(dir.Size()))))
				memberstest.Must(t, 0, s.passVersions(t.Context(), func(context.Context, []pinset.Pin) (content, error) { return content{root: root}, nil }))
				c.change(p, pass)
			}
			got := memberstest.Value(s.pins(t.Context()))[0].Noted().Locked
			if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("locked because of %q, want %q", got, c.want)
			}
		})
	}
}

func TestAnomalyCheckSeesLargeFilesThatAreOverwritten(t *testing.T) {
	dag := mdtest.Mock()
	p := somePhotos(100)
	s, _ := sourceOn(t, dag, func(cid.Cid) bool { return true })
	for _, text := range []string{"film", "junk"} {
		for i := range 6 {
			p[fmt.Sprint("usb/", i)] = strings.Repeat(fmt.Sprint(text, i), 60_000)
		}
		root := p.store(t, dag, 1000).Cid()
		memberstest.Must(t, 0, s.passVersions(t.Context(), func(context.Context, []pinset.Pin) (content, error) { return content{root: root}, nil }))
	}
	if got := memberstest.Value(s.pins(t.Context()))[0].Noted().Locked; !strings.Contains(got, "MB were removed or changed") {
		t.Errorf("locked because of %q", got)
	}
}

func TestAnomalyCheckSeesSmallFilesWithMostOfTheBytes(t *testing.T) {
	forEachKind(t, func(t *testing.T, f *followed) {
		for _, first := range []int{100, 200} {
			has := contents{}
			for i := range 100 {
				has[i] = 100
			}
			for i := range 15 {
				has[first+i] = 100_000
			}
			f.live(has, 1)
		}
		f.expectSays("when they are replaced", "warning source-held")
	})
}

// member is a peer of a rig with its Follower. Every version counts as safe at once.
type member struct {
	*Follower
	t    *testing.T
	ctx  context.Context
	peer *clustertest.Peer
}

func newMember(t *testing.T, p *clustertest.Peer) member {
	f := memberstest.Value(New(p.Members, Config{
		Self: p.ID(), Clock: p.Monotonic, Log: slog.New(slog.DiscardHandler), Predecessors: p.Rights.NewComputers.Predecessors,
		Batches: batch.NewRegistry("peer", p.Node, noAccount{}), Work: new(progress.Board), PublishSize: func(cid.Cid, uint64, int) {},
		EndStaleLinks: func(context.Context, pinset.ItemKey) error { return nil },
		Dir:           t.TempDir(), State: p.State, Pins: p.Cluster, Node: p.Node, PinOf: p.Node.PinOf, Removed: p.Removed,
		Reader:    func(ctx context.Context, _ cid.Cid) ipld.DAGService { return p.Node.Reader(ctx) },
		Room:      func(bool) uint64 { return 1 << 40 },
		PlanSplit: func(pinset.Pin, uint64, bool) (bool, error) { return false, nil },
		Status: func(context.Context, cid.Cid, bool) (pinset.Summary, error) {
			return pinset.Summary{Want: pinset.Replication{Min: 1, Max: 1}, Copies: 1}, nil
		},
		Answer: func(context.Context, cid.Cid, bool) (pinset.Summary, error) {
			return pinset.Summary{State: pinset.StateSafe, Copies: 1}, nil
		},
	}))
	f.useRig(p)
	return member{f, t, api.WithCaller(t.Context(), api.Caller{Local: true}), p}
}

func newFolder(t *testing.T, text string) string {
	dir := filepath.Join(t.TempDir(), "Photos")
	memberstest.Must(t, 0, os.Mkdir(dir, 0o700))
	return memberstest.Must(t, dir, os.WriteFile(filepath.Join(dir, "a"), []byte(text), 0o600))
}

func (m member) add(dir string) Source {
	m.t.Helper()
	s, err := m.AddSource(m.ctx, SourceRequest{Source: dir})
	return memberstest.Must(m.t, s, err)
}

func (m member) sync(name string) Source {
	m.t.Helper()
	s, err := m.SyncSource(m.ctx, SyncQuery{Name: name})
	return memberstest.Must(m.t, s, err)
}

// warnings does what Run does after a change, and returns the codes of this computer's problems.
func (m member) warnings() (codes string) {
	memberstest.Value(m.reload(m.ctx))
	for _, f := range m.Health() {
		if f.Peer == "" && f.Severity.AtLeast(health.Warning) {
			codes += f.Code
		}
	}
	return codes
}

func TestWhoCanStopAFolder(t *testing.T) {
	r := clustertest.New(t, 3)
	r.GiveRole(1, identity.RoleWriter)
	r.GiveRole(2, identity.RoleWriter)
	admin := newMember(t, r.Peers[0])
	owner := newMember(t, r.Peers[1])
	writer := newMember(t, r.Peers[2])
	dir := newFolder(t, "photo")
	owner.add(dir)
	expect := func(what, want string) {
		t.Helper()
		if got := owner.warnings(); got != want {
			t.Errorf("%s: the owner sees %q, want %q", what, got, want)
		}
	}
	if err := writer.RemoveSource(writer.ctx, RemoveQuery{Name: "Photos", Unpin: true, Force: true}); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("a writer stops the folder: %v", err)
	}

	forged := Definition{Source: KindFolder, Peer: r.IDs.ID(1), StoppedBy: r.IDs.ID(0)}
	for _, op := range []pinset.Op{Records.Remove("Photos"), memberstest.Value(Records.Set("Photos", forged))} {
		memberstest.Value(r.Peers[2].State.Commit(t.Context(), op))
		expect("a writer has changed the record", "")
		owner.sync("Photos")
	}

	memberstest.Must(t, 0, admin.RemoveSource(admin.ctx, RemoveQuery{Name: "Photos"}))
	expect("an admin has stopped it", "source-stopped")
	stopped := healthtest.Raised(t, "source-stopped", owner.Health())
	owner.add(dir)
	expect("it was added again", "")
	stopped.Ended(owner.Health())

	pins := memberstest.Value(owner.source("Photos", Definition{}).pins(t.Context()))
	memberstest.Value(r.Peers[2].State.Commit(t.Context(), pinset.Op{Key: pins[0].Key()}))
	expect("a writer has removed its version", "source-overdue")
	overdue := healthtest.Raised(t, "source-overdue", owner.Health())
	owner.sync("Photos")
	expect("it was saved again", "")
	overdue.Ended(owner.Health())

	memberstest.Must(t, 0, owner.RemoveSource(owner.ctx, RemoveQuery{Name: "Photos", Unpin: true}))
	expect("the owner has removed it", "")
	memberstest.Value(r.Peers[0].Repin(t.Context(), pins))
	expect("its pins were restored", "source-stopped")
	owner.add(dir)
	expect("it was added again", "")

	if got := newMember(t, r.Peers[1]).warnings(); got != "source-inactive" {
		t.Errorf("with the same key on a new computer, the owner sees %q", got)
	}
	memberstest.Value(r.Peers[2].State.Commit(t.Context(), memberstest.Value(Records.Set("Photos", Definition{Source: KindFolder, Peer: r.IDs.ID(2)}))))
	expect("a writer has taken the name", "source-stopped")
}

func TestTwoMembersHavePhotos(t *testing.T) {
	r := clustertest.New(t, 2)
	alice := newMember(t, r.Peers[0])
	bob := newMember(t, r.Peers[1])
	his := newFolder(t, "his")
	alice.add(newFolder(t, "hers"))
	name := bob.add(his).Name
	if name == "Photos" || bob.add(his).Name != name || bob.sync("Photos").Name != name {
		t.Errorf("bob's folder is %q", name)
	}

	later := time.Now().Add(72 * time.Hour)
	for _, p := range r.Peers {
		p.Clock = func() time.Time { return later }
	}

	hers := func() Source { return memberstest.Value(bob.Sources(bob.ctx))[0] }
	if s := hers(); s.State == StateSafe {
		t.Errorf("after three days without a pass, bob sees %+v", s)
	}

	alice.sync("Photos")
	if s := hers(); s.Saved.Unix() != later.Unix() || s.Pins != 1 {
		t.Errorf("after a pass without a change, bob sees %+v", s)
	}
}

func TestAddAndFollowMakeOneItem(t *testing.T) {
	for _, order := range []string{"add follow add", "follow add"} {
		m := newMember(t, clustertest.New(t, 1).Peers[0])
		dir := newFolder(t, "photo")
		now := time.Now()
		m.peer.Clock = func() time.Time { return now }
		var newest cid.Cid
		steps := strings.Fields(order)
		for i, step := range steps {
			now = now.Add(time.Minute)
			if step == "follow" {
				newest = m.add(dir).Versions[0].CID
				continue
			}
			opts := pinset.AddOptions{From: cluster.NameAt("Photos", dir).From}
			newest = memberstest.Value(clustertest.AddFiles(t, m.peer, clustertest.Dir(fmt.Sprint("file", i)), opts, pinset.Pin{Name: "Photos"}))[0].CID
		}

		versions := m.peer.VersionsWith(newest, nil)
		if last := versions[len(versions)-1]; len(versions) != len(steps) || last.CID != newest || last.Owner != "" {
			t.Errorf("%s: versions = %+v, want %d, the last being %s without an owner", order, versions, len(steps), newest)
		}
	}
}

// fullDisks says that all members are full.
type fullDisks struct{ *cluster.Cluster }

func (f fullDisks) Disks() []pinset.Peer {
	disks := f.Cluster.Disks()
	for i := range disks {
		disks[i].Used = disks[i].Lent
	}
	return disks
}

func TestShortSpaceRemovesNoVersion(t *testing.T) {
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	dir := newFolder(t, strings.Repeat("a", 5000))
	m.add(dir)
	m.cfg.Pins = fullDisks{m.peer.Cluster}
	memberstest.Must(t, 0, os.WriteFile(filepath.Join(dir, "a"), []byte("b"), 0o600))
	if s := m.sync("Photos"); len(s.Versions) != 2 || !s.Versions[1].Expires.IsZero() || m.warnings() != "old-versions" {
		t.Fatalf("versions = %+v, findings = %+v; want two versions, the second without expiry, and the warning old-versions", s.Versions, m.Health())
	}
	if f := m.Health()[1]; !strings.Contains(f.Title, "up to 5") || !strings.Contains(f.Advice, `pinfold pin rm Photos --version 1`) {
		t.Errorf("title %q, advice %q; want \"up to 5\", and the command that removes version 1", f.Title, f.Advice)
	}
}

// publisher is an IPFS node that knows one IPNS record.
type publisher struct {
	ipfsclient.Node
	oneRecord
}

func TestPersonAcceptsALowerSequenceNumber(t *testing.T) {
	key, _, _ := crypto.GenerateEd25519Key(nil)
	name := ipns.NameFromPeer(memberstest.Value(peer.IDFromPrivateKey(key)))
	sign := func(seq int, life time.Duration) []byte {
		return memberstest.Value(ipns.MarshalRecord(memberstest.Value(ipns.NewRecord(key, path.FromCid(memberstest.CID(seq)), uint64(seq), time.Now().Add(life), 0))))
	}
	s, p := sourceOn(t, nil, func(cid.Cid) bool { return false })
	s.def.Source = "/ipns/" + name.String()
	s.cfg.Node = publisher{p.Node, sign(0, time.Hour)}
	ended := content{root: memberstest.CID(9), record: &ipfsclient.NameRecord{Name: name, Seq: 9, Data: sign(9, -time.Hour)}}
	memberstest.Must(t, 0, s.passVersions(t.Context(), func(context.Context, []pinset.Pin) (content, error) { return ended, nil }))
	if err := s.pass(t.Context(), false); !strings.Contains(pinset.HintOf(err), "ipfs name publish --sequence 10") {
		t.Errorf("without force: %v, %s", err, pinset.HintOf(err))
	}

	for _, force := range []bool{true, false} {
		err := s.pass(t.Context(), force)
		if versions := memberstest.Value(s.pins(t.Context())); err != nil || len(versions) != 2 || versions[1].CID != memberstest.CID(0) {
			t.Errorf("force=%v: %v, %+v", force, err, versions)
		}
	}
}

func TestRenamedItemKeepsOneHistory(t *testing.T) {
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	dir := newFolder(t, "photo")
	first := m.add(dir).Versions[0].CID
	p := memberstest.Value(m.cfg.State.Pin(t.Context(), first, pinset.FollowOwner+"Photos"))
	p.Name = "Pictures"
	if _, _, err := m.peer.Cluster.Pin(t.Context(), p); err != nil {
		t.Fatal(err)
	}
	memberstest.Must(t, 0, os.WriteFile(filepath.Join(dir, "a"), []byte("edited"), 0o600))
	m.sync("Photos")
	if versions := m.peer.VersionsWith(first, nil); len(versions) != 2 {
		t.Errorf("the item has %d versions, want 2", len(versions))
	}
}
