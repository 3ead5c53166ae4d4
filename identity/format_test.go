package identity_test

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/internal/text/cbor"
)

var update = flag.Bool("update", false, "rewrite the golden files")

func fullRecord(c *identitytest.Cluster) identity.Record {
	r := c.Record(1)
	r.Name = "böb"
	r.InPerDay = 5e9
	r.Region = "fr"
	r.Household = "household-12"
	r.Tags = []string{"eu", "ssd"}
	r.Mirrors = []string{"alice"}
	r.State = identity.Draining
	r.Incarnation = 2
	r.IPFSPeer = c.ID(2)
	r.Seq = 7
	r.Level = 1
	return r
}

func testInvite(t testing.TB) identity.Invite {
	c := identitytest.New(t, 3)
	addr := func(s string) ma.Multiaddr { a, err := ma.NewMultiaddr(s); return must(t, a, err) }
	return identity.Invite{Cluster: c.Founding.ID(), Name: "test", Key: identitytest.Key(t, 9), RendezvousKey: c.RendezvousKey, Peers: []peer.AddrInfo{
		{ID: c.ID(0), Addrs: []ma.Multiaddr{addr("/ip4/203.0.113.7/tcp/9096"), addr("/dns4/archive.example.org/tcp/9096")}},
		{ID: c.ID(1)},
	}}
}

