package httpapi

import (
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// TestMalformed checks that an invalid request gets status 400 and changes nothing. The
// error must name the parameter, its value and the possible values.
func TestMalformed(t *testing.T) {
	s := serve(t, Config{})
	good := "/pins/" + testCID("x").String()
	for _, row := range []struct {
		method, path string
		says         []string
	}{
		{"POST", "/pins/nonsense", []string{"cid", `"nonsense"`}},
		{"DELETE", "/pins/Qm", []string{"cid", `"Qm"`}},
		{"GET", "/pins/bafynope", []string{"cid", "bafynope"}},
		{"GET", "/allocations/x", []string{"cid", `"x"`}},
		{"POST", "/pins/x/recover", []string{"cid", `"x"`}},
		{"POST", "/pins/ipfs/x/y", []string{"cid", `"ipfs/x/y"`}},
		{"GET", "/data/x/y", []string{"cid", `"x/y"`}},
		{"DELETE", "/peers/x", []string{"peer ID", `"x"`}},
		{"POST", good + "?replicaton=3", []string{`"replicaton"`, "replication-max"}},
		{"POST", good + "?replication=three", []string{"replication", `"three"`, "whole number"}},
		{"POST", good + "?replication-min=3&replication-max=2", []string{"replication-min", "3..2"}},
		{"POST", good + "?replication=99999999999", []string{"replication", "99999999999"}},
		{"POST", good + "?replication=-2", []string{"only the policy"}},
		{"POST", good + "?mode=deep", []string{"mode", `"deep"`, "recursive or direct"}},
		{"POST", good + "?name=a&name=b", []string{"name", "2 times"}},
		{"POST", good + "?name=" + strings.Repeat("x", 201), []string{"name", "200 letters", "200"}},
		{"POST", good + "?name=%ff", []string{"name", "UTF-8"}},
		{"POST", good + "?name=%zz", []string{"query", "%zz"}},
		{"POST", good + "?owner=" + strings.Repeat("x", 65), []string{"owner", "64 letters", "64"}},
		{"POST", good + "?user-allocations=bob", []string{"user-allocations", `"bob"`, "peer IDs"}},
		{"POST", good + "?expire-at=tomorrow", []string{"expire-at", `"tomorrow"`, "2027-"}},
		{"POST", good + "?expire-at=2001-01-01T00:00:00Z", []string{"expire-at", "2001", "future"}},
		{"POST", good + "?expire-in=1ms", []string{"expire-in", `"1ms"`, "1s"}},
		{"POST", good + "?expire-in=soon", []string{"expire-in", `"soon"`}},
		{"POST", good + "?meta-=x", []string{`"meta-"`}},
		{"POST", good + "?tags=a%20b", []string{"tag", `"a b"`}},
		{"POST", good + "?pin-update=y", []string{"pin-update", `"y"`}},
		{"POST", good + "?unpin=true", []string{"unpin", "pin-update"}},
		{"POST", good + "?priority=urgent", []string{"priority", `"urgent"`, "high, normal or bulk"}},
		{"GET", "/queue?limit=-1", []string{"limit", `"-1"`}},
		{"POST", good + "?wait=pinned:0", []string{"wait", "pinned:0", "seen:N"}},
		{"POST", good + "?wait=forever", []string{"wait", `"forever"`}},
		{"POST", good + "?wait=pinned&wait-timeout=long", []string{"wait-timeout", `"long"`}},
		{"GET", good + "?wait=seen:2", []string{"wait", "pinned:N", "only for copies"}},
		{"GET", "/pins?filter=pined", []string{"filter", `"pined"`, "pinned"}},
		{"GET", "/pins?local=maybe", []string{"local", `"maybe"`, "true or false"}},
		{"GET", "/pins?cids=x", []string{"cids", `"x"`}},
		{"GET", "/pins?limt=3", []string{`"limt"`, "filter"}},
		{"GET", "/allocations?filter=pins", []string{"filter", `"pins"`, "shard-pin"}},
		{"GET", "/id?x=1", []string{`"x"`, "no parameters"}},
		{"GET", "/data/" + testCID("x").String() + "?format=zip", []string{"format", `"zip"`, "tar"}},
		{"POST", "/add?cid-version=2", []string{"cid-version", `"2"`, "0 to 1"}},
		{"POST", "/add?hash=md5", []string{"hash", `"md5"`, "sha2-256"}},
		{"POST", "/add?layout=flat", []string{"layout", "balanced"}},
		{"POST", "/add?format=zip", []string{"format", "unixfs", "car"}},
		{"POST", "/add?format=car&only-hash=true", []string{"format", "only-hash"}},
		{"POST", "/add?no-pin=maybe", []string{"no-pin"}},
		{"POST", "/add?shard=true", []string{"shard"}},
		{"POST", "/add?nocopy=true", []string{"nocopy"}},
		{"POST", "/add?pin=maybe", []string{"pin"}},
		{"POST", "/add?raw-leaves=2", []string{"raw-leaves", `"2"`}},
		{"POST", "/add?name=" + strings.Repeat("x", 201), []string{"name", "200 letters"}},
	} {
		code, _, p := ask(t, http.DefaultClient, row.method, s.tcp+row.path, "Authorization: Bearer admin", "User-Agent: pinfold")
		if code != 400 || p.Type != "invalid" {
			t.Errorf("%s %.80s: %d %s, want 400", row.method, row.path, code, p.Message)
		}
		for _, word := range row.says {
			if !strings.Contains(p.Message+p.Hint, word) {
				t.Errorf("%s %.80s: %q does not say %q", row.method, row.path, p.Message, word)
			}
		}
	}

	if s.count() != 0 {
		t.Errorf("%d changes", s.count())
	}
}

func TestBadBodies(t *testing.T) {
	s := serve(t, Config{})
	form := "multipart/form-data; boundary=b"
	for _, row := range []struct {
		name, path, kind, body string
		code                   int
	}{
		{"no kind", "/cluster/join", "", `{"invite":"x"}`, 415},
		{"form to JSON", "/cluster/join", "application/x-www-form-urlencoded", "invite=x", 415},
		{"not JSON", "/cluster/join", "application/json", "invite", 400},
		{"unknown field", "/cluster/join", "application/json", `{"invite":"x","gve":1}`, 400},
		{"wrong type", "/cluster/join", "application/json", `{"invite":"x","give":"1TB"}`, 400},
		{"two values", "/cluster/join", "application/json", `{"invite":"x"}{}`, 400},
		{"too large", "/cluster/join", "application/json", `{"invite":"` + strings.Repeat("x", maxBody) + `"}`, 413},
		{"add without a form", "/add", "text/plain", "x", 415},
		{"add without a boundary", "/add", "multipart/form-data", "x", 415},
		{"add with an empty body", "/add", form, "", 400},
		{"add broken off in a file", "/add", form, "--b\r\nContent-Disposition: form-data; name=\"f\"; filename=\"x\"\r\n\r\nabc", 400},
	} {
		r, err := http.NewRequest("POST", s.tcp+row.path, strings.NewReader(row.body))
		if err != nil {
			t.Fatal(err)
		}

		r.Header.Set("Authorization", "Bearer admin")
		r.Header.Set("Content-Type", row.kind)
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatalf("%s: send the request: %v", row.name, err)
		}

		body, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode != row.code {
			t.Errorf("%s: %d %s, want %d", row.name, resp.StatusCode, body, row.code)
		}
	}

	if s.joined != "" {
		t.Error("joined something")
	}
}

