package peers_test

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/features/rules"
	"github.com/pinfold/pinfold/internal/frontend/dav"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet/sim"
)

// The tests in this file read the recorded formats: see testdata/formats/README.md.
// If one of them fails, change the program, never the files.

// fixtureFiles returns the data of the pins in a fixture, by the pins' names.
func fixtureFiles() map[string][]string {
	return map[string][]string{
		"letter":  {"Dear Bob"},
		"diary":   {"Monday", "Monday, Tuesday"},
		"archive": {strings.Repeat("a split pin\n", 50_000)},
		"latest":  {"added after the compaction"},
	}
}

// fixtureFacts is the content of facts.json.
type fixtureFacts struct {
	Token, RevokedToken string
	Invite              string
	Digest              string // of the state, in hex
	Export              string
	Receipt, Report     audit.SignedReceipt
	WebDAVToken         string
}

func eachFixture(t *testing.T, test func(t *testing.T, fixture string)) {
	found := daemontest.Must(filepath.Glob("testdata/formats/*/peers.zip"))
	if len(found) < datadir.LatestFormat() {
		t.Fatalf("%d fixtures, want one for each format", len(found))
	}
	for _, path := range found {
		t.Run(filepath.Base(filepath.Dir(path)), func(t *testing.T) { test(t, filepath.Dir(path)) })
	}
}

func readJSON[T any](t *testing.T, path ...string) (v T) {
	t.Helper()
	daemontest.NoError(t, json.Unmarshal(daemontest.Must(os.ReadFile(filepath.Join(path...))), &v))
	return v
}

// unpack returns a rig with the directories of a fixture's two members. They do not run yet.
func unpack(t *testing.T, fixture string) *daemontest.Rig {
	t.Helper()
	archive := daemontest.Must(zip.OpenReader(filepath.Join(fixture, "peers.zip")))
	defer archive.Close()
	r := &daemontest.Rig{T: t, Net: &daemontest.Memory{MemoryNetwork: sim.NewMemoryNetwork(time.Millisecond)}}
	for _, name := range []string{"alice", "bob"} {
		p := r.Prepare(nil)
		daemontest.NoError(t, os.Remove(p.Dir.Config()))
		daemontest.NoError(t, os.CopyFS(string(p.Dir), daemontest.Must(fs.Sub(archive, name))))
		daemontest.NoError(t, filepath.WalkDir(string(p.Dir), func(path string, _ fs.DirEntry, _ error) error { return os.Chmod(path, 0o700) }))
		r.Peers = append(r.Peers, p)
	}
	return r
}

// Each member is alone, so all data comes from its own disk. The date must not matter.
func TestFixtureDirectoriesCanBeRead(t *testing.T) {
	t.Parallel()
	eachFixture(t, func(t *testing.T, fixture string) {
		facts := readJSON[fixtureFacts](t, fixture, "facts.json")
		for i, year := range []int{2080, 2000} {
			daemontest.Simulated(t, func(t *testing.T) {
				time.Sleep(time.Until(time.Date(year, 6, 1, 0, 0, 0, 0, time.UTC)))
				r := unpack(t, fixture)
				p := r.Peers[i]
				r.Run(p)
				time.Sleep(time.Minute)
				if got := fmt.Sprintf("%x", p.Daemon.State().Summary().Digest); got != facts.Digest {
					t.Errorf("digest of the state: %s, want %s", got, facts.Digest)
				}

				checkFixturePins(t, p)
				checkFixtureSettings(t, p)
				if i == 0 {
					checkFixtureAccess(t, p, facts)
				}
			})
		}
	})
}

func checkFixturePins(t *testing.T, p *daemontest.Peer) {
	t.Helper()
	ctx := t.Context()
	got := map[string][]string{}
	for pin, err := range p.Pins(ctx) {
		daemontest.NoError(t, err)
		if pin.Split != (pin.Name == "archive") || pin.Metadata["from"] != "fixture" {
			t.Errorf("pin %+v", pin)
		}
		if l := daemontest.Must(p.Daemon.Tracker().Local(ctx, pin.CID)); !pin.Split && l.Status != pinset.StatusPinned {
			t.Errorf("copy of %s: %+v", pin.Name, l)
		}

		got[pin.Name] = nil
		for _, v := range daemontest.Must(p.Call(ctx, items.ListVersions, items.VersionQuery{CID: pin.CID})) {
			body, _, err := p.Read(ctx, v.Pin.CID.String())
			daemontest.NoError(t, err)
			got[pin.Name] = append(got[pin.Name], string(daemontest.Must(io.ReadAll(body))))
			body.Close()
		}
	}

	if !maps.EqualFunc(got, fixtureFiles(), slices.Equal) {
		t.Errorf("data: %.40q", got)
	}
}

