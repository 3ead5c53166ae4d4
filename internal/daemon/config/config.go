package config

import (
	"cmp"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	dht "github.com/libp2p/go-libp2p-kad-dht"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/tracker"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains all settings. To add a setting, add a field to Config. The tags of the
// field define how the setting appears in the configuration file, the environment
// variables, the flags, the output of `pinfold config show` and
// docs/guide/configuration.md:
//
//   - "key" is the name of the setting.
//   - "doc" describes the setting.
//   - "default" describes the default value for the documentation. It is only needed if
//     the default value is not the same on every computer.
//   - "options" can contain "live" (the setting can change while the daemon runs),
//     "token" (the setting needs a restart, but a client with a token may change it),
//     "secret" (the value is never shown, and can come from a file; see TakeSecrets),
//     "trimmed" (spaces around the value do not count),
//     "word" (spaces become hyphens, because older members refuse them) and
//     "sorted" (the value is a list of words, and their order does not matter).
//
// A client with an admin token can change settings with "live" or "token", so these must never
// run a program, name a file, open a port or protect data.
type Config struct {
	Name      string       `key:"name" default:"name of the computer" options:"live,trimmed" doc:"name of this computer, as other members see it"`
	Give      OptionalSize `key:"give" default:"half of the free space, but none of the reserve; with a link, all the space in the other cluster" options:"live" doc:"disk space that this computer lends to the cluster; with '0', it stores nothing"`
	Tags      []string     `key:"tags" options:"live,sorted" doc:"words that describe this computer, such as 'ssd'; items can require members with certain tags"`
	Region    string       `key:"region" options:"live,word" doc:"region in which this computer is; copies are spread over regions"`
	Household string       `key:"household" options:"live,word" doc:"household in which this computer is; copies are kept in different households where possible"`

	Secret string   `key:"secret" options:"secret" doc:"shared secret with which this computer joins or founds its cluster, and lets others join; 'openssl rand -hex 32' makes one"`
	Peers  []string `key:"peers" doc:"hosts that have the same secret, each as HOST or HOST:PORT; the first one founds the cluster"`

	KeySeed string `key:"key_seed" options:"secret" doc:"second secret, from which a member without a key derives its key and so stays the same member on an empty disk; needs 'name'; hosts with the same seed can act as each other"`

	IPFS struct {
		Node      string   `key:"ipfs.node" doc:"which IPFS node stores the data: 'kubo', 'embedded' (built into pinfold), 'link' (another cluster, see 'pinfold link join'), or 'auto'. At the first start, 'auto' selects the embedded node. It selects Kubo if 'ipfs.api' is set, if you say yes to it, or if Kubo runs and you join a cluster that strangers can read already"`
		API       string   `key:"ipfs.api" default:"Kubo's default" doc:"address of Kubo's RPC API (multiaddress, URL or unix socket)"`
		Auth      string   `key:"ipfs.auth" options:"secret" doc:"login for Kubo's RPC API: 'bearer:TOKEN' or 'basic:USER:PASSWORD'"`
		Repo      string   `key:"ipfs.repo" default:"found by itself" doc:"directory of Kubo's repository as this computer sees it, so that pinfold watches the disk that has the blocks; needed only if 'pinfold health' asks for it"`
		ID        string   `key:"ipfs.id" doc:"peer ID of your IPFS node; change it only when you switch to another IPFS node"`
		Dedicated bool     `key:"ipfs.dedicated" doc:"nobody but this cluster pins on this Kubo, so pinfold pins each CID itself, as ipfs-cluster does. With false, it pins a small block that links to the data, and leaves the pins of all CIDs to you"`
		GC        bool     `key:"ipfs.gc" doc:"collect garbage on Kubo when pinfold needs space; this also deletes everything that you have not pinned"`
		Listen    []string `key:"ipfs.listen" default:"port 4011, TCP and QUIC" doc:"addresses on which the embedded node listens"`
		Path      string   `key:"ipfs.path" default:"pinfold's directory" doc:"directory on another disk where the embedded node keeps its data; the disk may be exFAT"`
		Public    bool     `key:"ipfs.public" doc:"let the embedded node give data to everyone on the Internet if the cluster's policy 'public' allows it; false means only to members. With false, the cluster's IPFS node takes nothing from this computer, not even from Kubo"`
		SendRate  uint64   `key:"ipfs.send_rate" options:"token" doc:"upload limit of the embedded node, and of the blocks that pinfold sends or relays, in bytes per second, such as '2MB'; strangers get at most half of it; '0' means no limit"`
		FetchRate uint64   `key:"ipfs.fetch_rate" options:"token" doc:"download limit of the embedded node, and of the blocks that pinfold fetches or relays, in bytes per second; '0' means no limit"`
	}

	Network struct {
		Listen         []string      `key:"network.listen" default:"port 9096, TCP and QUIC" doc:"addresses for connections from other members; port 0 selects a free port and keeps it"`
		Announce       []string      `key:"network.announce" doc:"further addresses of this computer that it cannot find out by itself, such as /dns4/home.example.org/tcp/9096"`
		Bootstrap      []string      `key:"network.bootstrap" default:"those of Kubo" doc:"addresses through which this computer joins the public IPFS network, besides the nodes that it remembers; if the list is empty, this computer dials no stranger, and may not find members behind routers, or data that no member has"`
		Delegated      []string      `key:"network.delegated" doc:"delegated routers: web servers that the embedded node asks who has a file, in addition to the DHT; not used if network.bootstrap is empty"`
		MDNS           bool          `key:"network.mdns" doc:"find members on the local network"`
		PortMap        bool          `key:"network.port_map" doc:"ask the router to forward the port"`
		Relay          bool          `key:"network.relay" doc:"act as a relay for members that cannot reach each other directly, and use other members as relays"`
		RelayForOthers bool          `key:"network.relay_for_others" doc:"with 'false', pass on no data between other members, but still use them as relays"`
		Relays         []string      `key:"network.relays" options:"secret" doc:"addresses that the command 'pinfold relay' has printed; only needed if the members cannot reach each other without that relay"`
		Heartbeat      time.Duration `key:"network.heartbeat" doc:"time between two heartbeats to other members"`

		FewConnections bool `key:"network.few_connections" doc:"make the embedded node keep fewer connections to strangers, for a router that fails with many; this is no hard limit, and searches may take longer"`
	}

	Node struct {
		Listen      []string `key:"node.listen" doc:"addresses at which this computer offers a public cluster as one IPFS node, such as '/ip4/0.0.0.0/tcp/4012'; empty turns it off"`
		Announce    []string `key:"node.announce" doc:"further addresses of that node, such as '/dns4/home.example.org/tcp/4012'"`
		PrivateKubo bool     `key:"node.private_kubo" doc:"let the cluster's IPFS node give strangers any block of your Kubo, including your own files, although your Kubo is not in the public IPFS network"`
	}

	API struct {
		Listen      string   `key:"api.listen" doc:"address of the REST API; empty turns it off"`
		URL         string   `key:"api.url" doc:"address under which your reverse proxy offers the web page and the APIs, such as 'https://example.org/pinfold'. If it is set, no request over TCP counts as one from this computer"`
		AllowRemote bool     `key:"api.allow_remote" doc:"allow connections to the REST API from other computers, without encryption"`
		Anonymous   []string `key:"api.anonymous" options:"sorted" doc:"what the programs of every user of this computer may do in the REST API without a token, such as 'read,pin,add,gc'; never web pages, and without effect if api.url is set or other computers reach the address"`
	}

	Pinning struct {
		Listen string `key:"pinning.listen" doc:"further address of the Pinning Service API, without /psa in its paths, such as '127.0.0.1:9097'; api.anonymous and api.allow_remote apply to it; empty turns it off"`
	}

	Metrics struct {
		Listen string `key:"metrics.listen" doc:"address that offers only /metrics, such as '0.0.0.0:8888'; everyone who reaches it can read the metrics, with the names of the members; empty turns it off"`
	}

	Web struct {
		Listen string `key:"web.listen" doc:"address at which phones and other computers on your network reach the web page, such as '0.0.0.0:9443'; the page uses TLS there. If it is empty, only this computer can open the page"`
	}

	Proxy struct {
		Listen      string   `key:"proxy.listen" doc:"address of the proxy, which is the API for Kubo clients; empty turns it off"`
		Socket      string   `key:"proxy.socket" doc:"unix socket for Kubo clients, with full access for your user account"`
		AllowRemote bool     `key:"proxy.allow_remote" doc:"allow connections of Kubo clients from other computers, without encryption"`
		Anonymous   []string `key:"proxy.anonymous" options:"sorted" doc:"what Kubo clients on this computer may do without a token; with 'same-user' in the list only those of the user who runs pinfold, and otherwise those of every user; empty by default in an isolated cluster, and without effect if api.url is set"`
		Origins     []string `key:"proxy.origins" doc:"addresses of websites that may use the API for Kubo clients, such as 'https://example.org'"`
		Hosts       []string `key:"proxy.hosts" doc:"further host names under which Kubo clients and browsers reach this computer"`
		Members     bool     `key:"proxy.members" doc:"let linked clusters use this API"`
		TLS         bool     `key:"proxy.tls" doc:"use TLS for Kubo clients"`
		Certificate string   `key:"proxy.certificate" default:"created by pinfold" doc:"file with the TLS certificate (PEM)"`
		Key         string   `key:"proxy.certificate_key" default:"created by pinfold" doc:"file with the private key of the certificate (PEM)"`
	}

	Gateway struct {
		Listen string `key:"gateway.listen" doc:"address of the HTTP gateway; empty turns it off. On 127.0.0.1 it shows all items to the user who runs pinfold; everybody else gets only shared items, or all items of a public cluster"`
		URL    string `key:"gateway.url" doc:"address under which other people reach the gateway, such as 'https://files.example.org'; share links begin with it. If it is set, the gateway treats all readers as strangers"`
	}

	Share struct {
		Listen string `key:"share.listen" doc:"second address of the gateway, at which all readers are strangers. The first share link sets it to 127.0.0.1, 'pinfold share open' to all networks, and 'pinfold share close' empties it"`
		Closed bool   `key:"share.closed" doc:"whether share.listen stays empty when a share link is made; 'pinfold share close' sets it"`
	}

	State struct {
		Store   string `key:"state.store" doc:"database for the pinset: 'badger' or 'pebble'; fixed after the first start"`
		Compact bool   `key:"state.compact" doc:"ask the members to compact the history when it has become long"`
	}

	Notify struct {
		Webhook  string `key:"notify.webhook" options:"live,secret" doc:"URL to which this computer sends each event, as a message for ntfy, Slack or Discord, or else as JSON"`
		Command  string `key:"notify.command" doc:"command that this computer runs for each event; the variable PINFOLD_EVENT_TEXT contains its description"`
		Desktop  bool   `key:"notify.desktop" options:"live" doc:"show alarms on the desktop, unless a webhook or a command is set"`
		Severity string `key:"notify.severity" options:"live" doc:"which events to send: 'error', 'warning' (also errors) or 'info' (all)"`
	}

	Log struct {
		Level  string `key:"log.level" doc:"least level of the lines in the log: 'debug', 'info', 'warn' or 'error'"`
		Format string `key:"log.format" doc:"format of the log: 'text' (KEY=VALUE, or sentences on a terminal) or 'json'"`
	}

	Tracker struct {
		Concurrency int           `key:"tracker.concurrency" options:"token" doc:"how many items, or groups of small ones, to fetch at the same time; '0' means 32 with Kubo and 16 with the embedded node"`
		Reserve     uint64        `key:"tracker.reserve" doc:"disk space that pinfold always leaves free for other programs"`
		Grace       time.Duration `key:"tracker.grace" doc:"how long this computer keeps a copy after it has moved to other members; '0s' means the time in the cluster's policy"`
		Keep        time.Duration `key:"tracker.keep" doc:"how long this computer keeps the data of a removed item at least, counted only while it runs; no member can shorten this time; '0s' leaves it to the cluster's policy and admins"`
		Outage      time.Duration `key:"tracker.outage" doc:"time after which this computer makes temporary copies of an offline member's items"`
	}

	Traffic struct {
		Day      uint64 `key:"traffic.day" options:"live" doc:"maximum amount of data to fetch per day, such as '20GB'; '0' means no limit"`
		Month    uint64 `key:"traffic.month" options:"live" doc:"maximum amount of data to fetch per month; '0' means no limit"`
		Schedule string `key:"traffic.schedule" options:"live" doc:"hours in which large items may be fetched, such as '22:00-07:00,12:00-13:30'; empty means at any time"`
		Yield    bool   `key:"traffic.yield" options:"live" doc:"send more slowly to other homes while that delays other traffic, such as a video call, but at least at half the speed of the line"`
		Paused   string `key:"traffic.paused_until" options:"live" doc:"time until which no new items are fetched, such as '2027-01-31T12:00:00Z'; 'pinfold queue pause' and 'pinfold queue resume' change it"`
	}
}

// OptionalSize is a size for which zero differs from not being set.
type OptionalSize struct {
	Bytes uint64
	IsSet bool
}

// SizeOf returns a size that is set.
func SizeOf(bytes uint64) OptionalSize { return OptionalSize{bytes, true} }

// SameUser in proxy.anonymous limits the scopes beside it to the user who runs pinfold.
const SameUser = "same-user"

// Defaults returns the settings of a new peer.
func Defaults() Config {
	var c Config
	if c.Name, _ = os.Hostname(); c.Name == "" {
		c.Name = "pinfold"
	}

	c.IPFS.Node = "auto"
	c.IPFS.Public = true
	c.IPFS.Listen = []string{"/ip4/0.0.0.0/tcp/4011", "/ip4/0.0.0.0/udp/4011/quic-v1"}
	c.Network.Listen = []string{"/ip4/0.0.0.0/tcp/9096", "/ip4/0.0.0.0/udp/9096/quic-v1", "/ip6/::/tcp/9096", "/ip6/::/udp/9096/quic-v1"}
	for _, a := range dht.DefaultBootstrapPeers {
		c.Network.Bootstrap = append(c.Network.Bootstrap, a.String())
	}

	c.Network.Delegated = []string{"https://cid.contact"} // Kubo has the same default
	c.Network.MDNS = true
	c.Network.PortMap = true
	c.Network.Relay = true
	c.Network.RelayForOthers = true
	c.Network.Heartbeat = 30 * time.Second
	c.API.Listen = "127.0.0.1:9094"
	c.Gateway.Listen = "127.0.0.1:8081"
	c.Proxy.Listen = "127.0.0.1:9095"
	c.Proxy.Members = true
	for _, s := range []pinset.Scope{pinset.ScopeAdd, pinset.ScopeFiles, pinset.ScopeGC, pinset.ScopePin, pinset.ScopeRead} {
		c.Proxy.Anonymous = append(c.Proxy.Anonymous, string(s))
	}
	c.Proxy.Anonymous = append(c.Proxy.Anonymous, SameUser)

	c.State.Store = "badger"
	c.State.Compact = true
	c.Traffic.Yield = true
	c.Notify.Desktop = true
	c.Notify.Severity = string(health.Warning)
	c.Log.Level = "info"
	c.Log.Format = "text"
	c.Tracker.Reserve = 1 << 30
	c.Tracker.Outage = 10 * time.Minute
	c.Tracker.Keep = 7 * 24 * time.Hour
	return c
}

// TrafficLimits returns the settings of the section "traffic" in the form that the tracker needs.
func (c Config) TrafficLimits() (out tracker.TrafficLimits, err error) {
	out.Day, out.Month = c.Traffic.Day, c.Traffic.Month
	if out.Schedule, err = tracker.ParseSchedule(c.Traffic.Schedule); err == nil && c.Traffic.Paused != "" {
		out.Paused, err = time.Parse(time.RFC3339, c.Traffic.Paused)
	}
	return out, err
}

// MinGive is the least space to lend. It catches the mistake of typing 500 for 500GB.
const MinGive = 1 << 20

// Validate returns an error that names the first invalid setting and the allowed values.
func (c Config) Validate() error {
	for _, check := range []struct {
		key, value string
		possible   []string
	}{
		{"ipfs.node", c.IPFS.Node, []string{"auto", "kubo", "embedded", "link"}},
		{"state.store", c.State.Store, []string{"badger", "pebble"}},
		{"notify.severity", c.Notify.Severity, []string{"info", "warning", "error"}},
		{"log.level", c.Log.Level, []string{"debug", "info", "warn", "error"}},
		{"log.format", c.Log.Format, []string{"text", "json"}},
	} {
		if err := oneOf(check.key, check.value, check.possible); err != nil {
			return err
		}
	}

	usesAPI := c.IPFS.Node == "auto" || c.IPFS.Node == "kubo"
	if u, err := url.Parse(c.IPFS.API); usesAPI && err == nil && u.User != nil { // later errors would quote the password
		return pinset.Invalid("ipfs.api: want a URL without a user and a password").WithHint("put them into ipfs.auth, as basic:USER:PASSWORD")
	}
	if c.IPFS.Path != "" && !filepath.IsAbs(c.IPFS.Path) {
		return pinset.Invalid("ipfs.path %q: want a path that begins with /", c.IPFS.Path)
	}
	if c.IPFS.Repo != "" && !filepath.IsAbs(c.IPFS.Repo) {
		return pinset.Invalid("ipfs.repo %q: want a path that begins with /", c.IPFS.Repo)
	}
	if give := c.Give.Bytes; give > 0 && give < MinGive {
		return pinset.Invalid("setting \"give\": %s is too little: want at least %s, with a unit as in 500GB, or 0", pinset.FormatSize(give), pinset.FormatSize(MinGive))
	}
	if c.Tracker.Concurrency < 0 || c.Tracker.Concurrency > 256 {
		return pinset.Invalid("tracker.concurrency %d: want 1 to 256, or 0 for the default of the IPFS node", c.Tracker.Concurrency)
	}
	if c.Network.Heartbeat < time.Second {
		return pinset.Invalid("network.heartbeat %s: want at least 1s", pinset.FormatDuration(c.Network.Heartbeat))
	}

	for key, addrs := range map[string][]string{"network.listen": c.Network.Listen, "network.announce": c.Network.Announce, "ipfs.listen": c.IPFS.Listen,
		"node.listen": c.Node.Listen, "node.announce": c.Node.Announce} {
		if _, err := ParseAddrs(key, addrs); err != nil {
			return err
		}
	}

	if _, err := ParsePeers("network.bootstrap", c.Network.Bootstrap); err != nil {
		return err
	}
	if _, _, err := ParseRelays(c.Network.Relays); err != nil {
		return err
	}

	for _, r := range c.Network.Delegated {
		if u, err := url.Parse(r); err != nil || u.Host == "" || r != u.Scheme+"://"+u.Host {
			return pinset.Invalid("network.delegated %q: want a URL without a path, such as https://cid.contact", r)
		}
	}

	if u, err := url.Parse(c.Notify.Webhook); c.Notify.Webhook != "" && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		return pinset.Invalid("notify.webhook: want a URL, such as https://ntfy.sh/your-topic")
	}
	if err := cmp.Or(c.validateListeners(), c.validateSecret()); err != nil {
		return err
	}
	if _, err := httpserver.ParsePublicURL(c.API.URL); err != nil {
		return pinset.Wrap(pinset.KindInvalid, err, "api.url")
	}
	if err := c.validateTraffic(); err != nil {
		return err
	}

	for _, s := range c.Proxy.Anonymous {
		if err := oneOf("proxy.anonymous", s, []string{"read", "pin", "add", "files", "gc", SameUser}); err != nil {
			return err
		}
	}

	for _, s := range c.API.Anonymous {
		if err := oneOf("api.anonymous", s, []string{"read", "pin", "add", "gc", "admin"}); err != nil {
			return err
		}
	}

	for key, word := range map[string]string{"region": c.Region, "household": c.Household} {
		if len(word) > pinset.MaxTag || strings.ContainsAny(word, " ,") || !IsPrintable(word) {
			return pinset.Invalid("%s %q: want a word without spaces and commas, with %s", key, word, pinset.AtMostLetters(pinset.MaxTag))
		}
	}
	if err := pinset.ValidateTags(c.Tags); err != nil {
		return err
	}

	// A peer that cannot sign its record does not start.
	if err := c.InRecord(identity.Record{}).ValidateWords(); err != nil {
		return pinset.Invalid("%w", err)
	}
	return nil
}