func TestPinOptionsAreRead(t *testing.T) {
	s := &Server{deps: Deps{Daemon: newFake()}, now: func() time.Time { return time.Unix(1.8e9, 0) }}
	for _, row := range []struct {
		query string
		want  pinset.Pin
	}{
		{"", pinset.Pin{}},
		{"replication-min=0&replication-max=0&name=&mode=recursive&shard-size=0&user-allocations=", pinset.Pin{}}, // query that ipfs-cluster-ctl sends
		{"replication=3", pinset.Pin{Replication: pinset.Replication{Min: 3, Max: 3}}},
		{"replication=-1", pinset.Pin{Replication: pinset.Replication{Min: -1, Max: -1}}},
		{"replication-min=1", pinset.Pin{Replication: pinset.Replication{Min: 1, Max: 3}}},
		{"replication-min=2&replication-max=5", pinset.Pin{Replication: pinset.Replication{Min: 2, Max: 5}}},
		{"name=a+b%26&mode=direct", pinset.Pin{Name: "a b&", Mode: pinset.Direct}},
		{"expire-in=2h", pinset.Pin{ExpireAt: s.now().UTC().Add(2 * time.Hour)}},
		{"meta-a=1&meta-b-c=", pinset.Pin{Metadata: map[string]string{"a": "1", "b-c": ""}}},
		{"tags=ssd,eu", pinset.Pin{Tags: []string{"eu", "ssd"}}},
	} {
		got, err := optionsOf(s, row.query)
		if diff := cmp.Diff(row.want, got, same); diff != "" || err != nil {
			t.Errorf("%s: %v (-want +got)\n%s", row.query, err, diff)
		}
	}
}