func checkFixtureSettings(t *testing.T, p *daemontest.Peer) {
	t.Helper()
	var got []string
	for m, err := range p.KnownPeers(t.Context()) {
		daemontest.NoError(t, err)
		got = append(got, m.Name+" "+m.Role+" "+path.Join(m.Region, m.Household))
	}

	slices.Sort(got)
	if !slices.Equal(got, []string{"alice admin north", "bob writer south"}) {
		t.Errorf("members: %q", got)
	}
	if policy := p.Daemon.State().Authority().Policy(); policy.Min != 2 || policy.Max != 4 {
		t.Errorf("policy: %+v", policy)
	}
	if list := daemontest.Must(p.Get(t.Context(), rules.List)); len(list) != 1 || list[0].Rule.Name != "*.jpg" {
		t.Errorf("rules: %+v", list)
	}
	if list := daemontest.Must(p.Get(t.Context(), gateway.ListShares)); len(list.Shares) != 1 {
		t.Errorf("shares: %+v", list)
	}
}

func checkFixtureAccess(t *testing.T, p *daemontest.Peer, facts fixtureFacts) {
	t.Helper()
	tokens := daemontest.Must(identity.OpenTokens(filepath.Join(string(p.Dir), "tokens")))
	if token, err := tokens.Authorise(facts.Token, time.Now()); err != nil || token.Owner != "carol" {
		t.Errorf("token: %+v, %v", token, err)
	}
	if _, err := tokens.Authorise(facts.RevokedToken, time.Now()); !errors.Is(err, identity.ErrTokenRevoked) {
		t.Errorf("revoked token: %v", err)
	}
	if all := p.Dir.Clusters(); len(all) != 2 || all[0].Name != "family" || all[1].Name != "club" {
		t.Errorf("clusters: %+v", all)
	}
	if check, err := audit.Verify(facts.Receipt, nil, ""); err != nil || check.ValidIfSteward == nil {
		t.Errorf("receipt: %+v, %v", check, err)
	}
	if check, err := audit.Verify(facts.Report, nil, ""); err != nil || check.ValidIfSteward == nil {
		t.Errorf("audit report: %+v, %v", check, err)
	}
	if token, err := tokens.Authorise(facts.WebDAVToken, time.Now()); err != nil || !slices.Equal(token.Scopes, dav.Token("").Scopes) {
		t.Errorf("token for WebDAV: %+v, %v", token, err)
	}
}

// The embedded nodes connect over real sockets, so this test runs in real time.
func TestFixtureClusterGoesOn(t *testing.T) {
	tiertest.Second(t, "waits for several real peers")
	t.Parallel()
	eachFixture(t, func(t *testing.T, fixture string) {
		facts := readJSON[fixtureFacts](t, fixture, "facts.json")
		r := unpack(t, fixture)
		for _, p := range r.Peers {
			p.Version = "99.0.0"
			r.Run(p)
		}

		kubotest.Eventually(t, tiertest.Hang, "both members may sign again, and are in good health", func() error {
			for _, p := range r.Peers {
				if _, found, err := p.Health(t.Context()); err != nil || slices.ContainsFunc(found, func(f health.Finding) bool { return f.Severity == health.Error || f.State == health.Pending }) {
					return fmt.Errorf("findings = %+v, %v; want no error and nothing pending", found, err)
				}
			}
			return nil
		})
		if got := r.Peers[0].ImportState(t, []byte(facts.Export), pinset.ImportOptions{DryRun: true}); !got.Signed || got.Same != 5 {
			t.Errorf("import: %+v", got)
		}

		carol := r.Prepare(fixtureSettings("carol", "east", "pebble"))
		daemontest.Must(daemon.Join(t.Context(), carol.Options(), facts.Invite))
		r.Start(carol)
		r.Peers = append(r.Peers, carol)
		added := r.Peers[1].AddNamed(t, "new", "a new pin")
		awaitAgreement(r)
		body, _, err := carol.Read(t.Context(), added.String())
		daemontest.NoError(t, err)
		defer body.Close()

		if got := daemontest.Must(io.ReadAll(body)); !bytes.Equal(got, []byte("a new pin")) {
			t.Errorf("read: %q", got)
		}
		if a := daemontest.Must(carol.Get(t.Context(), members.GetAgreement)); a.Count != 6 {
			t.Errorf("agreement: %+v", a)
		}

		kubotest.Eventually(t, tiertest.Hang, "the cluster has raised its feature level", func() error {
			if level := r.Peers[0].Daemon.State().Authority().Level(); level < identity.ConvergeLevel {
				return fmt.Errorf("level = %d", level)
			}
			return nil
		})
		compactAll(r)
	})
}
