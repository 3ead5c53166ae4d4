//go:build secondtier

package clients

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// account is a client of the Pinning Service API.
type account struct {
	t *testing.T
	api.MadeToken
}

func (p *restPeer) account(t *testing.T, token api.Token) account {
	t.Helper()
	made, err := restclient.New(p.rest, p.token).AddToken(t.Context(), token, "")
	check(t, err)
	made.Endpoint = p.rest + "/psa"
	return account{t, made}
}

// psaAnswer has the fields of all responses.
type psaAnswer struct {
	RequestID, Status, Created string
	Pin                        struct{ CID, Name string }
	Delegates                  []string
	Info                       map[string]string
	Count                      int
	Results                    []psaAnswer
	Error                      struct{ Reason, Details string }
}

// do sends a request such as "GET /pins", and checks the status of the response.
func (a account) do(request, body string, want int) (out psaAnswer) {
	a.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(a.t.Context(), method, a.Endpoint+path, strings.NewReader(body))
	check(a.t, err)
	r.Header.Set("Authorization", "Bearer "+a.Text)
	resp, err := http.DefaultClient.Do(r)
	check(a.t, err)
	defer resp.Body.Close()

	raw, err := io.ReadAll(resp.Body)
	check(a.t, err)
	if resp.StatusCode != want || len(raw) > 0 && json.Unmarshal(raw, &out) != nil {
		a.t.Fatalf("%s %.200s: %d %s, want %d", request, body, resp.StatusCode, raw, want)
	}
	return out
}

// pin adds a request, or replaces the one with the given ID, and returns the new ID.
func (a account) pin(replaces, cid, name string) string {
	a.t.Helper()
	return a.do(strings.TrimSuffix("POST /pins/"+replaces, "/"), fmt.Sprintf(`{"cid":%q,"name":%q}`, cid, name), 202).RequestID
}

const anyStatus = "status=queued,pinning,pinned,failed"

func (a account) await(id, status string) (found psaAnswer) {
	a.t.Helper()
	kubotest.Eventually(a.t, testTimeout, "the request is "+status, func() error {
		all := a.do("GET /pins?limit=100&"+anyStatus, "", 200).Results
		i := slices.IndexFunc(all, func(r psaAnswer) bool { return r.RequestID == id && r.Status == status })
		if i < 0 {
			return fmt.Errorf("requests = %+v, want %s with the status %s", all, id, status)
		}
		found = all[i]
		return nil
	})
	return found
}

func (a account) names(query string) string {
	a.t.Helper()
	var names []string
	for _, r := range a.do("GET /pins?"+query, "", 200).Results {
		names = append(names, r.Pin.Name)
	}
	return strings.Join(names, " ")
}

// rawCID returns the CID that addRaw gives to a text.
func rawCID(text string) string {
	sum, _ := multihash.Sum([]byte(text), multihash.SHA2_256, -1)
	return cid.NewCidV1(cid.Raw, sum).String()
}

func (p *restPeer) addRaw(t *testing.T, text string) string {
	t.Helper()
	if status, body := p.call(t, "POST /add?cid-version=1&raw-leaves=true", text); status != 200 {
		t.Fatalf("POST /add answers %d %s, want 200", status, body)
	}
	return rawCID(text)
}

func (p *restPeer) hasPin(t *testing.T, owner, cid string) bool {
	t.Helper()
	_, body := p.call(t, "GET /allocations?owner="+owner, "")
	return strings.Contains(body, cid)
}

func (p *restPeer) awaitNoPin(t *testing.T, owner, cid string) {
	t.Helper()
	kubotest.Eventually(t, testTimeout, "the pin is gone", func() error {
		if p.hasPin(t, owner, cid) {
			return fmt.Errorf("%s has %s", owner, cid)
		}
		return nil
	})
}

func kuboFile(t *testing.T, k *kubotest.Daemon, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "f")
	check(t, os.WriteFile(path, []byte(text), 0o600))
	return strings.TrimSpace(k.Run("add", "-Q", path))
}

