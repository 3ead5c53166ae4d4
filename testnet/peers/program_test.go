package peers_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/daemon/program"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// computerOptions returns the options of a new computer whose peers stay on the loopback interface.
func computerOptions(t *testing.T, name string) daemon.Options {
	dir, err := os.MkdirTemp("", "pf") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return daemon.Options{Dir: datadir.Dir(dir), Flags: map[string]string{
		"name": name, "give": "10MB", "ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "network.listen": "/ip4/127.0.0.1/tcp/0",
		"gateway.listen": "", "api.listen": "127.0.0.1:0", "proxy.listen": "", "network.bootstrap": "", "network.mdns": "false", "network.port_map": "false", "tracker.reserve": "0B",
	}}
}

// runComputer creates clusters with these names, runs them until the test ends, and returns
// their greetings by name.
func runComputer(t *testing.T, o daemon.Options, names ...string) map[string]daemon.StartInfo {
	for _, name := range names {
		if _, err := daemon.NewCluster(t.Context(), o, name); err != nil {
			t.Fatal(err)
		}
	}

	ctx, stop := context.WithCancel(context.Background())
	started := make(chan daemon.StartInfo, 10)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := program.Up(ctx, daemon.Options{Dir: o.Dir}, func(g daemon.StartInfo) { started <- g }); err != nil {
			t.Error(err)
		}
	}()

	t.Cleanup(func() { stop(); <-done })
	out := map[string]daemon.StartInfo{}
	for range names {
		select {
		case g := <-started:
			out[g.ClusterName] = g
		case <-done:
			t.FailNow()
		}
	}
	return out
}

func TestPageSwitchesRenamesAndJoins(t *testing.T) {
	t.Parallel()
	o := computerOptions(t, "ann")
	up := runComputer(t, o, "archive", "family")
	jar, _ := cookiejar.New(nil)
	browser := &http.Client{Jar: jar}
	defer browser.CloseIdleConnections()

	var at *url.URL
	visit := func(link string, form url.Values, want string) string {
		t.Helper()
		get := browser.Get
		if form != nil {
			form.Set("then", "/web/clusters")
			get = func(link string) (*http.Response, error) { return browser.PostForm(link, form) }
		}

		r, err := get(link)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()

		page, _ := io.ReadAll(r.Body)
		at = r.Request.URL
		if !strings.Contains(string(page), want) {
			t.Fatalf("%s does not show %q:\n%s", link, want, page)
		}
		return string(page)
	}

	page := visit(up["archive"].Web, nil, "Switch to <bdi>family")
	first := at.String()
	visit("http://"+at.Host+regexp.MustCompile(`/session/\w+/web/clusters/open[^"]*`).FindString(page), nil, "Switch to <bdi>archive")
	renamed := visit(first+"web/clusters/change", url.Values{"cluster": {"archive"}, "name": {"photos"}}, `alt=""><bdi>photos`)
	if home := daemontest.Must(url.Parse(first)).Path; !strings.Contains(renamed, `class="archive" href="`+home+`"`) {
		t.Errorf("the name of the archive does not link to %s", home)
	}
	visit(first+"web/clusters/change", url.Values{"form": {up["archive"].Cluster}, "cluster": {"photos"}, "name": {"Family"}}, "already has a cluster called")

	friend := computerOptions(t, "bob")
	runComputer(t, friend, "choir")
	invite := inviteFrom(t, restclient.New(friend.Dir.Socket(), ""))
	own := restclient.New(o.Dir.Socket(), "")
	if _, err := clienttest.Pin(t.Context(), own, daemontest.PinNumber(1), ""); err != nil {
		t.Fatal(err)
	}

	visit(first+"web/clusters/join", url.Values{"form": {"join"}, "invite": {invite}, "give": {"1000000"}}, "Cannot lend")
	visit(first+"web/clusters/join", url.Values{"invite": {invite}, "give": {"0.01"}}, "You have joined “choir”")
	visit(first+"web/clusters/join", url.Values{"invite": {invite}}, "You are already in “choir”")
	if all := daemontest.Must(own.Get(t.Context(), api.ListClusters)); len(all) != 3 || slices.ContainsFunc(all, func(c api.Cluster) bool { return !c.Running }) {
		t.Errorf("the clusters are %+v, want three that run", all)
	}

	// A limited token gets nothing from the other clusters, and no token works in another one.
	address := func(name string) string { return daemontest.Must(url.Parse(up[name].Web)).Host }
	limited := daemontest.Must(own.AddToken(t.Context(), api.Token{Scopes: []string{"read", "pin", "add"}}, "")).Text
	guest := restclient.New(address("archive"), limited)
	if _, err := guest.Call(t.Context(), api.ClusterLogin, api.ByCluster{Cluster: "family"}); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("login link for a limited token: %v", err)
	}
	if _, err := guest.Get(t.Context(), api.ListClusters); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("list of clusters for a limited token: %v", err)
	}
	if _, err := restclient.New(address("family"), limited).Self(t.Context()); pinset.KindOf(err) != pinset.KindUnauthorised {
		t.Errorf("token of another cluster: %v", err)
	}
	visit("http://"+address("archive")+"/web/clusters/open?cluster=family", nil, "Log in")
}

