package ipfsclient

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/pinset"
)

func TestParseAPI(t *testing.T) {
	for _, tc := range []struct{ api, base, unix string }{
		{"/ip4/127.0.0.1/tcp/5001", "http://127.0.0.1:5001/api/v0/", ""},
		{"/ip6/::1/tcp/5001/http", "http://[::1]:5001/api/v0/", ""},
		{"/dns4/ipfs.example/tcp/443/https", "https://ipfs.example:443/api/v0/", ""},
		{"/dns/ipfs.example/tcp/443/tls/http", "https://ipfs.example:443/api/v0/", ""},
		{"/unix/run/ipfs/rpc.sock", "http://unix/api/v0/", "/run/ipfs/rpc.sock"},
		{"http://127.0.0.1:5001", "http://127.0.0.1:5001/api/v0/", ""},
		{"http://127.0.0.1:5001/", "http://127.0.0.1:5001/api/v0/", ""},
		{"https://example.org/node/api/v0/", "https://example.org/node/api/v0/", ""},
		{"localhost:5001", "", ""},
		{"", "", ""},
		{"5001", "", ""},
		{":5001", "", ""},
		{"/ip4/127.0.0.1", "", ""},
		{"/ip4/127.0.0.1/udp/5001", "", ""},
		{"/ip4/300.0.0.1/tcp/5001", "", ""},
		{"ftp://127.0.0.1", "", ""},
		{"http://", "", ""},
		{"http://user:secret@host", "", ""},
		{"http://host/?x=1", "", ""},
	} {
		got, err := parseAPI(tc.api)
		switch {
		case tc.base == "" && (err == nil || pinset.KindOf(err) != pinset.KindInvalid):
			t.Errorf("%q: %+v, %v; want an error of kind invalid", tc.api, got, err)
		case tc.base != "" && (err != nil || got != endpoint{tc.base, tc.unix}):
			t.Errorf("%q: %+v, %v; want %q %q", tc.api, got, err, tc.base, tc.unix)
		}
	}
}

func TestAuth(t *testing.T) {
	for _, tc := range []struct{ auth, header string }{
		{"", ""},
		{"bearer:my:token", "Bearer my:token"},
		{"Bearer:x", "Bearer x"},
		{"basic:user:pass:word", "Basic dXNlcjpwYXNzOndvcmQ="},
		{"basic:dXNlcjpwYXNz", "Basic dXNlcjpwYXNz"},
	} {
		synctest.Test(t, func(t *testing.T) {
			got := []string{}
			c, _ := served(t, Config{Auth: tc.auth}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				got = append(got, r.Header.Get("Authorization"))
				http.Error(w, "Denied", http.StatusForbidden)
			}))
			err := doID(t.Context(), c)
			if len(got) != 1 || got[0] != tc.header {
				t.Errorf("%q: sent %q, want %q", tc.auth, got, tc.header)
			}

			_, secret, _ := strings.Cut(tc.auth, ":")
			if secret != "" && strings.Contains(err.Error()+pinset.HintOf(err), secret) {
				t.Errorf("the error tells the secret: %v", err)
			}
		})
	}

	for _, auth := range []string{"token", "bearer:", "digest:x", ":"} {
		if _, err := New(Config{API: DefaultAPI, Auth: auth}); pinset.KindOf(err) != pinset.KindInvalid || strings.Contains(err.Error(), "digest") {
			t.Errorf("auth %q: %v", auth, err)
		}
	}
}

func TestNothingIsListening(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	closed := l.Addr().String()
	l.Close()
	apis := []string{"http://" + closed}
	if runtime.GOOS != "windows" { // a multiaddr cannot hold a path with a drive letter
		apis = append(apis, "/unix"+filepath.Join(disktest.ShortDir(t), "no.sock"))
	}

	for _, api := range apis {
		c, err := New(Config{API: api})
		if err != nil {
			t.Fatal(err)
		}
		err = doPin(t.Context(), c)
		if !errors.Is(err, ErrNotRunning) || pinset.KindOf(err) != pinset.KindUnavailable || !strings.Contains(pinset.HintOf(err), "ipfs daemon") {
			t.Errorf("pin at %s: %v (hint %q), want ErrNotRunning, KindUnavailable and a hint about ipfs daemon", api, err, pinset.HintOf(err))
		}
		if err := doAdd(t.Context(), c); !errors.Is(err, ErrNotRunning) {
			t.Errorf("add at %s: %v", api, err)
		}
	}
}