func TestPinRemote(t *testing.T) {
	t.Parallel()
	onBothNodes(t, func(t *testing.T, p *restPeer, _ bool) {
		a := p.account(t, api.PinningToken("laptop", 0))
		k := kubotest.Init(t)
		k.Run(strings.Fields(a.PinningService().Command())[1:]...)
		k.Run("config", "--json", "Pinning.RemoteServices.pinfold.Policies.MFS", `{"Enable":true,"PinName":"mfs","RepinInterval":"100ms"}`)
		k.Env = []string{"MFS_PIN_POLL_INTERVAL=200ms"}
		k.Start()
		remote := func(args ...string) string {
			return k.Run(slices.Concat([]string{"pin", "remote"}, args, []string{"--service=pinfold"})...)
		}

		first := kuboFile(t, k, "first")
		if out := remote("add", "--name=one", first); !strings.Contains(out, "pinned") {
			t.Errorf("add: %s", out)
		}
		if out := remote("ls", "--name=one"); !strings.Contains(out, first) {
			t.Errorf("ls after add: %s", out)
		}

		second := kuboFile(t, k, "second")
		remote("add", "--background", "--name=two", second)
		a.await(a.do("GET /pins?name=two&"+anyStatus, "", 200).Results[0].RequestID, "pinned")
		remote("rm", "--name=one")
		if p.hasPin(t, "laptop", first) || !p.hasPin(t, "laptop", second) {
			t.Error("rm has removed the wrong pin")
		}

		var roots []string
		for _, name := range []string{"/a", "/b"} {
			k.Run("files", "cp", "/ipfs/"+kuboFile(t, k, name), name)
			root := strings.TrimSpace(k.Run("files", "stat", "--hash", "/"))
			kubotest.Eventually(t, testTimeout, "the policy has pinned MFS", func() error {
				if got := a.do("GET /pins?name=mfs", "", 200); got.Count != 1 || got.Results[0].Pin.CID != root {
					return fmt.Errorf("pins = %+v, want only %s", got, root)
				}
				return nil
			})
			roots = append(roots, root)
		}

		p.awaitNoPin(t, "laptop", roots[0])
		k.Kill()
		if _, body := p.call(t, "GET /data/"+roots[1]+"/b", ""); body != "/b" {
			t.Errorf("without the client's node: %s", body)
		}
	})
}

// Nothing else connects the nodes in this test.
func TestOriginsAndDelegates(t *testing.T) {
	t.Parallel()
	p := startRESTPeer(t, "")
	a := p.account(t, api.PinningToken("laptop", 0))

	origin := kubotest.Start(t)
	file := kuboFile(t, origin, "at the origin")
	early := a.pin("", file, "without origins")
	if status, body := p.call(t, "POST /pins/"+file+"?origins="+origin.Addresses()[0], ""); status != 200 { // only a member can name a loopback address
		t.Fatalf("POST /pins answers %d %s, want 200", status, body)
	}

	a.await(early, "pinned")

	hidden := kubotest.Start(t, kubotest.Set("Addresses.Swarm", []string{}))
	r := a.do("POST /pins", fmt.Sprintf(`{"cid":%q}`, kuboFile(t, hidden, "behind a router")), 202)
	hidden.Run("swarm", "connect", r.Delegates[0])
	a.await(r.RequestID, "pinned")
}

func TestOneCIDSeveralTimesOnAnyMember(t *testing.T) {
	t.Parallel()
	p := startRESTPeer(t, "")
	data := p.addRaw(t, "data")
	invite := p.expect(t, "POST /cluster/invite", "", 200, object{"invite": text})
	other := startRESTPeer(t, fmt.Sprint(invite["invite"]), "name=p2")
	a := p.account(t, api.PinningToken("twice", 0))
	there := other.account(t, api.PinningToken("twice", 0))
	one, two := a.pin("", data, "one"), a.pin("", data, "two")
	there.await(two, "pinned")
	stranger := p.account(t, api.PinningToken("stranger", 0))
	for _, method := range []string{"GET", "POST", "DELETE"} {
		stranger.do(method+" /pins/"+one, fmt.Sprintf(`{"cid":%q}`, data), 404)
	}

	if got := stranger.names(anyStatus); got != "" {
		t.Errorf("another owner sees %s", got)
	}
	there.do("DELETE /pins/"+one, "", 202)
	there.do("GET /pins/"+one, "", 404)
	if got := there.do("GET /pins/"+two, "", 200); got.Status != "pinned" {
		t.Errorf("after the other request was deleted: %+v", got)
	}

	there.do("DELETE /pins/"+two, "", 202)
	p.awaitNoPin(t, "twice", data)
}