// InRecord returns a member record with the settings that the other members see.
func (c Config) InRecord(r identity.Record) identity.Record {
	r.Name = c.Name
	r.Lent = c.Give.Bytes
	r.Tags = c.Tags
	r.Region = c.Region
	r.Household = strings.ToLower(c.Household)
	r.OpenNode = c.NodeKind().IgnoresPolicy
	limits, _ := c.TrafficLimits() // Validate reports the error
	r.InPerDay = limits.PerDay()
	return r
}

// IsPrintable reports whether a text is valid UTF-8 without control characters.
func IsPrintable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

// minRate is the minimum rate limit in bytes per second. With less, a 2 MiB block would
// take so long that the other peer would cancel it.
const minRate = 64 << 10

func (c Config) validateTraffic() error {
	if _, err := c.TrafficLimits(); err != nil {
		return pinset.Wrap(pinset.KindInvalid, err, "traffic")
	}
	for _, r := range []struct {
		key          string
		value, least uint64
	}{
		{"traffic.day", c.Traffic.Day, MinGive}, {"traffic.month", c.Traffic.Month, MinGive},
		{"ipfs.send_rate", c.IPFS.SendRate, minRate}, {"ipfs.fetch_rate", c.IPFS.FetchRate, minRate},
	} {
		if r.value > 0 && r.value < r.least {
			return pinset.Invalid("%s %s: want at least %s, with a unit such as 20GB, or 0 for no limit", r.key, pinset.FormatSize(r.value), pinset.FormatSize(r.least))
		}
	}
	return nil
}

func oneOf(key, value string, possible []string) error {
	for _, p := range possible {
		if value == p {
			return nil
		}
	}
	return pinset.Invalid("%s %q: want one of %v", key, value, possible).Suggest(value, possible)
}
