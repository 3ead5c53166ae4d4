package ipfsnode

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/ipns"
	"github.com/ipfs/boxo/namesys"
	"github.com/ipfs/boxo/path"
	routinghelpers "github.com/libp2p/go-libp2p-routing-helpers"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

const somewhere = "/ipfs/bafkqaaa"

// zone is a DNS server with these TXT records.
type zone map[string][]string

func (z zone) lookup(_ context.Context, name string) ([]string, time.Duration, error) {
	if texts, ok := z[name]; ok {
		return texts, 0, nil
	}
	return nil, 0, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

func TestResolveDNSLink(t *testing.T) {
	n := testNode(t)
	var err error
	n.names, err = namesys.NewNameSystem(routinghelpers.Null{}, namesys.WithDNSResolverWithTTL(zone{
		"_dnslink.site.example.":  {"v=spf1 -all", "dnslink=" + somewhere},
		"_dnslink.old.example.":   {"dnslink=/ipns/site.example/docs"},
		"_dnslink.loop.example.":  {"dnslink=/ipns/loop.example"},
		"_dnslink.two.example.":   {"dnslink=" + somewhere, "dnslink=" + somewhere + "/x"},
		"_dnslink.other.example.": {"dnslink=/https/example.org"},
		"site.example.":           {"dnslink=/ipfs/bafkqabiamfrgg"}, // at the wrong name
	}.lookup))
	if err != nil {
		t.Fatal(err)
	}

	const key = "k51qzi5uqu5dk3v4rmjber23h16xnr23bsggmqqil9z2gduiis5se8dht36dam"
	for _, tc := range []struct {
		path       string
		names      uint
		want, fail string
	}{
		{"/ipns/site.example", 0, somewhere, ""},
		{"/ipns/site.example/a/b", 0, somewhere + "/a/b", ""},
		{"/ipns/old.example/a", 0, somewhere + "/docs/a", ""},
		{"/ipns/old.example/a", 1, "/ipns/site.example/docs/a", ""},
		{"/ipns/old.example/a", 2, somewhere + "/docs/a", ""},
		{"/ipns/loop.example", 0, "", "recursion limit"},
		{"/ipns/two.example", 0, "", "more than one"},
		{"/ipns/other.example", 0, "", "could not find a TXT record"},
		{"/ipns/nobody.example", 0, "", "could not find a TXT record"},
		{"/ipns/" + key, 0, "", "could not resolve name"},
		{"/ipns/" + n.swarm.host.ID().String(), 1, "", "could not resolve name"},
		{"/ipns/", 0, "", "components"},
	} {
		got, err := n.ResolveName(t.Context(), tc.path, tc.names)
		switch {
		case got != tc.want:
			t.Errorf("%s after %d: resolved to %q, %v; want %q", tc.path, tc.names, got, err, tc.want)
		case tc.fail == "" && err != nil:
			t.Errorf("%s after %d: error = %v, want none", tc.path, tc.names, err)
		case tc.fail != "" && (pinset.KindOf(err) != pinset.KindInvalid || !strings.Contains(err.Error(), tc.fail)):
			t.Errorf("%s after %d: error = %v, want KindInvalid with %q", tc.path, tc.names, err, tc.fail)
		}
	}
}

func TestNodeKeepsTheBestNameRecord(t *testing.T) {
	n := testNode(t)
	ctx := t.Context()
	key, _, _ := crypto.GenerateEd25519Key(nil)
	forger, _, _ := crypto.GenerateEd25519Key(nil)
	id, _ := peer.IDFromPrivateKey(key)
	name := ipns.NameFromPeer(id)
	put := func(key crypto.PrivKey, seq uint64, life time.Duration) error {
		value, _ := path.NewPath(somewhere)
		record, _ := ipns.NewRecord(key, value, seq, time.Now().Add(life), 0)
		data, _ := ipns.MarshalRecord(record)
		return n.PutNameRecord(ctx, name, data)
	}
	if _, err := n.NameRecord(ctx, name); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("unknown name: %v", err)
	}
	if err := put(key, 2, time.Hour); err != nil {
		t.Fatal(err)
	}
	if put(key, 1, time.Hour) == nil || put(forger, 3, time.Hour) == nil || put(key, 4, -time.Hour) == nil {
		t.Error("the node has accepted an older, forged or expired record")
	}

	t.Setenv("IPFS_NS_MAP", "site.example:/ipns/"+name.String()+"/a")
	got, err := ipfsclient.ResolveName(ctx, n, "/ipns/site.example/b")
	if err != nil || got.Path != somewhere+"/a/b" || got.Record.Seq != 2 {
		t.Errorf("resolved to %+v, %v", got, err)
	}
	if got, err := n.ResolveName(ctx, "/ipns/"+name.String(), 0); got != somewhere {
		t.Errorf("the node resolves the key to %q, %v", got, err)
	}
}
