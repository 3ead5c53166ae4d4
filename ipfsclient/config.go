package ipfsclient

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/pinset"
)

// DefaultAPI is the address of the RPC API of a Kubo with default settings.
const DefaultAPI = "/ip4/127.0.0.1/tcp/5001"

// Config contains the address of a Kubo node, and how to connect to it.
type Config struct {
	// API is a multiaddress (/ip4/127.0.0.1/tcp/5001, /dns4/host/tcp/443/https,
	// /unix/run/ipfs.sock) or an http or https URL.
	API string

	// Auth has the same form as the secrets in API.Authorizations of Kubo's configuration:
	// bearer:TOKEN, basic:USER:PASSWORD or basic:BASE64.
	Auth string

	// Repo is the path of Kubo's repository on this computer, or "". It is needed only if the client
	// cannot find Kubo's process; see Client.BlockFolder.
	Repo string

	// HasOwner tells that others may pin on the node. If it is a Kubo, added data is then pinned through wrappers.
	HasOwner bool

	// Dial opens connections to the IPFS proxy of another pinfold cluster, which then takes
	// the place of a Kubo node. API is then the name of that cluster. If Dial is nil, the
	// client connects to API.
	Dial func(context.Context) (net.Conn, error)

	// Failover makes Dial try a different member of the other cluster first. The client
	// calls Failover if the IPFS node of the current member does not work. The result is
	// false if there is no other member.
	Failover func() bool

	DialTimeout time.Duration // maximum time for opening a connection; 0 means 10 seconds

	// IdleTimeout is the maximum time during which Kubo sends no data. It applies to commands
	// that Kubo answers at once, or for which it reports progress. The default is 2 minutes.
	IdleTimeout time.Duration

	// SlowIdleTimeout replaces IdleTimeout for commands during which Kubo can send nothing
	// for a long time. This happens while Kubo fetches content, waits for a garbage
	// collection or reads a whole DAG. The default is 1 hour.
	SlowIdleTimeout time.Duration
}

func (c Config) withDefaults() Config {
	c.DialTimeout = cmp.Or(c.DialTimeout, 10*time.Second)
	c.IdleTimeout = cmp.Or(c.IdleTimeout, 2*time.Minute)
	c.SlowIdleTimeout = cmp.Or(c.SlowIdleTimeout, time.Hour)
	return c
}

type endpoint struct {
	baseURL string // URL of the RPC API, up to and including /api/v0/
	socket  string // path of the unix socket, or "" for TCP
}

func parseAPI(api string) (endpoint, error) {
	if strings.HasPrefix(api, "/") {
		return parseMultiaddr(api)
	}
	u, err := url.Parse(api)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return endpoint{}, invalidAPI(api)
	}
	u.Path = strings.TrimSuffix(strings.TrimSuffix(u.Path, "/"), "/api/v0")
	return endpoint{baseURL: u.String() + "/api/v0/"}, nil
}

func parseMultiaddr(api string) (endpoint, error) {
	m, err := multiaddr.NewMultiaddr(api)
	if err != nil {
		return endpoint{}, invalidAPI(api)
	}

	network, address, err := manet.DialArgs(m)
	if err != nil {
		return endpoint{}, invalidAPI(api)
	}

	scheme := "http://"
	for _, p := range m {
		switch p.Code() {
		case multiaddr.P_HTTPS, multiaddr.P_TLS:
			scheme = "https://"
		}
	}

	switch network {
	case "unix":
		return endpoint{baseURL: "http://unix/api/v0/", socket: address}, nil
	case "tcp", "tcp4", "tcp6":
		return endpoint{baseURL: scheme + address + "/api/v0/"}, nil
	}
	return endpoint{}, invalidAPI(api)
}

func invalidAPI(api string) error {
	if _, host, ok := strings.CutLast(api, "@"); ok { // what comes before can be a password
		api = "…@" + host
	}
	return pinset.Invalid("ipfs api %q: want a multiaddress like %s or /unix/run/ipfs.sock, or a URL like http://127.0.0.1:5001",
		api, DefaultAPI)
}

