package peers_test

import (
	"archive/zip"
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/internal/features/rules"
	"github.com/pinfold/pinfold/internal/frontend/dav"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/sim"
)

var recordFixture = flag.String("record-fixture", "", "record a new fixture with this name, such as format-3")

// message is a request of bob, and the first frame of alice's answer.
type message struct {
	Protocol        protocol.ID
	Name            string
	Request, Answer []byte
}

// A member with the recorded version asks one with this version.
func TestRecordedRequestsGetTheirAnswers(t *testing.T) {
	t.Parallel()
	eachFixture(t, func(t *testing.T, fixture string) {
		recorded := readJSON[[]message](t, fixture, "messages.json")
		for i, m := range replay(t, fixture, recorded) {
			var want, got any
			daemontest.NoError(t, cbor.Unmarshal(recorded[i].Answer, &want))
			if err := cbor.Unmarshal(m.Answer, &got); err != nil || !hasShape(got, want) {
				t.Errorf("%s %s: answer %.200v, %v, want the fields of %.200v", m.Protocol, m.Name, got, err, want)
			}
		}
	})
}

// hasShape reports whether got has all fields of want, with the same types. Of a list, only the
// first element counts.
func hasShape(got, want any) bool {
	if reflect.TypeOf(got) != reflect.TypeOf(want) {
		return false
	}
	switch want := want.(type) {
	case map[string]any:
		for name, field := range want {
			if !hasShape(got.(map[string]any)[name], field) {
				return false
			}
		}
	case []any:
		list := got.([]any)
		return len(want) == 0 || len(list) > 0 && hasShape(list[0], want[0])
	}
	return true
}

// replay starts alice, sends her the requests with bob's key, and returns them with her answers.
func replay(t *testing.T, fixture string, messages []message) []message {
	messages = slices.Clone(messages)
	daemontest.Simulated(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2080, 1, 1, 0, 0, 0, 0, time.UTC)))
		r := unpack(t, fixture)
		alice, bob := r.Peers[0], r.Peers[1]
		r.Run(alice)
		time.Sleep(time.Minute)
		key := daemontest.Must(identity.LoadKey(filepath.Join(string(bob.Dir), "identity.key")))
		h := daemontest.Must(bob.Host.NewHost(libp2p.Identity(key.Private()), libp2p.NoListenAddrs))
		defer h.Close()

		for i, m := range messages {
			daemontest.NoError(t, h.Connect(t.Context(), peer.AddrInfo{ID: alice.ID(t), Addrs: []ma.Multiaddr{alice.Host.Address}}))
			s := daemontest.Must(h.NewStream(t.Context(), alice.ID(t), m.Protocol))
			daemontest.Must(s.Write(append(binary.AppendUvarint(nil, uint64(len(m.Request))), m.Request...)))
			daemontest.NoError(t, s.CloseWrite())
			messages[i].Answer = firstFrame(s)
			_ = s.Reset() // some answers go on
			time.Sleep(time.Second)
		}
	})
	return messages
}

// firstFrame returns nil if there is no complete frame.
func firstFrame(from io.Reader) []byte {
	r := bufio.NewReader(from)
	n, _ := binary.ReadUvarint(r)
	frame := make([]byte, n)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil
	}
	return frame
}

// tap keeps the latest request of each kind that a host has received.
type tap struct {
	host.Host
	seen *sync.Map // maps protocol and name to a message
}

type tappedStream struct {
	network.Stream
	in io.Reader
}

func (s tappedStream) Read(p []byte) (int, error) { return s.in.Read(p) }

func (h tap) SetStreamHandler(id protocol.ID, handle network.StreamHandler) {
	if !slices.Contains([]protocol.ID{"/pinfold/ask/1", "/pinfold/sync/1", "/pinfold/join/1"}, id) {
		h.Host.SetStreamHandler(id, handle)
		return
	}

	h.Host.SetStreamHandler(id, func(s network.Stream) {
		var read bytes.Buffer
		m := message{Protocol: id, Request: firstFrame(io.TeeReader(s, &read))}
		var fields map[string]any
		if cbor.Unmarshal(m.Request, &fields) == nil {
			if m.Name, _ = fields["q"].(string); m.Name == "" {
				m.Name = strings.Join(slices.Sorted(maps.Keys(fields)), "")
			}
			h.seen.Store(string(id)+m.Name, m)
		}
		handle(tappedStream{s, io.MultiReader(&read, s)})
	})
}

func fixtureSettings(name, region, store string) map[string]string {
	return map[string]string{
		"name": name, "region": region, "state.store": store, "give": "50MB", "tracker.reserve": "0",
		"ipfs.node": "embedded", "network.heartbeat": "1s",
		"ipfs.listen": "", // a real socket would stop the virtual time
	}
}

