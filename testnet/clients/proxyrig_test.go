//go:build secondtier

package clients

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"io"
	"mime/multipart"
	"net/http"
	"net/textproto"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/internal/cli"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// testTimeout limits operations that should succeed.
const testTimeout = 5 * time.Minute

// peer is a pinfold daemon with its IPFS proxy.
type peer struct {
	t    testing.TB
	dir  datadir.Dir
	api  string // http://host:port
	rest string // that of the REST API, if it listens there
	kubo string // that of the Kubo behind it, "": embedded
	stop func() // ends it, once
}

// startPeer starts a daemon with a Kubo, or with the embedded node if kubo is nil.
func startPeer(t testing.TB, kubo *kubotest.Daemon, set ...string) *peer {
	t.Helper()
	if kubo != nil {
		set = append([]string{"ipfs.node=kubo", "ipfs.api=" + kubo.API}, set...)
	}
	p := runPeer(t, "", set)
	if kubo != nil {
		p.kubo = urlOf(t, kubo)
	}
	return p
}

// joinPeer starts a daemon that joins a cluster.
func joinPeer(t testing.TB, invite string, set ...string) *peer {
	t.Helper()
	return runPeer(t, invite, set)
}

func runPeer(t testing.TB, invite string, set []string) *peer {
	t.Helper()
	usual := []string{"name=p1", "give=8GB", "proxy.listen=127.0.0.1:0"}
	started := testnettest.StartPeerIn(t, testnettest.NewDir(t), invite, testnettest.Settings(append(usual, set...)...))
	p := &peer{t: t, dir: datadir.Dir(started.Dir), api: started.Proxy, rest: started.REST, stop: started.Stop}
	kubotest.Eventually(t, testTimeout, "the peer is a member", func() error {
		r := ask(t, p.api, request{path: "id"})
		if r.status != 200 || !strings.Contains(r.body, `"Peers":`) {
			return errors.New(r.body)
		}
		return nil
	})
	return p
}

// urlOf returns the URL of a Kubo.
func urlOf(t testing.TB, kubo *kubotest.Daemon) string {
	t.Helper()
	m, err := multiaddr.NewMultiaddr(kubo.API)
	if err != nil {
		t.Fatal(err)
	}
	_, at, err := manet.DialArgs(m)
	if err != nil {
		t.Fatal(err)
	}
	return "http://" + at
}

// request is a request to Kubo's RPC.
type request struct {
	method string // "" is POST
	path   string // below /api/v0/, with the query; or all of it, with a slash first
	header map[string]string
	files  []file // of a multipart body
	body   io.Reader
}

type file struct {
	name, data string
	dir        bool
}

// form returns a multipart body with files, as the ipfs command sends it.
func form(files []file) (io.Reader, string) {
	var b bytes.Buffer
	w := multipart.NewWriter(&b)
	for _, f := range files {
		h := textproto.MIMEHeader{"Content-Disposition": {`form-data; name="file"; filename="` + f.name + `"`}, "Content-Type": {"application/octet-stream"}}
		if f.dir {
			h.Set("Content-Type", "application/x-directory")
		}
		part, _ := w.CreatePart(h) // to memory
		_, _ = io.WriteString(part, f.data)
	}
	_ = w.Close()
	return &b, w.FormDataContentType()
}

// answer is a response.
type answer struct {
	status  int
	header  http.Header
	trailer string
	body    string
}

func ask(t testing.TB, base string, q request) answer {
	t.Helper()
	method, at := q.method, q.path
	if method == "" {
		method = http.MethodPost
	}
	if !strings.HasPrefix(at, "/") {
		at = "/api/v0/" + at
	}

	body := q.body
	kind := ""
	if q.files != nil {
		body, kind = form(q.files)
	}

	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, base+at, body)
	if err != nil {
		t.Fatal(err)
	}
	if kind != "" {
		r.Header.Set("Content-Type", kind)
	}

	r.Header.Set("User-Agent", "go-ipfs-cmds/http")
	for k, v := range q.header {
		if k == "Host" {
			r.Host = v
		}
		r.Header.Set(k, v)
	}

	client := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, Transport: &http.Transport{
		DisableKeepAlives: true, DisableCompression: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, // who is there is not the question here
	}}
	resp, err := client.Do(r)
	if err != nil {
		t.Fatalf("%s %s gets no answer: %v", method, at, err)
	}
	defer resp.Body.Close()

	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("%s %s: %v after %q", method, at, err, raw)
	}
	return answer{resp.StatusCode, resp.Header, resp.Trailer.Get("X-Stream-Error"), string(raw)}
}

// pinfold runs a command on the peer, and returns its output and exit code.
func (p *peer) pinfold(args ...string) (string, int) {
	var out bytes.Buffer
	code := cli.Run(p.t.Context(), append([]string{"pinfold", "--dir", string(p.dir)}, args...), cli.Streams{Out: &out, Err: &out})
	return out.String(), code
}

const (
	hello    = "QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN" // "hello\n"
	world    = "QmQzCQn4puG4qu8PVysxZmscmQ5vT1ZXpqo7f58Uh9QfyY" // not there
	rootOfD  = "Qmbpg7mWq8bnkjtffCBmiYV2ebpDyFgohZeEDRoVqpd3NS" // the tree d that is added
	childOfD = "QmRSmZi9vaPTEP2y39ZbknpxoXoGRXxiiiwmVQFmTFJEUF" // d/b/c.txt
	inlined  = "QmdRjGWRiESpdUytrHYgBtBkcAGR6Fgnvbaw3kWaXG5vtc" // the same with --inline
	twice    = "QmbCiYw6VoYTpCobY9K5Ko7DNU71CN3HCjxpZM8GaXGK24" // a file with equal chunks
	linking  = "bafyreiehn56fvl6wnztio4etiqu6yfty6jeane6hql5tjho7rvuaxoffau"
	emptied  = "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn" // an empty directory
)

// car is a CAR file with one raw block. carWithout has another root.
var (
	car        = unhex("3aa265726f6f747381d82a58250001551220dd01c8ec2025a1eb3d4e930611a22be92c254ee0136591904c16fc1a5e6671546776657273696f6e012c01551220dd01c8ec2025a1eb3d4e930611a22be92c254ee0136591904c16fc1a5e6671546361722066696c65")
	carWithout = car[:20] + "\x00" + car[21:]
)

func unhex(text string) string {
	raw, err := hex.DecodeString(text)
	if err != nil {
		panic(err)
	}
	return string(raw)
}

func tree() []file {
	return []file{{"d", "", true}, {"d%2Fa.txt", "hello\n", false}, {"d%2Fb", "", true}, {"d%2Fb%2Fc.txt", "deep\n", false}}
}

func statusOf(t *testing.T, p *peer, k string) pinset.Summary {
	t.Helper()
	s, err := restclient.New(p.dir.Socket(), "").Status(t.Context(), cid.MustParse(k), false)
	if err != nil {
		t.Fatal(err)
	}
	return s
}