// The server does not speak HTTP, or TLS and plain HTTP are mixed up.
func TestWrongProtocol(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	go func() { // ends with the listener
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			fmt.Fprint(c, "SSH-2.0-OpenSSH_9.9\r\n")
			_, _ = bufio.NewReader(c).ReadString('\n')
			c.Close()
		}
	}()

	plain := httptest.NewServer(kubo(page))
	secure := httptest.NewUnstartedServer(kubo(page))
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer plain.Close()
	defer secure.Close()

	for api, want := range map[string]error{
		"http://" + l.Addr().String():                         ErrNotIPFS,
		strings.Replace(plain.URL, "http://", "https://", 1):  ErrNotIPFS,
		strings.Replace(secure.URL, "https://", "http://", 1): ErrNotIPFS,
	} {
		c, err := New(Config{API: api})
		if err != nil {
			t.Fatal(err)
		}
		if err := doID(t.Context(), c); !errors.Is(err, want) {
			t.Errorf("%s: %v, want it to wrap %q", api, err, want)
		}
		c.Close()
	}
}

func TestUntrustedCertificate(t *testing.T) {
	srv := httptest.NewUnstartedServer(kubo(message(http.StatusInternalServerError, "path 'x' is not pinned")))
	srv.Config.ErrorLog = log.New(io.Discard, "", 0)
	srv.StartTLS()
	defer srv.Close()

	c, err := New(Config{API: srv.URL})
	if err != nil {
		t.Fatal(err)
	}
	if err := doPinOf(t.Context(), c); !errors.Is(err, ErrCertificate) || !strings.Contains(pinset.HintOf(err), "SSL_CERT_FILE") {
		t.Errorf("self-signed certificate: %v (%s)", err, pinset.HintOf(err))
	}

	c.conns.Load().TLSClientConfig = srv.Client().Transport.(*http.Transport).TLSClientConfig
	if err := doPinOf(t.Context(), c); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("trusted certificate: %v", err)
	}
}

func TestTimeoutDoesNotLimitLongStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := served(t, Config{IdleTimeout: time.Second}, kubo(streams(func(w http.ResponseWriter, _ *http.Request) {
			for i := range 1000 {
				time.Sleep(500 * time.Millisecond)
				fmt.Fprintf(w, `{"Progress":%d,"Bytes":%d}`+"\n", i+1, 10*i)
				w.(http.Flusher).Flush()
			}
			fmt.Fprintln(w, `{"Pins":["x"]}`)
		})))

		var last pinset.Progress
		err := c.Pin(t.Context(), testCID, pinset.PinOptions{Progress: func(p pinset.Progress) { last = p }})
		if err != nil || last != (pinset.Progress{Blocks: 1000, Bytes: 9990}) {
			t.Errorf("%v, progress %+v", err, last)
		}
	})
}

func TestTimeoutIgnoresSlowCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		line := `{"Cid":"` + testCID.String() + `","Type":"recursive"}` + "\n"
		c, _ := served(t, Config{IdleTimeout: time.Second}, kubo(streams(ends, line, line, line)))
		n := 0
		for _, err := range c.Pins(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			n++
			time.Sleep(time.Hour)
		}

		if n != 6 {
			t.Errorf("%d pins, want 6", n)
		}
	})
}

func TestTimeoutAllowsSlowUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := served(t, Config{SlowIdleTimeout: time.Minute}, kubo(reads(streams(ends, `{"Name":"f","Hash":"`+testCID.String()+`","Size":"3"}`+"\n"))))
		r, w := io.Pipe()
		go func() {
			for range 100 {
				time.Sleep(50 * time.Second)
				io.WriteString(w, "drop")
			}
			w.Close()
		}()

		dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewReaderFile(r)})
		for _, err := range c.Add(t.Context(), dir, pinset.AddOptions{}, "") {
			if err != nil {
				t.Error(err)
			}
		}
	})
}

func TestErrorWrapsContextError(t *testing.T) {
	reason := errors.New("the user went away")
	for _, tc := range []struct {
		name string
		ctx  func(context.Context) (context.Context, func())
		want error
		kind pinset.Kind
	}{
		{"cancelled", func(ctx context.Context) (context.Context, func()) {
			ctx, cancel := context.WithCancel(ctx)
			time.AfterFunc(time.Second, cancel)
			return ctx, cancel
		}, context.Canceled, pinset.KindInternal},
		{"cancelled with a reason", func(ctx context.Context) (context.Context, func()) {
			ctx, cancel := context.WithCancelCause(ctx)
			time.AfterFunc(time.Second, func() { cancel(reason) })
			return ctx, func() { cancel(nil) }
		}, reason, pinset.KindInternal},
		{"deadline", func(ctx context.Context) (context.Context, func()) {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			return ctx, cancel
		}, context.DeadlineExceeded, pinset.KindTimeout},
	} {
		for name, call := range map[string]func(context.Context, *Client) error{
			"pin": doPin, "unpin": doUnpin, "pins": doPins, "gc": doGC, "read": doRead, "add": doAdd, "id": doID} {
			t.Run(tc.name+" "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c, _ := served(t, Config{}, kubo(reads(streams(hangs, "\n"))))
					ctx, cancel := tc.ctx(t.Context())
					defer cancel()
					start := time.Now()
					err := call(ctx, c)
					if !errors.Is(err, tc.want) || pinset.KindOf(err) != tc.kind {
						t.Errorf("%v of kind %s, want it to wrap %q, %s", err, pinset.KindOf(err).Info().Name, tc.want, tc.kind.Info().Name)
					}
					if took := time.Since(start); took > time.Second {
						t.Errorf("returned %v after the call", took)
					}
				})
			})
		}
	}
}

func TestStaleConnectionIsRetried(t *testing.T) {
	srv := httptest.NewServer(kubo(message(500, "path 'x' is not pinned")))
	defer srv.Close()
	c, err := New(Config{API: srv.URL})
	if err != nil {
		t.Fatal(err)
	}
	for range 20 {
		if err := doPinOf(t.Context(), c); pinset.KindOf(err) != pinset.KindNotFound {
			t.Fatal(err)
		}
		srv.CloseClientConnections()
	}
}

func TestVersionCheck(t *testing.T) {
	for version, want := range map[string]error{
		"0.40.0": nil, "0.42.0": nil, "0.43.0-dev": nil, "1.0.0": nil, "0.40.0-rc1": nil,
		"0.39.9": ErrTooOld, "0.4.23": ErrTooOld, "0.7": ErrTooOld, "": ErrNotIPFS, "kubo": ErrNotIPFS, "-1.2": ErrNotIPFS,
	} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := served(t, Config{}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, `{"Version":%q}`, version) }))
			if err := c.checkVersion(t.Context()); !errors.Is(err, want) {
				t.Errorf("%q: %v, want %v", version, err, want)
			}
		})
	}
}