// TestGoldenFormats fixes all formats that are signed or hashed, and invites. A change here breaks
// existing clusters.
func TestGoldenFormats(t *testing.T) {
	c := identitytest.New(t, 3)
	policy := identity.DefaultPolicy()
	policy.Writers = identity.ListedWriters
	policy.Min = -1
	policy.Max = -1
	open := identity.DefaultPolicy()
	open.Public = true
	sealed, err := identity.Seal(c.Keys[1], "statement", c.Founding.ID(), []byte{0xa0})
	must(t, sealed, err)
	record := c.Record(1)
	record.Level = 1
	terms := must1(identity.Terms{Role: identity.RoleKeeper, Uses: 20, Expire: identitytest.Start().Add(time.Hour), Note: "readers"}.Element(testInvite(t).Key.ID()))
	invited := c.Authority(1).With(identity.Entry{Author: c.ID(0), Priority: 2, Key: terms.Key, Value: terms.Value})
	admission := must1(invited.Admit(c.ID(1), must1(testInvite(t).Ticket(c.ID(1))), identitytest.Start()))
	for name, got := range map[string]string{
		"founding":       hex.EncodeToString(c.Founding.Marshal()),
		"cluster-id":     string(c.Founding.ID()),
		"record":         hex.EncodeToString(c.Seal(1, record)),
		"record-full":    hex.EncodeToString(c.Seal(1, fullRecord(c))),
		"policy-default": hex.EncodeToString(must1(identity.DefaultPolicy().Encode())),
		"policy-full":    hex.EncodeToString(must1(policy.Encode())),
		"policy-public":  hex.EncodeToString(must1(open.Encode())),
		"role":           hex.EncodeToString(must1(identity.RoleKeeper.Encode())),
		"format":         hex.EncodeToString(must1(identity.EncodeFormat(2))),
		"removal":        identity.RemovalKey(c.ID(1), 3, c.ID(0)) + " " + hex.EncodeToString(must1(identity.CauseMajority.Encode())),
		"keys":           strings.Join([]string{identity.MemberKey(c.ID(1)), identity.RoleKey(c.ID(1))}, " "),
		"invite-terms":   terms.Key + " " + hex.EncodeToString(terms.Value),
		"admission":      admission.Key + " " + hex.EncodeToString(admission.Value),
		"invite":         testInvite(t).String(),
		"envelope":       hex.EncodeToString(sealed),
	} {
		path := filepath.Join("testdata", "golden", name)
		if *update {
			if err := os.WriteFile(path, []byte(got+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(path)
		if err != nil {
			t.Error(err)
		} else if got+"\n" != string(want) {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

func TestFoundingRoundTrip(t *testing.T) {
	c := identitytest.New(t, 2)
	f, err := identity.ParseFounding(c.Founding.Marshal())
	if err != nil {
		t.Fatal(err)
	}
	if f.ID() != c.Founding.ID() || f.Name() != "test" || f.Founder() != c.ID(0) {
		t.Errorf("got %v %v %v", f.ID(), f.Name(), f.Founder())
	}
	if diff := cmp.Diff(identity.DefaultPolicy(), identity.NewAuthority(f).Policy(), recordEqual); diff != "" {
		t.Errorf("first policy (-want +got):\n%s", diff)
	}
	if err := f.CheckRendezvousKey(c.RendezvousKey); err != nil {
		t.Error(err)
	}
	if err := f.CheckRendezvousKey(identity.RendezvousKey{1}); !errors.Is(err, identity.ErrRendezvousKey) {
		t.Errorf("another rendezvous key: %v", err)
	}

	raw := c.Founding.Marshal()
	for i := range raw {
		bad := bytes.Clone(raw)
		bad[i] ^= 1
		if f, err := identity.ParseFounding(bad); err == nil && f.ID() == c.Founding.ID() {
			t.Fatalf("byte %d flipped: accepted as %s", i, f.ID())
		}
	}

	if _, err := identity.ParseFounding(append(raw, 0)); err == nil {
		t.Error("a byte too many: accepted")
	}
}

func TestInvalidClusterNames(t *testing.T) {
	c := identitytest.New(t, 1)
	for _, tc := range []struct{ name, cluster, want string }{
		{"no name", "", "name"},
		{"a long name", strings.Repeat("a", identity.MaxName+1), "name"},
		{"a control character", "a\x1b[31m", "control"},
		{"not UTF-8", "a\xff", "name"},
		{"space at the end", "a ", "space"},
	} {
		_, err := identity.FoundCluster(c.Keys[0], tc.cluster, c.RendezvousKey, identity.DefaultPolicy(), time.Unix(0, 0))
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", tc.name, err, tc.want)
		}
	}
}

func TestInvalidPolicies(t *testing.T) {
	for name, change := range map[string]func(*identity.Policy){
		"minimum above maximum": func(p *identity.Policy) { p.Min, p.Max = 3, 2 },
		"no copies":             func(p *identity.Policy) { p.Min, p.Max = 0, 0 },
		"half everywhere":       func(p *identity.Policy) { p.Min, p.Max = -1, 3 },
		"no algorithm":          func(p *identity.Policy) { p.Algo = 0 },
		"a share above 100":     func(p *identity.Policy) { p.MassRemoval = 101 },
		"mass above 100":        func(p *identity.Policy) { p.MassRemoval = 101 },
		"a negative time":       func(p *identity.Policy) { p.Grace = -time.Second },
		"a time for ever":       func(p *identity.Policy) { p.Retention = 1 << 62 },
	} {
		p := identity.DefaultPolicy()
		change(&p)
		if err := p.Validate(); err == nil {
			t.Errorf("%s: accepted", name)
		}
		if _, err := p.Encode(); err == nil {
			t.Errorf("%s: encoded", name)
		}
	}
}

func TestRecordRoundTrip(t *testing.T) {
	c := identitytest.New(t, 3)
	for name, r := range map[string]identity.Record{"small": c.Record(1), "full": fullRecord(c)} {
		got, err := identity.OpenRecord(c.Founding.ID(), c.Seal(1, r))
		if err != nil {
			t.Fatalf("open the %s record: %v", name, err)
		}
		if diff := cmp.Diff(r, got, recordEqual); diff != "" {
			t.Errorf("%s record (-want +got):\n%s", name, diff)
		}
	}

	if _, err := c.Record(1).Seal(c.Keys[2], c.Founding.ID()); err == nil {
		t.Error("sealed with another's key")
	}
}

func TestInvalidRecords(t *testing.T) {
	c := identitytest.New(t, 2)
	for name, change := range map[string]func(*identity.Record){
		"no name":                  func(r *identity.Record) { r.Name = "" },
		"no seq":                   func(r *identity.Record) { r.Seq = 0 },
		"no level":                 func(r *identity.Record) { r.Level = 0 },
		"last incarnation":         func(r *identity.Record) { r.Incarnation = identity.LastIncarnation },
		"tags out of order":        func(r *identity.Record) { r.Tags = []string{"b", "a"} },
		"a repeated tag":           func(r *identity.Record) { r.Tags = []string{"a", "a"} },
		"a tag with a comma":       func(r *identity.Record) { r.Tags = []string{"a,b"} },
		"a household of two words": func(r *identity.Record) { r.Household = "a b" },
		"too many mirrors":         func(r *identity.Record) { r.Mirrors = make([]string, 99) },
		"an unknown state":         func(r *identity.Record) { r.State = "asleep" },
	} {
		r := c.Record(1)
		change(&r)
		if _, err := r.Seal(c.Keys[1], c.Founding.ID()); err == nil {
			t.Errorf("%s: sealed", name)
		}
	}
}

func TestRecordKeepsUnknownFields(t *testing.T) {
	c := identitytest.New(t, 2)
	raw := func(r identity.Record) map[string]any {
		_, payload, err := identity.Unseal("member", c.Founding.ID(), c.Seal(1, r))
		var all map[string]any
		if err := cbor.Unmarshal(must(t, payload, err), &all); err != nil {
			t.Fatal(err)
		}
		return all
	}

	newer := raw(c.Record(1))
	newer["zone"] = "attic"
	payload, err := cbor.Marshal(newer)
	value, err := identity.Seal(c.Keys[1], "member", c.Founding.ID(), must(t, payload, err))
	r, err := identity.OpenRecord(c.Founding.ID(), must(t, value, err))
	if err != nil {
		t.Fatal(err)
	}

	r.Seq = 2
	if got := raw(r); got["zone"] != "attic" || got["seq"] != uint64(2) {
		t.Errorf("got %v", got)
	}
}

func TestSignatureIsValidForOneKindAndCluster(t *testing.T) {
	c := identitytest.New(t, 2)
	raw, err := identity.Seal(c.Keys[1], "statement", c.Founding.ID(), []byte{0xa0})
	must(t, raw, err)
	if id, payload, err := identity.Unseal("statement", c.Founding.ID(), raw); err != nil || id != c.ID(1) || !bytes.Equal(payload, []byte{0xa0}) {
		t.Fatalf("got %s %x %v", id, payload, err)
	}
	if _, _, err := identity.Unseal("member", c.Founding.ID(), raw); !errors.Is(err, identity.ErrForged) {
		t.Errorf("another kind: %v", err)
	}
	if _, _, err := identity.Unseal("statement", "another", raw); !errors.Is(err, identity.ErrForged) {
		t.Errorf("another cluster: %v", err)
	}
	if _, _, err := identity.Unseal("statement", c.Founding.ID(), append(bytes.Clone(raw), 0xf8, 0x07, 0x01)); err == nil {
		t.Error("a field more: accepted")
	}

	for i := range raw {
		bad := bytes.Clone(raw)
		bad[i] ^= 1
		if _, _, err := identity.Unseal("statement", c.Founding.ID(), bad); err == nil {
			t.Errorf("byte %d flipped: accepted", i)
		}
	}
}

func TestSecretsAreNotPrinted(t *testing.T) {
	i := testInvite(t)
	plain := []string{hex.EncodeToString(i.RendezvousKey[:]), fmt.Sprint(i.RendezvousKey[:]), i.String(), string(i.RendezvousKey[:])}
	var log bytes.Buffer
	slog.New(slog.NewJSONHandler(&log, nil)).Info("x", "secret", i.RendezvousKey, "invite", i)
	slog.New(slog.NewTextHandler(&log, nil)).Info("x", "secret", i.RendezvousKey, "invite", i)
	asJSON, err := json.Marshal(struct{ S identity.RendezvousKey }{i.RendezvousKey})
	must(t, asJSON, err)
	out := log.String() + string(asJSON) + fmt.Sprintf("%v %+v %#v %s %q %x", i.RendezvousKey, i.RendezvousKey, i.RendezvousKey, i.RendezvousKey, i.RendezvousKey, i.RendezvousKey) + fmt.Sprintf("%#v", i)
	for _, p := range plain {
		if strings.Contains(out, p) {
			t.Errorf("%q shows the rendezvous key", out)
		}
	}
}

func TestFilesWithSecretsArePrivate(t *testing.T) {
	dir := t.TempDir()
	k, err := identity.NewKey()
	must(t, k, err)
	s, err := identity.NewRendezvousKey()
	must(t, s, err)
	for _, tc := range []struct {
		name string
		save func(string) error
		load func(string) (any, error)
		want any
	}{
		{"key", k.Save, func(p string) (any, error) { k, err := identity.LoadKey(p); return k.ID(), err }, k.ID()},
		{"secret", identity.NewRendezvousKeys(s).Save, func(p string) (any, error) { return loadSecret(p) }, s},
	} {
		path := filepath.Join(dir, tc.name)
		if _, err := tc.load(path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: missing file: %v", tc.name, err)
		}

		for range 2 { // the second time it replaces a file
			if err := tc.save(path); err != nil {
				t.Fatal(err)
			}
		}

		if info, err := os.Stat(path); err != nil || !disktest.IsPrivate(info) {
			t.Errorf("%s: %v, mode %v", tc.name, err, info.Mode())
		}
		if got, err := tc.load(path); err != nil || got != tc.want {
			t.Errorf("%s: got %v, %v", tc.name, got, err)
		}
		if err := os.Chmod(path, 0o640); err != nil {
			t.Fatal(err)
		}
		_, err := tc.load(path)
		refused := errors.Is(err, identity.ErrExposed) && strings.Contains(err.Error(), "chmod 600")
		if disktest.HasPermissions && !refused {
			t.Errorf("%s: exposed: %v", tc.name, err)
		}
		if err := errors.Join(os.Chmod(path, 0o600), os.WriteFile(path, []byte("damaged"), 0o600)); err != nil {
			t.Fatal(err)
		}
		if _, err := tc.load(path); err == nil || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: damaged: %v", tc.name, err)
		}
	}

	left, err := os.ReadDir(dir)
	if len(must(t, left, err)) != 2 {
		t.Errorf("left behind: %v", left)
	}
}

func loadSecret(path string) (any, error) {
	s, err := identity.LoadRendezvousKeys(path)
	if err != nil {
		return nil, err
	}
	return s.Newest(), nil
}

func TestKeyWithOneWrongLetterIsDamaged(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	key, _ := identity.NewKey()
	if err := key.Save(path); err != nil {
		t.Fatal(err)
	}

	text, _ := os.ReadFile(path)
	if at := len(text) - 70; text[at] == 'A' { // in the private half
		text[at] = 'B'
	} else {
		text[at] = 'A'
	}
	if _, err := identity.ParseKey(text); err == nil {
		t.Error("the key is accepted, although nobody can verify its signatures")
	}
}
