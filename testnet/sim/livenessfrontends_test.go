//go:build secondtier

package sim_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/ipfs/boxo/files"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/httpproxy"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/frontend/dav"
)

// frontEnd has the requests of one kind of client, as "METHOD SERVER/PATH [BODY]". It cannot do
// those that are empty.
type frontEnd struct {
	add, addSplit, pin string
	lists, reads       []string
	remove             string

	awaitMinimum string // its answer contains hasMinimum only if the item has two copies
	hasMinimum   string
}

var frontEnds = []frontEnd{{
	add:          "POST proxy/api/v0/add?cid-version=1 {upload}",
	addSplit:     "POST proxy/api/v0/add?cid-version=1&pinfold-split=true {upload}",
	pin:          "POST proxy/api/v0/pin/add?arg={cid}&name={name}",
	lists:        []string{"POST proxy/api/v0/pin/ls?type=recursive&arg={cid}", "POST proxy/api/v0/pin/ls?type=recursive"},
	reads:        []string{"POST proxy/api/v0/cat?arg={cid}{path}"},
	remove:       "POST proxy/api/v0/pin/rm?arg={cid}",
	awaitMinimum: "POST proxy/api/v0/pin/add?arg={cid}&pinfold-wait=min&timeout=20s&progress=true",
	hasMinimum:   `"Pins":["`,
}, {
	add:          "POST api/add?cid-version=1&name={name} {upload}",
	addSplit:     "POST api/add?cid-version=1&name={name}&split=true {upload}",
	pin:          "POST api/pins/{cid}?merge=true&name={name}",
	lists:        []string{"GET api/pins", "GET api/allocations"},
	reads:        []string{"GET api/data/{cid}{path}", "GET gateway/ipfs/{cid}{path}", "GET dav/dav/{name}{path}"},
	remove:       "DELETE api/pins/{cid}",
	awaitMinimum: "POST api/pins/{cid}?merge=true&wait=pinned:2&wait-timeout=20s",
	hasMinimum:   `"cid"`,
}, { // the Go client sends these, except that it cannot ask for a CIDv1
	add:    "POST api/add?cid-version=1&name={name}&wait=sloppy&wait-timeout=1h {upload}",
	pin:    "POST api/pins/{cid}?merge=true&mode=recursive&name={name}",
	lists:  []string{"GET api/allocations?allocations=false&sizes=true"},
	reads:  []string{"GET api/data/{cid}{path}?format=raw&offset=0"},
	remove: "DELETE api/pins/{cid}",
}, {
	pin:          `POST psa/psa/pins {"cid":"{cid}"}`,
	lists:        []string{"GET psa/psa/pins?cid={cid}&status=queued,pinning,pinned"},
	reads:        []string{"GET gateway/ipfs/{cid}{path}"},
	remove:       "DELETE psa/psa/pins/{request}",
	awaitMinimum: "GET psa/psa/pins/{request}",
	hasMinimum:   `"status":"pinned"`,
}, {
	add:    "POST page/add?cid-version=1&name={name} {upload}",
	pin:    "POST page/web/add form=address&address={cid}&name={name}",
	lists:  []string{"GET page/web/items"},
	reads:  []string{"GET page/web/download?cid={cid}{path}"},
	remove: "POST page/web/items/remove form=remove&cid={cid}&yes=new-rescue+others-item", // the user agrees to what the page asks
}}

const addCoded = "POST api/add?cid-version=1&" + coded + " {upload}"

// ports are the listeners of a peer, besides that of its API.
type ports struct{ proxy, gateway *pipeListener }

func openPorts(o *daemon.Options) ports {
	p := ports{newPipeListener(), newPipeListener()}
	o.Proxy = p.proxy
	o.Gateway = p.gateway
	o.Flags = map[string]string{"gateway.listen": "127.0.0.1:0"}
	o.Node = proxiedNode{watchedNode: o.Node.(watchedNode)}
	return p
}

// proxiedNode passes for an embedded node, so that the proxy starts. The requests above call no
// method that the fake lacks.
type proxiedNode struct {
	watchedNode
	httpproxy.Embedded
}

func (n proxiedNode) Reader(ctx context.Context) ipld.DAGService { return n.watchedNode.Reader(ctx) }

// user sends requests about one file to one computer.
type user struct {
	c        *computer
	ports    ports
	f        *file
	patience time.Duration // for each request
	request  string        // ID from the Pinning Service
}

var requestID = regexp.MustCompile(`"requestid":"([^"]+)"`)

// send returns as much of the answer as arrives in time.
func (u *user) send(request string) (answer string, err error) {
	w := u.c.w
	ctx, cancel := context.WithTimeout(w.t.Context(), u.patience)
	defer cancel()
	defer func() {
		w.note("%s, %s: %s: %.300v", u.c, u.f.name, request, err)
		if err != nil {
			err = fmt.Errorf("%s: %w", request, err)
		}
	}()

	response, err := u.roundTrip(u.newRequest(ctx, request))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	answer = string(body)

	if id := requestID.FindStringSubmatch(answer); id != nil && u.request == "" {
		u.request = id[1]
	}
	if text := response.Trailer.Get("X-Stream-Error"); text != "" {
		return answer + text, errors.New(text)
	}
	if response.StatusCode >= http.StatusBadRequest {
		return answer, fmt.Errorf("%s: %s", response.Status, answer)
	}
	return answer, err
}

func (u *user) newRequest(ctx context.Context, request string) *http.Request {
	path, _ := u.f.sample()
	request = strings.NewReplacer("{cid}", u.f.cid.String(), "{name}", u.f.name, "{path}", path, "{request}", u.request).Replace(request)
	method, rest, _ := strings.Cut(request, " ")
	address, text, _ := strings.Cut(rest, " ")

	var body io.Reader = strings.NewReader(text)
	contentType := "application/x-www-form-urlencoded"
	if text == "{upload}" {
		form := files.NewMultiFileReader(u.f.upload(), true, false)
		body = form
		contentType = "multipart/form-data; boundary=" + form.Boundary()
	}

	r, err := http.NewRequestWithContext(ctx, method, "http://"+address, body)
	u.c.w.must(err)
	r.Header.Set("Content-Type", contentType)
	return r
}

// roundTrip sends a request to the server that it names, with the credentials for that server.
func (u *user) roundTrip(r *http.Request) (*http.Response, error) {
	transport := &http.Transport{DialContext: u.c.dial, DisableKeepAlives: true}
	switch r.Host {
	case "proxy":
		transport.DialContext = u.ports.proxy.Dial
	case "gateway":
		transport.DialContext = u.ports.gateway.Dial
	case "psa":
		u.authorise(r, api.PinningToken("ann", 0))
	case "dav":
		u.authorise(r, dav.Token("laptop"))
	case "page":
		prefix, cookie := u.c.logIn()
		r.URL.Path = prefix + r.URL.Path[1:]
		r.AddCookie(cookie)
	}

	r.Host = "localhost"
	return transport.RoundTrip(r)
}

func (u *user) authorise(r *http.Request, t api.Token) {
	made, err := u.c.api.AddToken(r.Context(), t, "")
	u.c.w.must(err)
	r.Header.Set("Authorization", "Bearer "+made.Text)
}

// sample returns a path below the item, and its content.
func (f *file) sample() (path string, content []byte) {
	if f.splitPin != nil {
		return "/11", f.splitPin.contents[11]
	}
	return "", f.data
}