// parseAuth returns the value of the Authorization header. Its errors do not contain the
// secret.
func parseAuth(auth string) (string, error) {
	kind, secret, ok := strings.Cut(auth, ":")
	switch {
	case auth == "":
		return "", nil
	case ok && secret != "" && strings.EqualFold(kind, "bearer"):
		return "Bearer " + secret, nil
	case ok && secret != "" && strings.EqualFold(kind, "basic"):
		if strings.Contains(secret, ":") {
			secret = base64.StdEncoding.EncodeToString([]byte(secret))
		}
		return "Basic " + secret, nil
	}
	return "", pinset.Invalid("ipfs auth: want bearer:TOKEN or basic:USER:PASSWORD")
}

// idleTimeout is how long an unused connection to Kubo stays open. A burst of work opens dozens,
// each with its buffers in both programs, and a new one costs little.
const idleTimeout = 3 * time.Second

// transport returns the HTTP transport for requests to the IPFS node. It ignores the
// proxy settings in the environment, which are meant for the Internet.
func transport(cfg Config, at endpoint) *http.Transport {
	dialer := &net.Dialer{Timeout: cfg.DialTimeout, KeepAlive: 15 * time.Second}
	dial := dialer.DialContext
	if at.socket != "" {
		dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, "unix", at.socket)
		}
	}
	if cfg.Dial != nil {
		dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
			c, err := cfg.Dial(ctx)
			if err != nil {
				return nil, &net.OpError{Op: "dial", Net: "libp2p", Err: err}
			}
			return c, nil
		}
	}

	return &http.Transport{
		DialContext:         dial,
		TLSHandshakeTimeout: cfg.DialTimeout,
		DisableCompression:  true,
		MaxIdleConnsPerHost: 64,
		WriteBufferSize:     64 << 10, // size of the write buffer in bytes; large, because that makes uploads faster
		IdleConnTimeout:     idleTimeout,
	}
}

// Detect finds a running Kubo on this machine. If a Kubo answers but cannot be used, Detect
// returns its address and an error that says why. If nothing answers, the error wraps
// ErrNotRunning. auth is the login for Kubo's API, as in Config.Auth.
func Detect(ctx context.Context, auth string) (Config, error) {
	var found Config
	var reason error
	for _, api := range localAddresses() {
		cfg := Config{API: api, Auth: auth}
		err := probe(ctx, cfg)
		switch {
		case err == nil:
			return cfg, nil
		case ctx.Err() != nil:
			return Config{}, context.Cause(ctx)
		case reason == nil, errors.Is(reason, ErrNotRunning) && !errors.Is(err, ErrNotRunning):
			found, reason = cfg, err
		}
	}

	if errors.Is(reason, ErrNotRunning) {
		found = Config{}
	}
	return found, reason
}

func probe(ctx context.Context, cfg Config) error {
	cfg.DialTimeout = 2 * time.Second
	cfg.IdleTimeout = 5 * time.Second
	c, err := New(cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Identity(ctx)
	return err
}

// localAddresses returns DefaultAPI and the addresses that Kubo daemons have written to
// their repositories. These can be out of date after a crash.
func localAddresses() []string {
	var out []string
	for _, dir := range repositories() {
		raw, err := os.ReadFile(filepath.Join(dir, "api"))
		if api := strings.TrimSpace(string(raw)); err == nil && api != "" && !slices.Contains(out, api) {
			out = append(out, api)
		}
	}
	if !slices.Contains(out, DefaultAPI) {
		out = append(out, DefaultAPI)
	}
	return out
}

func repositories() (dirs []string) {
	if dir := os.Getenv("IPFS_PATH"); dir != "" {
		dirs = append(dirs, dir)
	}
	if home, err := os.UserHomeDir(); err == nil {
		dirs = append(dirs, filepath.Join(home, ".ipfs"))
	}
	return dirs
}

// IsInstalled reports whether this user has set up Kubo, even if it is not running.
func IsInstalled() bool {
	return slices.ContainsFunc(repositories(), func(dir string) bool {
		_, err := os.Stat(filepath.Join(dir, "config"))
		return err == nil
	})
}