func TestDetect(t *testing.T) {
	good := httptest.NewServer(kubo(says(200, "application/json", `{"ID":"12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN"}`)))
	locked := httptest.NewServer(says(403, "text/plain", "Denied"))
	withLogin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		server := locked
		if r.Header.Get("Authorization") == "Bearer secret" {
			server = good
		}
		server.Config.Handler.ServeHTTP(w, r)
	}))
	defer good.Close()
	defer locked.Close()
	defer withLogin.Close()

	address := func(s *httptest.Server) string {
		host, port, _ := net.SplitHostPort(s.Listener.Addr().String())
		return "/ip4/" + host + "/tcp/" + port
	}
	nobody := "/ip4/127.0.0.1/tcp/1"
	for _, tc := range []struct {
		name, env, home string // contents of the files, "" for no file
		want            string
		err             error
	}{
		{"in the environment's repository", address(good), nobody, address(good), nil},
		{"in the home", "", address(good) + "\n", address(good), nil},
		{"a stale file first", nobody, address(good), address(good), nil},
		{"a locked one first", address(locked), address(good), address(good), nil},
		{"only a locked one", nobody, address(locked), address(locked), ErrUnauthorized},
		{"one that needs the login", nobody, address(withLogin), address(withLogin), nil},
		{"none", nobody, "", "", ErrNotRunning},
		{"invalid file", "nonsense", address(good), address(good), nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if l, err := net.Listen("tcp", "127.0.0.1:5001"); err == nil {
				l.Close()
			} else {
				t.Skip("something is listening on Kubo's default port")
			}

			env := t.TempDir()
			home := disktest.TempHome(t)
			t.Setenv("IPFS_PATH", env)
			for dir, content := range map[string]string{env: tc.env, filepath.Join(home, ".ipfs"): tc.home} {
				if content == "" {
					continue
				}
				if err := os.MkdirAll(dir, 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(filepath.Join(dir, "api"), []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}

			cfg, err := Detect(t.Context(), "bearer:secret")
			if cfg.API != tc.want || !errors.Is(err, tc.err) {
				t.Errorf("%q, %v; want %q, %v", cfg.API, err, tc.want, tc.err)
			}
		})
	}
}

// net/http can read from a request body after the request has ended.
func TestAddReturnsOnlyWhenNobodyReadsTheFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := served(t, Config{}, kubo(func(w http.ResponseWriter, r *http.Request) {
			if err := http.NewResponseController(w).EnableFullDuplex(); err != nil {
				t.Error(err)
			}
			streams(reads(hangs), `{"Name":"f","Bytes":1}`+"\n")(w, r)
		}))

		src := &slowSource{}
		dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewReaderFile(src)})
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()

		for _, err := range c.Add(ctx, dir, pinset.AddOptions{}, "") {
			if err != nil && !errors.Is(err, context.DeadlineExceeded) {
				t.Error(err)
			}
		}

		if src.busy.Load() {
			t.Error("the file is still being read")
		}
	})
}

type slowSource struct{ busy atomic.Bool }

func (s *slowSource) Read(p []byte) (int, error) {
	s.busy.Store(true)
	time.Sleep(time.Minute)
	s.busy.Store(false)
	return len(p), nil
}

// A raw block has no links, so its declared size and its DAG need no requests of their
// own.
func TestPinOfRawBlockTakesOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := make(chan string, 100)
		c, _ := served(t, Config{}, kubo(func(w http.ResponseWriter, r *http.Request) {
			calls <- strings.TrimPrefix(r.URL.Path, "/api/v0/")
			switch {
			case strings.HasSuffix(r.URL.Path, "pin/add"):
				streams(ends, fmt.Sprintf("{\"Pins\":[%q]}\n", testCID))(w, r)
			case strings.HasSuffix(r.URL.Path, "block/stat"):
				says(200, "application/json", fmt.Sprintf(`{"Key":%q,"Size":1000}`, testCID))(w, r)
			default:
				message(500, "unexpected command")(w, r)
			}
		}))

		c.syncDisk = func(roots []cid.Cid) { calls <- fmt.Sprint("sync ", roots) }
		refuse := func(uint64) bool { return false }
		if err := c.Pin(t.Context(), testCID, pinset.PinOptions{Announced: refuse}); err != nil {
			t.Errorf("pin: %v", err)
		}

		got, err := c.DAGSize(t.Context(), testCID, pinset.Recursive)
		if want := (pinset.Progress{Blocks: 1, Bytes: 1000}); err != nil || got != want {
			t.Errorf("size %+v, %v; want %+v", got, err, want)
		}

		close(calls)
		var all []string
		for call := range calls {
			all = append(all, call)
		}

		if want := []string{"config/show", "pin/add", "sync [" + testCID.String() + "]", "block/stat"}; !slices.Equal(all, want) {
			t.Errorf("calls %v, want %v", all, want)
		}
	})
}