func TestReplaceAndQuota(t *testing.T) {
	t.Parallel()
	p := startRESTPeer(t, "")

	t.Run("the old data stays until the new is pinned", func(t *testing.T) {
		a := p.account(t, api.PinningToken("replacer", 0))
		old := p.addRaw(t, "old")
		first := a.pin("", old, "first")
		a.await(first, "pinned")
		third := a.pin(a.pin(first, rawCID("never"), "second"), rawCID("later"), "third")
		a.do("GET /pins/"+first, "", 404)
		marker := p.addRaw(t, "marker")
		a.pin(a.pin("", marker, "marker"), p.addRaw(t, "other"), "other")
		p.awaitNoPin(t, "replacer", marker) // so the peer has also looked at the earlier replacements
		if got := a.names(anyStatus); got != "other third" || !p.hasPin(t, "replacer", old) {
			t.Errorf("requests: %s; the old data is pinned: %t", got, p.hasPin(t, "replacer", old))
		}

		p.addRaw(t, "later")
		a.await(third, "pinned")
		p.awaitNoPin(t, "replacer", old)
		p.awaitNoPin(t, "replacer", rawCID("never"))
	})

	t.Run("a pin that was made in another way outlasts a request", func(t *testing.T) {
		a := p.account(t, api.PinningToken("mixed", 0))
		data := p.addRaw(t, "mixed")
		p.call(t, "POST /pins/"+data+"?owner=mixed&name=plain", "")
		a.do("DELETE /pins/"+a.pin("", data, "request"), "", 202)
		left := a.do("GET /pins?"+anyStatus, "", 200)
		if left.Count != 1 || left.Results[0].Pin.Name != "plain" || !p.hasPin(t, "mixed", data) {
			t.Fatalf("pins = %+v, want only the one named plain, and the cluster to keep it", left)
		}
		a.do("DELETE /pins/"+left.Results[0].RequestID, "", 202)
		p.awaitNoPin(t, "mixed", data)
	})

	t.Run("requests cannot fill the members' disks", func(t *testing.T) {
		a := p.account(t, api.PinningToken("flood", 1000))
		data := p.addRaw(t, "tiny")
		body := fmt.Sprintf(`{"cid":%q,"meta":{"a":%q}}`, data, strings.Repeat("a", 16_000))
		last := ""
		for range 65 { // 1 MiB
			last = a.do("POST /pins", body, 202).RequestID
		}
		if got := a.do("POST /pins", body, 409); got.Error.Reason != "INSUFFICIENT_FUNDS" {
			t.Errorf("answer = %+v, want the reason INSUFFICIENT_FUNDS", got)
		}
		a.do("DELETE /pins/"+last, "", 202)
		a.do("POST /pins", body, 202)
	})

	t.Run("incomplete data counts", func(t *testing.T) {
		a := p.account(t, api.PinningToken("incomplete", 1000))
		lacksAFile := func(text string) string {
			folder := merkledag.NodeWithData([]byte{8, 1})
			check(t, folder.SetCidBuilder(merkledag.V1CidPrefix()))
			check(t, folder.AddRawLink("here", &ipld.Link{Cid: cid.MustParse(p.addRaw(t, strings.Repeat(text, 600))), Size: 600}))
			check(t, folder.AddRawLink("missing", &ipld.Link{Cid: cid.MustParse(rawCID("missing " + text)), Size: 9}))
			p.addRaw(t, string(folder.RawData())) // the node stores a block under its hash
			return folder.Cid().String()
		}

		a.pin("", lacksAFile("a"), "a")
		a.pin("", lacksAFile("b"), "b")
		kubotest.Eventually(t, testTimeout, "one of them has failed", func() error {
			if names := a.names("status=failed"); len(names) != 1 {
				return fmt.Errorf("failed: %q", names)
			}
			return nil
		})
	})

	t.Run("quota", func(t *testing.T) {
		a := p.account(t, api.PinningToken("limited", 1000))
		x := strings.Repeat("x", 600)
		y := strings.Repeat("y", 600)
		z := strings.Repeat("z", 600)
		first := a.pin("", p.addRaw(t, x), "x")
		a.await(first, "pinned")
		a.do("DELETE /pins/"+a.pin("", rawCID(x), "x counts once"), "", 202)
		late := a.pin("", rawCID(y), "size not known yet")
		p.addRaw(t, y)
		p.awaitNoPin(t, "limited", rawCID(y)) // although the client does not ask
		if got := a.await(late, "failed"); !strings.Contains(got.Info["status_details"], "quota") {
			t.Errorf("answer = %+v, want status_details about the quota", got)
		}

		full := p.account(t, api.PinningToken("full", 600))
		full.await(full.pin("", rawCID(x), "x"), "pinned")
		if got := full.do("POST /pins", fmt.Sprintf(`{"cid":%q}`, rawCID("more")), 409); got.Error.Reason != "INSUFFICIENT_FUNDS" {
			t.Errorf("answer = %+v, want the reason INSUFFICIENT_FUNDS", got)
		}

		a.await(a.pin(first, p.addRaw(t, z), "z in place of x"), "pinned")
		p.awaitNoPin(t, "limited", rawCID(x))
	})
}