func inviteFrom(t *testing.T, c *restclient.Client) string {
	return daemontest.Must(c.Call(t.Context(), rights.Invite, rights.DefaultInvite())).Text
}

func TestLentSpaceOfAllClustersMustFitTheDisk(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	o := computerOptions(t, "ann")
	most := pinset.FormatSize(daemontest.Must(disk.Free(string(o.Dir))) / 10 * 7)
	up := runComputer(t, o, "archive", "family")
	archive := restclient.New(o.Dir.Socket(), "")
	family := restclient.New(datadir.Dir(up["family"].Directory).Socket(), "")
	daemontest.Must(archive.Set(t.Context(), map[string]string{"give": most}))
	refused := func(what string, err error) {
		if err == nil || !strings.Contains(err.Error(), "to other clusters") {
			t.Errorf("%s: %v, want a refusal", what, err)
		}
	}

	_, err := family.Set(t.Context(), map[string]string{"give": most})
	refused("give", err)
	_, err = daemon.NewCluster(t.Context(), daemon.Options{Dir: o.Dir, Flags: map[string]string{"give": most}}, "third")
	refused("cluster new", err)

	third := datadir.Dir(daemontest.Must(daemon.NewCluster(t.Context(), daemon.Options{Dir: o.Dir}, "third")).Directory)
	cfg := daemontest.Must(third.LoadConfig(nil))
	if cfg.Give.Bytes > daemontest.Must(pinset.ParseSize(most))/3 {
		t.Errorf("a new cluster is lent %d bytes by default, although another one is lent %s", cfg.Give.Bytes, most)
	}

	cfg.Give.Bytes = daemontest.Must(pinset.ParseSize(most))
	if err := third.SaveConfig(cfg); err != nil {
		t.Fatal(err)
	}

	daemontest.Must(family.Set(t.Context(), map[string]string{"give": "5MB"})) // lending less always works
	_, findings, err := family.Health(t.Context())
	daemontest.NoError(t, err)
	alarm := healthtest.Raised(t, "lent-too-much", findings)

	daemontest.Must(archive.Set(t.Context(), map[string]string{"give": "5MB"}))
	daemontest.Must(family.Set(t.Context(), map[string]string{"give": "4MB"})) // it looks at the disk again now
	alarm.AwaitEnd(healthOf(t, family))
}

func TestFurtherPeersGetFreePorts(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	busy := daemontest.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer busy.Close()
	o := computerOptions(t, "ann")
	o.Flags["api.listen"] = busy.Addr().String()
	o.Flags["network.listen"] = "/ip4/127.0.0.1/tcp/9096,/ip6/::1/udp/9096/quic-v1"
	seen := map[string]bool{}
	for _, name := range []string{"one", "two", "three"} {
		cfg := daemontest.Must(datadir.Dir(daemontest.Must(daemon.NewCluster(t.Context(), o, name)).Directory).LoadConfig(nil))
		for _, addr := range append(cfg.Network.Listen, cfg.API.Listen) {
			if seen[addr] {
				t.Errorf("cluster %s listens on %s too", name, addr)
			}
			seen[addr] = true
		}
		if cfg.Name != "ann" || cfg.Proxy.Listen != "" || len(cfg.Network.Bootstrap) > 0 {
			t.Errorf("cluster %s lacks the settings of the first peer: %+v", name, cfg)
		}
		o.Flags = nil
	}
}