// Sync cannot help if Kubo runs on another machine, to which a loopback address can lead, too.
func TestKuboLosesDataInPowerCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sync := false
		c, _ := served(t, Config{}, kubo(func(w http.ResponseWriter, r *http.Request) {
			says(200, "application/json", fmt.Sprintf(`{"Datastore":{"Spec":{"mounts":[{"sync":%v}]}}}`, sync))(w, r)
		}))
		for host, want := range map[string]bool{"kubo": true, "127.0.0.1:5001": true} {
			c.baseURL = "http://" + host + "/api/v0/"
			if got, err := c.Risks(t.Context()); err != nil || got.LosesDataInPowerCut != want {
				t.Errorf("Kubo at %s: %+v, %v, want %v", host, got, err, want)
			}
		}

		sync = true
		c.baseURL = "http://kubo/api/v0/"
		if got, err := c.Risks(t.Context()); err != nil || got.LosesDataInPowerCut {
			t.Error("Kubo syncs its disk")
		}
	})
}

// Kubo's configuration tells whether it checks the blocks that it reads, and whether the
// size of its repository is exact.
func TestKuboDatastoreConfig(t *testing.T) {
	for _, tc := range []struct {
		store          string
		damaged, exact bool
	}{
		{`{"HashOnRead":false,"Spec":{"type":"mount","mounts":[{"child":{"type":"flatfs"},"type":"measure"},{"child":{"type":"levelds"},"type":"measure"}]}}`, true, true},
		{`{"HashOnRead":true,"Spec":{"child":{"type":"pebbleds"},"type":"measure"}}`, false, true},
		{`{"Spec":{"child":{"type":"badgerds"},"type":"measure"}}`, true, false},
		{`{"Spec":{"type":"mount","mounts":[{"child":{"type":"s3ds"},"type":"measure"},{"child":{"type":"levelds"},"type":"measure"}]}}`, true, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := served(t, Config{}, kubo(says(200, "application/json", `{"RepoSize":1,"Datastore":`+tc.store+`}`)))
			stat, err := c.RepoStat(t.Context())
			risks, _ := c.Risks(t.Context())
			if damaged := risks.ReturnsDamagedData; err != nil || damaged != tc.damaged || stat.Exact != tc.exact {
				t.Errorf("%s: returns damaged data %v, exact size %v, %v", tc.store, damaged, stat.Exact, err)
			}
		})
	}
}

func TestReplacedNodeIsAskedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := "ipfs-cluster/ipfsproxy"
		version := "0.42.0"
		c, _ := served(t, Config{}, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if version == "" {
				panic(http.ErrAbortHandler)
			}
			w.Header().Set("Server", server)
			fmt.Fprintf(w, `{"Version":%q}`, version)
		}))
		if !c.IsIPFSCluster(t.Context()) {
			t.Error("the ipfs-cluster was not recognized")
		}
		server = "kubo"
		if c.IsIPFSCluster(t.Context()) {
			t.Error("the Kubo in its place counts as an ipfs-cluster")
		}

		version = ""
		_ = doID(t.Context(), c)
		version = "0.30.0"
		if err := doID(t.Context(), c); !errors.Is(err, ErrTooOld) {
			t.Errorf("an old Kubo after an outage: %v", err)
		}

		version = "0.42.0"
		_ = doID(t.Context(), c)
		version = "0.30.0"
		if _, err := c.Risks(t.Context()); !errors.Is(err, ErrTooOld) {
			t.Errorf("an old Kubo without an outage: %v", err)
		}
	})
}