func TestPinFiltersAndErrors(t *testing.T) {
	t.Parallel()
	p := startRESTPeer(t, "")
	a := p.account(t, api.PinningToken("lister", 0))
	data := p.addRaw(t, "data")
	for _, name := range []string{"Ärger", "ärger", "ÄrgerX", "b"} {
		a.await(a.pin("", data, name), "pinned")
	}

	last := a.do("POST /pins", fmt.Sprintf(`{"cid":%q,"name":"missing","meta":{"app":"x","v":"1"}}`, rawCID("missing")), 202)
	second := a.do("GET /pins?limit=2", "", 200)
	if second.Count != 4 {
		t.Errorf("count %d, want 4", second.Count)
	}

	name := "name=" + url.QueryEscape("Ärger")
	for query, want := range map[string]string{
		"":                      "b ÄrgerX ärger Ärger",
		"status=queued,pinning": "missing",
		name:                    "Ärger",
		name + "&limit=1001":    "Ärger",
		anyStatus + "&cid=ipfs://" + last.Pin.CID: "missing",
		name + "&match=iexact":                    "ärger Ärger",
		name + "&match=partial":                   "ÄrgerX Ärger",
		name + "&match=ipartial":                  "ÄrgerX ärger Ärger",
		"before=" + second.Results[1].Created:     "ärger Ärger",
		"after=" + second.Results[1].Created:      "b",
		anyStatus + "&cid=" + last.Pin.CID:        "missing",
		anyStatus + `&meta={"app":"x"}`:           "missing",
		anyStatus + `&meta={"app":"x","v":""}`:    "",
	} {
		if got := a.names(query); got != want {
			t.Errorf("%s: %q, want %q", query, got, want)
		}
	}

	for _, query := range []string{"limit=0", "limit=many", "status=done", "match=like", "cid=x", "before=today", "after=1", "meta=x", "colour=red"} {
		filter, _, _ := strings.Cut(query, "=")
		if got := a.do("GET /pins?"+query, "", 400).Error; !strings.Contains(got.Details, filter) {
			t.Errorf("%s: error = %+v, want details that name the filter", query, got)
		}
	}

	for _, field := range []string{`"cid":"x"`, `"name":1`, `"name":"` + strings.Repeat("n", 256) + `"`, `"origins":["/ip4/192.0.2.1/tcp/1"]`, `"meta":{"a":1}`,
		`"meta":{"a":"` + strings.Repeat("m", 20000) + `"}`, `"colour":"red"`} {
		if got := a.do("POST /pins", fmt.Sprintf(`{"cid":%q,%s}`, data, field), 400).Error; !strings.Contains(got.Details, strings.Split(field, `"`)[1]) {
			t.Errorf("%.50s: error = %+v, want details that name the field", field, got)
		}
	}

	a.pin("", data, strings.Repeat("€", 255))
	a.do("PUT /pins", "", 405)

	reader := p.account(t, api.Token{Note: "reader", Scopes: []string{"read"}})
	if got := reader.do("POST /pins", "{}", 403).Error; !strings.Contains(got.Details, "needs scope psa or pin") {
		t.Errorf("too weak: %+v", got)
	}
	if status, _ := (&restPeer{rest: p.rest, token: a.Text}).call(t, "GET /allocations", ""); status != 403 {
		t.Errorf("the token at the REST API: %d", status)
	}

	check(t, restclient.New(p.rest, p.token).RevokeToken(t.Context(), a.ID))
	if got := a.do("GET /pins", "", 401).Error; !strings.Contains(got.Details, "revoked token") {
		t.Errorf("revoked: %+v", got)
	}
	if _, body := (&restPeer{rest: p.rest, token: a.Text}).call(t, "GET /id", ""); !strings.Contains(body, "revoked token") {
		t.Errorf("revoked, at the REST API: %s", body)
	}
}