// With merge=true, the options in a request are applied to those of the existing pin.
func TestOnlyNamedOptionsChange(t *testing.T) {
	old := pinset.Pin{Name: "holiday", Replication: pinset.Replication{Min: 1, Max: 4}, Tags: []string{"ssd"}, Include: []peer.ID{testPeer("bob")},
		Metadata: map[string]string{"k": "v"}, Priority: pinset.PriorityHigh, ExpireAt: time.Now().Add(time.Hour).UTC().Truncate(time.Second), Mode: pinset.Direct}
	for raw, change := range map[string]func(p *pinset.Pin){
		"":                  func(*pinset.Pin) {},
		"name=":             func(p *pinset.Pin) { p.Name = "" },
		"tags=":             func(p *pinset.Pin) { p.Tags = nil },
		"user-allocations=": func(p *pinset.Pin) { p.Include = nil },
		"priority=":         func(p *pinset.Pin) { p.Priority = pinset.PriorityNormal },
		"expire-in=0":       func(p *pinset.Pin) { p.ExpireAt = time.Time{} },
		"replication=0":     func(p *pinset.Pin) { p.Replication = pinset.Replication{} },
		"replication-max=5": func(p *pinset.Pin) { p.Replication.Max = 5 },
		"mode=recursive":    func(p *pinset.Pin) { p.Mode = pinset.Recursive },
		"meta-a=b":          func(p *pinset.Pin) { p.Metadata = map[string]string{"a": "b"} },
	} {
		want := old
		change(&want)

		c := &call{s: &Server{now: time.Now}, daemon: newFake(), params: params{query(t, "merge=true&"+raw)}}
		got, err := c.withOptions(old)
		if diff := cmp.Diff(want, got, same); diff != "" || err != nil {
			t.Errorf("%q: %v (-want +got)\n%s", raw, err, diff)
		}
	}
}

// A client of ipfs-cluster always sends user-allocations, also if its user has named nobody.
func TestEmptyAllocationsOfIPFSClusterKeepTheChosenMembers(t *testing.T) {
	s := serve(t, Config{})
	ask(t, http.DefaultClient, "POST", s.tcp+"/pins/"+testCID("x").String()+"?name=new&user-allocations=", "Authorization: Bearer admin")

	old := pinset.Pin{CID: testCID("x"), Include: []peer.ID{testPeer("bob")}}
	p := old
	if err := s.pinner.request.Options(&p, old); err != nil || !slices.Equal(p.Include, old.Include) {
		t.Errorf("members = %v (%v), want %v", p.Include, err, old.Include)
	}
}

// optionsOf returns a pin with the options in a query.
func optionsOf(s *Server, raw string) (_ pinset.Pin, err error) {
	defer catchInvalidRequest(&err)
	c := &call{s: s, route: route{query: pinQuery}, r: &http.Request{URL: &url.URL{RawQuery: raw}}, daemon: s.deps.Daemon}
	if err := c.readParams(); err != nil {
		return pinset.Pin{}, err
	}
	c.params.waitGoal()
	return c.withOptions(pinset.Pin{})
}

// FuzzPinQuery checks that every query results in a valid pin or in an error of
// KindInvalid.
func FuzzPinQuery(f *testing.F) {
	for _, q := range []string{"", "name=x&mode=direct", "replication=3&tags=a,b", "meta-k=v&expire-in=1h", "origins=/ip4/1.2.3.4/tcp/1/p2p/" + testPeer("a").String(),
		"user-allocations=" + testPeer("a").String(), "wait=seen:2,pinned&wait-timeout=1s", "name=%ff", "replication-min=-1&replication-max=-1"} {
		f.Add(q)
	}

	server := &Server{deps: Deps{Daemon: newFake()}, now: func() time.Time { return time.Unix(1.8e9, 0) }}
	f.Fuzz(func(t *testing.T, raw string) {
		p, err := optionsOf(server, raw)
		if err == nil {
			p.CID = testCID("x")
			_, err = p.Encode()
		}
		if err != nil && pinset.KindOf(err) != pinset.KindInvalid {
			t.Fatalf("%q: %v is %s", raw, err, pinset.KindOf(err).Info().Name)
		}
	})
}