// The first peer's addresses lead to its own ports, where the links of another cluster do not work.
func TestFurtherPeersDoNotInheritPublicAddresses(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	o := computerOptions(t, "ann")
	o.Flags["api.url"] = "https://pins.example.org"
	o.Flags["gateway.url"] = "https://files.example.org"
	daemontest.Must(daemon.NewCluster(t.Context(), o, "one"))
	o.Flags = nil
	cfg := daemontest.Must(datadir.Dir(daemontest.Must(daemon.NewCluster(t.Context(), o, "two")).Directory).LoadConfig(nil))
	if cfg.API.URL != "" || cfg.Gateway.URL != "" {
		t.Errorf("the second cluster has api.url %q and gateway.url %q, want none", cfg.API.URL, cfg.Gateway.URL)
	}
}

func TestNewPeerAsksForNamesAndSpace(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	o := computerOptions(t, "")
	delete(o.Flags, "name")
	delete(o.Flags, "give")
	answers := []string{"ann", "500", "900PB", "20MB", "choir"} // the peer asks again after a size that makes no sense
	o.AskText = func(question, suggestion string) (answer string) {
		if len(answers) == 0 || suggestion == "" {
			t.Fatalf("asked %q and suggested %q", question, suggestion)
		}
		answer, answers = answers[0], answers[1:]
		return answer
	}

	made := daemontest.Must(daemon.Init(t.Context(), o, ""))
	if cfg := daemontest.Must(o.Dir.LoadConfig(nil)); made.Name != "choir" || cfg.Name != "ann" || cfg.Give.Bytes != 20e6 {
		t.Errorf("cluster %q, member %q, lends %d", made.Name, cfg.Name, cfg.Give.Bytes)
	}
	daemontest.Must(daemon.Init(t.Context(), o, "")) // a peer that exists asks nothing
}

func TestKuboClientsOfAnIsolatedClusterNeedAToken(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	const all = "add,files,gc,pin,read"
	type cluster struct {
		isolated   bool
		flag, want string
	}
	for name, clusters := range map[string][]cluster{
		"only the isolated one":      {{true, "", ""}, {false, "", all + ",same-user"}},
		"not inherited":              {{false, "read", "read"}, {true, "", ""}},
		"unless the user chooses so": {{true, all, all}, {true, "read", "read"}},
	} {
		o := computerOptions(t, "ann")
		for i, c := range clusters {
			o.Isolated = c.isolated
			if c.flag != "" {
				o.Flags["proxy.anonymous"] = c.flag
			}
			dir := datadir.Dir(daemontest.Must(daemon.NewCluster(t.Context(), o, fmt.Sprint("cluster", i))).Directory)
			if got := strings.Join(daemontest.Must(dir.LoadConfig(nil)).Proxy.Anonymous, ","); got != c.want {
				t.Errorf("%s: cluster %d has proxy.anonymous %q, want %q", name, i, got, c.want)
			}
			o.Flags = map[string]string{}
		}
	}
}

func TestStopDuringARestartIsNoError(t *testing.T) {
	tiertest.Second(t, "a further scenario with whole peers")
	t.Parallel()
	friend := computerOptions(t, "bob")
	runComputer(t, friend, "choir")
	invite := inviteFrom(t, restclient.New(friend.Dir.Socket(), ""))
	o := computerOptions(t, "carol")
	daemontest.Must(daemon.Join(t.Context(), o, invite))
	ctx, stop := context.WithCancel(t.Context())
	err := program.Up(ctx, o, func(daemon.StartInfo) {
		go func() {
			defer stop()
			again := api.BodyOf(api.Join{Invite: invite, Again: true})
			own := restclient.New(o.Dir.Socket(), "")
			_, err := own.Call(ctx, api.JoinCluster, again)
			if err != nil && ctx.Err() == nil {
				t.Error(err)
			}
			for err == nil { // until the peer has stopped for its restart
				_, err = own.Self(ctx)
			}
		}()
	})
	daemontest.NoError(t, err)
}
