//go:build secondtier

package clients

import (
	"strings"
	"testing"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

const (
	nobody = "12D3KooWGC6TvWhfapngX6wvJHMYvKpDMXPb3ZnCZ6dMoaMtimQ5"           // a peer id that is not there
	keyed  = "k51qzi5uqu5dk3v4rmjber23h16xnr23bsggmqqil9z2gduiis5se8dht36dam" // a name that is a key
)

// knowNames sets the DNSLinks for all nodes that start later.
func knowNames(t *testing.T) {
	t.Helper()
	t.Setenv("IPFS_NS_MAP", "site.example:/ipfs/"+rootOfD+",old.example:/ipns/site.example,lost.example:/ipfs/"+rootOfD+"/nothing")
}

// The embedded node has no DHT, so it is compared with a Kubo without routing.
func TestNamesAndNetworkLikeKubo(t *testing.T) {
	knowNames(t)
	answersLikeKubo(t, networked())
}

func networked() []comparison {
	return []comparison{
		with("add", tree()...), get("name/resolve?arg=site.example"), get("name/resolve?arg=/ipns/old.example"), get("name/resolve?arg=old.example&recursive=false"),
		get("name/resolve?arg=old.example&r=false&stream=true"), get("name/resolve?arg=old.example/b&stream=true&nocache=true"), get("name/resolve"),
		get("name/resolve?arg=" + keyed), get("name/resolve?arg=" + nobody), get("name/resolve?arg=" + keyed + "&recursive=false"), get("name/resolve?arg="),
		get("name/resolve?arg=site.example&dht-timeout=1s&dht-record-count=3"), get("name/resolve?arg=site.example&dht-timeout=-1s"),
		get("name/resolve?arg=site.example&dht-timeout=soon"), get("name/resolve?arg=site.example&dht-record-count=-1"), get("name/resolve?arg=site.example&stream=perhaps"),
		get("resolve?arg=/ipns/site.example"), get("resolve?arg=/ipns/old.example/b"), get("resolve?arg=/ipns/old.example/b&recursive=false"),
		get("resolve?arg=/ipns/old.example&cid-base=base32"), get("resolve?arg=/ipns/" + keyed), get("resolve?arg=/ipns/" + keyed + "&recursive=false"), get("resolve?arg=/ipns/"),
		get("cat?arg=/ipns/site.example/a.txt"), get("cat?arg=/ipns/old.example"), get("cat?arg=/ipns/lost.example"), get("cat?arg=/ipns/" + keyed), get("cat?arg=/ipns/"),
		get("cat?arg=/ipns"), like(head, "get?arg=/ipns/site.example/b"), get("get?arg=/ipns/" + keyed), get("ls?arg=/ipns/site.example"),
		get("ls?arg=/ipns/old.example/b&stream=true"), get("ls?arg=/ipns/" + keyed), get("refs?arg=/ipns/site.example&recursive=true"), get("block/get?arg=/ipns/site.example"),
		get("block/stat?arg=/ipns/site.example/a.txt"), get("dag/get?arg=/ipns/site.example"), get("dag/resolve?arg=/ipns/site.example/b"),
		get("dag/stat?arg=/ipns/site.example&progress=false"), get("dag/get?arg=/ipns/" + keyed), get("pin/add?arg=/ipns/old.example/b"), get("pin/ls?arg=/ipns/old.example/b"),
		get("pin/ls?arg=/ipns/site.example/a.txt&type=direct"), get("pin/update?arg=/ipns/old.example/b&arg=/ipns/site.example/a.txt"), get("pin/rm?arg=/ipns/site.example/a.txt"),
		get("pin/add?arg=/ipns/" + keyed), get("files/cp?arg=/ipns/site.example&arg=/x"), get("files/stat?arg=/ipns/site.example"), like(shape, "stats/bw"),
		like(shape, "stats/bw?peer="+nobody), like(shape, "stats/bw?proto=/ipfs/bitswap"), like(shape, "stats/bw?p="+nobody+"&i=3s"),
		get("stats/bw?peer=" + nobody + "&proto=/x"), get("stats/bw?peer=bogus"), get("stats/bw?interval=soon"), get("stats/bw?poll=perhaps"),
		like(shape, "stats/bw?poll=true&interval=100ms&timeout=1s"), like(shape, "stats/bw?poll=true&interval=0s&timeout=100ms"), like(shape, "stats/bitswap"),
		like(shape, "bitswap/stat?verbose=true&human=true"), get("bitswap/stat?verbose=perhaps"), get("bitswap/wantlist"), get("bitswap/wantlist?peer=" + nobody),
		get("bitswap/wantlist?peer=bogus"), get("bitswap/ledger?arg=" + nobody), get("bitswap/ledger"), get("bitswap/ledger?arg=bogus"), like(shape, "swarm/addrs"),
		get("id?arg=" + nobody), get("id?offline=true&arg=" + nobody), get("id?arg=bogus"),
		get("swarm/peers?verbose=true"), get("routing/findprovs?arg=" + world), get("routing/findprovs"), get("routing/findprovs?arg=bogus"),
		get("routing/findprovs?arg=" + world + "&num-providers=0"), get("routing/findprovs?arg=" + world + "&n=x"), get("routing/findpeer?arg=" + nobody),
		get("routing/findpeer"), get("routing/findpeer?arg=bogus"), like(refused, "routing/provide?arg="+hello), like(refused, "routing/provide"), like(refused, "routing/provide?recursive=perhaps"),
		like(refused, "provide/stat"), like(refused, "provide/stat?all=true"),
	}
}

func TestSwarmPeersLikeKubo(t *testing.T) {
	other, ref := kubotest.Start(t), kubotest.Start(t)
	p := startPeer(t, nil)
	for _, at := range []string{urlOf(t, ref), p.api} {
		if r := ask(t, at, request{path: "swarm/connect?arg=" + other.Addresses()[0]}); r.status != 200 {
			t.Fatalf("swarm/connect answers %d %s, want 200", r.status, r.body)
		}
	}

	for _, path := range []string{"swarm/peers", "swarm/peers?identify=true", "id?arg=" + other.ID} {
		tc := like(shape, path)
		want, got := ask(t, urlOf(t, ref), tc.request), ask(t, p.api, tc.request)
		if diff := tc.diff(want, got); diff != "" || !strings.Contains(got.body, other.ID) {
			t.Errorf("%s: %s\nKubo:  %d %q\nproxy: %d %q", path, diff, want.status, cut(want.body), got.status, cut(got.body))
		}
	}

	if r := ask(t, p.api, request{path: "swarm/peers?verbose=true"}); !strings.Contains(r.body, `"AgentVersion":"kubo/`) || !strings.Contains(r.body, `"Direction":2`) {
		t.Errorf("verbose: %s", r.body)
	}
}