func TestRecordFixture(t *testing.T) {
	if *recordFixture == "" {
		t.Skip("needs -record-fixture")
	}
	fixture := filepath.Join("testdata", "formats", *recordFixture)
	daemontest.NoError(t, os.Mkdir(fixture, 0o755)) // never replace a fixture
	r := &daemontest.Rig{T: t, Name: "family", Net: &daemontest.Memory{MemoryNetwork: sim.NewMemoryNetwork(time.Millisecond)}}
	alice := r.Prepare(fixtureSettings("alice", "north", "badger"))
	bob := r.Prepare(fixtureSettings("bob", "south", "pebble"))
	alice.Version = *recordFixture
	bob.Version = *recordFixture
	var seen sync.Map
	newHost := alice.Host.NewHost
	alice.Host.NewHost = func(opts ...libp2p.Option) (host.Host, error) {
		h, err := newHost(opts...)
		return tap{h, &seen}, err
	}
	r.Add(alice, "")
	r.Add(bob, "")
	facts := fillFixture(t, r)
	r.End(bob)
	r.End(alice)
	daemontest.Must(daemon.NewCluster(t.Context(), daemon.Options{Dir: alice.Dir, Flags: map[string]string{"give": "10MB"}}, "club"))

	both := t.TempDir()
	daemontest.NoError(t, copyDir(string(alice.Dir), filepath.Join(both, "alice")))
	daemontest.NoError(t, copyDir(string(bob.Dir), filepath.Join(both, "bob")))
	var packed bytes.Buffer
	w := zip.NewWriter(&packed)
	daemontest.NoError(t, w.AddFS(os.DirFS(both)))
	daemontest.NoError(t, w.Close())
	daemontest.NoError(t, os.WriteFile(filepath.Join(fixture, "peers.zip"), packed.Bytes(), 0o644))

	var messages []message
	for _, m := range seen.Range {
		messages = append(messages, m.(message))
	}

	slices.SortFunc(messages, func(a, b message) int { return strings.Compare(string(a.Protocol)+a.Name, string(b.Protocol)+b.Name) })
	messages = slices.DeleteFunc(replay(t, fixture, messages), func(m message) bool { return len(m.Answer) == 0 })
	for name, v := range map[string]any{"facts.json": facts, "messages.json": messages} {
		daemontest.NoError(t, os.WriteFile(filepath.Join(fixture, name), append(daemontest.Must(json.MarshalIndent(v, "", "\t")), '\n'), 0o644))
	}
}

// fillFixture makes nothing that expires.
func fillFixture(t *testing.T, r *daemontest.Rig) (facts fixtureFacts) {
	ctx := t.Context()
	alice := r.Peers[0]
	bob := r.Peers[1]
	r.SetPolicy("replication", "2..4")
	daemontest.Must(alice.Get(ctx, rights.RotateSecret))
	awaitSecret(t, alice, bob)
	var roots []cid.Cid
	for _, name := range []string{"letter", "diary", "archive", "latest"} {
		if name == "latest" {
			awaitAgreement(r)
			compactAll(r)
		}
		for _, content := range fixtureFiles()[name] {
			roots = append(roots, alice.AddNamed(t, name, content))
		}
	}

	daemontest.Must(bob.Call(ctx, rules.Set, rules.Change{ByID: rules.ByID{ID: "photos"}, Rule: rules.Rule{Name: "*.jpg", Min: -1, Max: -1}}))
	daemontest.Must(bob.Call(ctx, gateway.AddShare, api.BodyOf(gateway.ShareRequest{Path: roots[0].String()})))
	facts.Invite = newInvite(t, alice, rights.InviteOptions{})
	facts.Token = daemontest.Must(alice.AddToken(ctx, api.Token{Note: "kept", Scopes: []string{"pin"}, Owner: "carol"}, "")).Text
	revoked := daemontest.Must(alice.AddToken(ctx, api.Token{Note: "revoked", Scopes: []string{"read"}}, ""))
	daemontest.NoError(t, alice.RevokeToken(ctx, revoked.ID))
	facts.RevokedToken = revoked.Text
	facts.WebDAVToken = daemontest.Must(alice.AddToken(ctx, dav.Token("laptop"), "")).Text
	kubotest.Eventually(t, time.Minute, "both members have reported all copies", func() (err error) {
		for _, root := range roots {
			if s, err := bob.Status(ctx, root, false); err != nil || s.Copies < 2 {
				return fmt.Errorf("status = %+v, %v; want at least 2 copies", s, err)
			}
		}
		if facts.Receipt, err = bob.Call(ctx, audit.GetReceipt, api.ByCID{CID: roots[0]}); err == nil && len(facts.Receipt.Claims.Holders) < 2 {
			err = fmt.Errorf("claims = %+v, want at least 2 holders", facts.Receipt.Claims)
		}
		return err
	})

	// These calls make bob send further kinds of requests.
	for range bob.Peers(ctx) {
	}
	for range bob.StatusAll(ctx, nil, nil) {
	}

	daemontest.Must(bob.Daemon.Fetcher().Confirm(ctx, alice.ID(t), roots[:1]))
	daemontest.Must(bob.Recover(ctx, roots[0]))
	daemontest.Must(bob.PreviewLeave(ctx))
	daemontest.Must(bob.Call(ctx, audit.Get, audit.Query{Since: time.Hour, Challenges: 5}))
	daemontest.Must(bob.Get(ctx, link.GetTree))
	facts.Report = daemontest.Must(bob.Call(ctx, audit.GetReport, audit.ReportQuery{}))

	awaitAgreement(r)
	lines, _ := alice.ExportState(t)
	facts.Export = string(lines)
	facts.Digest = fmt.Sprintf("%x", alice.Daemon.State().Summary().Digest)
	return facts
}
