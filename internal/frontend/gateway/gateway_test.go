package gateway

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/frontend/fileview"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// site is a gateway on a fake cluster, which has pinned the folder "holiday". The members' nodes
// also have a private file.
type site struct {
	*Gateway
	makers
	t                              *testing.T
	holiday, beach, diary, private cid.Cid

	mu      sync.Mutex
	data    map[cid.Cid][]byte
	pins    map[cid.Cid]pinset.Pin
	records map[string][]byte
	policy  identity.Policy
	now     time.Time
	charged int // bytes that have counted against the upload limit
	reads   []string
}

func newSite(t *testing.T, change ...func(*Config)) *site {
	s := &site{t: t, data: map[cid.Cid][]byte{}, pins: map[cid.Cid]pinset.Pin{}, records: map[string][]byte{}, now: time.Unix(1_800_000_000, 0)}
	s.makers = makers{authors: map[string]peer.ID{}}
	s.beach, s.diary, s.private = s.file("sand and sea"), s.file("dear diary"), s.file("tax return")
	s.holiday = s.folder(map[string]cid.Cid{"beach.txt": s.beach, "diary.txt": s.diary})
	s.pins[s.holiday] = pinset.Pin{CID: s.holiday, Name: "holiday", Mode: pinset.Recursive}
	cfg := Config{Listen: "127.0.0.1:0", Public: true, NewestClear: newestCleared, State: s, Members: s, Blocks: s, Log: slog.New(slog.DiscardHandler),
		Self: "alice", Clock: func() time.Time { return s.now },
		IsLeaf:    func(c cid.Cid) bool { return c.Type() == cid.Raw },
		IsPublic:  func(context.Context, cid.Cid) bool { return false },
		SharePort: SharePortConfig{FreeAddress: func() string { return "0.0.0.0:0" }, Save: func(string) error { return nil }},
		LocalIP:   func() string { return "127.0.0.1" },
		NoteRead:  func(path string) { s.reads = append(s.reads, path) },
		Newest: func(_ context.Context, name string) (cid.Cid, error) {
			return map[string]cid.Cid{"/ipns/example.org": s.holiday}[name], nil
		}}

	for _, f := range change {
		f(&cfg)
	}
	var err error
	if s.Gateway, err = New(cfg); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { s.Close() })
	return s
}

// withoutSharePort is for a test in virtual time, which a real port would stop.
func withoutSharePort(c *Config) { c.SharePort.IsClosed = true }

func (s *site) store(n ipld.Node) cid.Cid {
	s.data[pinset.V1(n.Cid())] = n.RawData()
	return pinset.V1(n.Cid())
}

func (s *site) file(text string) cid.Cid { return s.store(merkledag.NewRawNode([]byte(text))) }

func (s *site) folder(entries map[string]cid.Cid) cid.Cid {
	dir := unixfs.EmptyDirNode()
	for name, c := range entries {
		if err := dir.AddRawLink(name, &ipld.Link{Cid: c}); err != nil {
			s.t.Fatal(err)
		}
	}
	return s.store(dir)
}

func (s *site) GetOrRebuild(_ context.Context, c cid.Cid) ([]byte, error) {
	if data, ok := s.data[pinset.V1(c)]; ok {
		return data, nil
	}
	return nil, pinset.NotFound("no member has %s", c)
}

func (s *site) GetShared(ctx context.Context, c cid.Cid) ([]byte, error) {
	return s.GetOrRebuild(ctx, c)
}

func (s *site) WaitToSend(_ context.Context, bytes int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.charged += bytes
	return nil
}

func (s *site) PinsOf(_ context.Context, c cid.Cid) ([]pinset.Pin, error) {
	if p, ok := s.pins[pinset.V1(c)]; ok {
		return []pinset.Pin{p}, nil
	}
	return nil, nil
}

func (s *site) Pins(context.Context, string) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		for _, p := range s.pins {
			if !yield(p, nil) {
				return
			}
		}
	}
}

func (s *site) Records(_ context.Context, prefix string) (map[string][]byte, error) {
	found := maps.Clone(s.records)
	maps.DeleteFunc(found, func(key string, _ []byte) bool { return !strings.HasPrefix(key, prefix) })
	return found, nil
}

func (s *site) Policy() identity.Policy { return s.policy }
func (s *site) CheckWriter() error      { return nil }

func (s *site) Commit(_ context.Context, ops ...pinset.Op) (id pinset.ChangeID, _ error) {
	for _, op := range ops {
		s.authors[op.Key] = s.cfg.Self
		s.records[op.Key] = op.Value
		if op.Value == nil {
			delete(s.records, op.Key)
		}
	}
	return id, nil
}

// reader changes a local request.
type reader func(*http.Request, *httpserver.Rules)

func member(*http.Request, *httpserver.Rules)           {}
func stranger(_ *http.Request, rules *httpserver.Rules) { rules.Remote = true }

func (s *site) expect(who reader, path string, status int, text string) *httptest.ResponseRecorder {
	s.t.Helper()
	w := httptest.NewRecorder()
	r := httptest.NewRequest("GET", "http://127.0.0.1:8081"+path, nil)
	rules := httpserver.Rules{Socket: true} // the request has no connection whose user the system could name
	who(r, &rules)
	s.newHandler(rules).ServeHTTP(w, r)
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		s.t.Errorf("%s: got %d %.200q, want %d %q", path, w.Code, w.Body, status, text)
	}
	if csp := w.Header().Get("Content-Security-Policy"); !strings.HasPrefix(csp, "sandbox ") || strings.Contains(csp, "same-origin") {
		s.t.Errorf("%s: the policy %q is no sandbox", path, csp)
	}
	return w
}

func (s *site) share(path string, seconds uint32) Share {
	s.t.Helper()
	made, err := s.AddShare(s.t.Context(), ShareRequest{Path: path, ExpireIn: &seconds})
	if err != nil {
		s.t.Fatal(err)
	}
	return made.Shares[0]
}

// storedLink writes the record of a link that has the CID in place of a key.
func (s *site) storedLink(c cid.Cid, seconds uint32) Share {
	r := record{Root: recordID(s.holiday), Name: "holiday", Dir: c == s.holiday, Expire: s.endAfter(seconds)}
	op, _ := records.Set(s.ownID(r, c), r)
	_, _ = s.Commit(s.t.Context(), op)
	return madeShare{record: r, cid: c}.share("", true)
}

func at(c cid.Cid, below string) string { return "/ipfs/" + c.String() + below }

func TestMembersReadAllPinsAndNothingElse(t *testing.T) {
	s := newSite(t)
	w := s.expect(member, at(s.holiday, "/beach.txt"), 200, "sand and sea")
	if got := w.Header().Get("Access-Control-Allow-Origin"); got != "" {
		t.Errorf("websites from %q can read a file that is only for members", got)
	}

	s.expect(member, at(s.holiday, "/"), 200, "diary.txt")
	s.expect(member, at(s.diary, ""), 200, "dear diary") // the listing links to it
	s.expect(member, at(s.holiday, "?format=car"), 200, "dear diary")
	s.expect(func(r *http.Request, _ *httpserver.Rules) { r.Header.Set("Range", "bytes=9-") }, at(s.holiday, "/beach.txt"), 206, "sea")
	s.expect(member, at(s.private, ""), 404, notServed)
	s.expect(member, at(s.holiday, "/../"+s.private.String()), 404, notServed)
	s.expect(member, "/ipfs/nonsense", 400, "typing error")
	if len(s.reads) != 3 || s.charged != 0 {
		t.Errorf("counted the reads %q and %d bytes of upload, want 3 reads and no upload", s.reads, s.charged)
	}

	delete(s.data, s.beach)
	s.expect(member, at(s.holiday, "/beach.txt"), 504, "try again later")
	delete(s.pins, s.holiday)
	s.expect(member, at(s.diary, ""), 404, notServed)
}

func TestNoEncodingIsGuessed(t *testing.T) {
	for _, tc := range []struct{ name, text, preview string }{
		{"UTF-8", "Grüße €", "Grüße €"},
		{"UTF-8 with a mark", "\xef\xbb\xbfGrüße €", "Grüße €"},
		{"ANSI", "M\xfcller", "M\ufffdller"},
		{"UTF-16", "\xff\xfeG\x00r\x00\xfc\x00\xdf\x00e\x00 \x00\xac\x20", "Grüße €"},
	} {
		var preview fileview.Content
		if err := preview.ReadText(strings.NewReader(tc.text)); preview.Text != tc.preview || err != nil {
			t.Errorf("%s: the preview is %q: %v", tc.name, preview.Text, err)
		}

		s := newSite(t)
		folder := s.folder(map[string]cid.Cid{"letter.txt": s.file(tc.text)})
		s.pins[folder] = pinset.Pin{CID: folder, Mode: pinset.Recursive}
		s.expect(member, at(folder, "/letter.txt"), 200, tc.text)
	}
}

func TestRangeFromTheEndCanExceedTheFile(t *testing.T) {
	s := newSite(t)
	inline := cid.MustParse("bafkqablimvwgy3y")
	s.pins[inline] = pinset.Pin{CID: inline, Mode: pinset.Recursive}
	last := func(n string) reader {
		return func(r *http.Request, _ *httpserver.Rules) { r.Header.Set("Range", "bytes=-"+n) }
	}

	s.expect(last("1000"), at(s.holiday, "/beach.txt"), 206, "sand and sea")
	s.expect(last("1000"), at(inline, ""), 206, "hello")
	s.expect(last("3"), at(s.holiday, "/beach.txt"), 206, "sea")
}

func TestFileInsideAPinIsServedByItsOwnCID(t *testing.T) {
	s := newSite(t)
	s.expect(stranger, at(s.beach, ""), 404, notServed)
	s.expect(member, at(s.beach, ""), 200, "sand and sea")
	s.expect(stranger, at(s.beach, ""), 404, notServed)
	s.policy.Public = true
	s.expect(stranger, at(s.diary, ""), 200, "dear diary")
	s.expect(stranger, at(s.private, ""), 404, notServed)

	next := s.folder(map[string]cid.Cid{"2026": s.folder(map[string]cid.Cid{"beach.txt": s.beach})})
	s.pins = map[cid.Cid]pinset.Pin{next: {CID: next, Mode: pinset.Recursive}}
	s.expect(stranger, at(s.beach, ""), 404, notServed) // nobody can cause one search after another
	s.now = s.now.Add(searchEvery)
	s.expect(stranger, at(s.beach, ""), 200, "sand and sea")
	s.expect(stranger, at(s.diary, ""), 404, notServed)
}

func TestReadsByOtherWebsitesDoNotCount(t *testing.T) {
	for dest, want := range map[string]int{"image": 0, "empty": 0, "iframe": 0, "document": 1} {
		s := newSite(t)
		s.expect(func(r *http.Request, _ *httpserver.Rules) {
			r.Header.Set("Sec-Fetch-Site", "cross-site")
			r.Header.Set("Sec-Fetch-Dest", dest)
		}, at(s.holiday, "/beach.txt"), 200, "sand")
		if len(s.reads) != want {
			t.Errorf("%s: counted the reads %q, want %d", dest, s.reads, want)
		}
	}
}

func TestDirectPinOpensOnlyItsBlock(t *testing.T) {
	s := newSite(t)
	s.pins[s.holiday] = pinset.Pin{CID: s.holiday, Mode: pinset.Direct}
	s.expect(member, at(s.holiday, "?format=raw"), 200, "beach.txt")
	s.expect(member, at(s.holiday, "/beach.txt"), 404, "")
	s.expect(member, at(s.beach, ""), 404, notServed)
}

func TestForwardedRequestsAreNotLocal(t *testing.T) {
	for name, who := range map[string]reader{
		"other address":          stranger,
		"reverse proxy":          func(r *http.Request, _ *httpserver.Rules) { r.Header.Set("X-Forwarded-For", "127.0.0.1") },
		"foreign host":           func(r *http.Request, _ *httpserver.Rules) { r.Host = "evil.example.org:8081" },
		"nginx without settings": func(r *http.Request, _ *httpserver.Rules) { r.ProtoMinor = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.expect(member, at(s.holiday, "/"), 200, "")
			for _, path := range []string{at(s.holiday, "/"), at(s.beach, ""), "/ipns/example.org/"} {
				s.expect(who, path, 404, notServed)
			}
		})
	}

	s := newSite(t, func(c *Config) { c.URL = "https://files.example.org" })
	s.expect(member, at(s.holiday, "/"), 404, notServed)
	s = newSite(t, func(c *Config) { c.HasProxy = true })
	s.expect(member, at(s.holiday, "/"), 404, notServed)
}

func TestPublicClusterServesStrangersWithinTheUploadLimit(t *testing.T) {
	s := newSite(t)
	s.policy.Public = true
	w := s.expect(stranger, at(s.holiday, "/"), 200, "beach.txt")
	if s.charged < w.Body.Len() || len(s.reads) > 0 {
		t.Errorf("counted %d of %d bytes, and the reads %q", s.charged, w.Body.Len(), s.reads)
	}

	s.expect(stranger, at(s.private, ""), 404, notServed)
	if to := s.expect(stranger, "/ipns/example.org/beach.txt", 302, "").Header().Get("Location"); to != at(s.holiday, "/beach.txt") {
		t.Errorf("the followed name leads to %q", to)
	}

	s.expect(stranger, "/ipns/other.example.org", 404, notServed)
	s.cfg.Public = false
	s.expect(stranger, at(s.holiday, "/"), 404, notServed)
}

func TestSharingOneFileGivesAwayNothingElse(t *testing.T) {
	s := newSite(t)
	link := s.share(s.holiday.String()+"/beach.txt", 0)
	w := s.expect(stranger, link.Path, 200, "sand and sea")
	if told := fmt.Sprint(link.URL, w.Header()); strings.Contains(told, s.holiday.String()) || strings.Contains(told, "holiday") || strings.Contains(told, "public") {
		t.Errorf("the link and its response tell %s", told)
	}

	for _, path := range []string{at(s.holiday, "/"), at(s.holiday, "/beach.txt"), at(s.diary, ""), at(s.beach, "/../"+s.diary.String()), at(s.beach, "/%2e%2e/"+s.diary.String())} {
		s.expect(stranger, path, 404, notServed)
	}
	if _, err := s.AddShare(t.Context(), ShareRequest{Path: s.private.String()}); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("sharing a file that is not pinned: %v", err)
	}
	if _, err := s.AddShare(t.Context(), ShareRequest{Path: s.private.String() + "/a.jpg"}); !strings.Contains(fmt.Sprint(err), "no longer has this version") {
		t.Errorf("sharing from a version that was removed: %v", err)
	}
}

func TestLinksEnd(t *testing.T) {
	for name, end := range map[string]func(*site){
		"expired":  func(s *site) { s.now = s.now.Add(time.Hour) },
		"removed":  func(s *site) { _ = s.RemoveShare(t.Context(), s.holiday) },
		"unpinned": func(s *site) { delete(s.pins, s.holiday) },
		"isolated": func(s *site) { s.policy.Isolated = true },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			link := s.share(s.holiday.String(), 3600)
			s.expect(stranger, link.Path+"diary.txt", 200, "dear diary")
			s.expect(stranger, at(s.holiday, "/"), 404, notServed)
			s.expect(stranger, at(s.diary, ""), 404, notServed)
			end(s)
			s.expect(stranger, link.Path, 404, notServed)
			s.expect(member, link.Path, 404, notServed)
		})

		t.Run(name+" with a CID", func(t *testing.T) {
			s := newSite(t)
			link := s.storedLink(s.holiday, 3600)
			s.expect(visitor, link.Path, 200, "Download all")
			s.expect(stranger, link.Path, 200, "diary.txt")
			s.expect(stranger, at(s.diary, ""), 200, "dear diary")
			end(s)
			s.expect(stranger, link.Path, 404, notServed)
			s.expect(stranger, at(s.diary, ""), 404, notServed)
		})
	}
}

func TestStrangersCannotListHugeFolders(t *testing.T) {
	s := newSite(t)
	v := &visit{g: s.Gateway}
	v.links.Store(maxListed + 1)
	dir, err := s.block(t.Context(), s.holiday, true)
	if err != nil {
		t.Fatal(err)
	}
	if v.noteLinks(dir) == nil {
		t.Error("a listing can grow without a limit")
	}
}

func TestTakenPortIsOnlyAFinding(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()

	s := newSite(t, func(c *Config) { c.Listen = other.Addr().String() })
	if found := s.Health(); len(found) != 1 || found[0].Severity != health.Info {
		t.Errorf("findings: %+v", found)
	}
	if r := s.reach(); r.Audience != Nobody || !strings.Contains(r.Missing, "another program") {
		t.Errorf("reach: %+v", r)
	}

	other.Close()
	if s.open() == nil || s.Health() != nil {
		t.Errorf("the port is free, and the findings are %+v", s.Health())
	}
}

func TestTakenPortIsAnAlarmIfOthersUseTheGateway(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	s := newSite(t, func(c *Config) { c.Listen, c.URL = other.Addr().String(), "https://example.org" })
	alarm := healthtest.Raised(t, "gateway-port", s.Health())

	other.Close()
	s.open()
	alarm.Ended(s.Health())
}

func TestReachSaysWhoCanOpenALink(t *testing.T) {
	for _, row := range []struct {
		addr, configured, url string
		want                  Audience
	}{
		{"", "https://example.org", "", Nobody},
		{"127.0.0.1:8081", "", "http://127.0.0.1:8081", Computer},
		{"[::]:8081", "", "http://192.168.1.5:8081", Network},
		{"100.70.1.1:8081", "", "http://100.70.1.1:8081", Network},
		{"[::]:8081", "http://nas.local:8081", "http://nas.local:8081", Network},
		{"11.0.0.7:8081", "", "http://11.0.0.7:8081", Internet},
		{"127.0.0.1:8081", "https://example.org", "https://example.org", Internet},
	} {
		r := reachOf(row.addr, row.configured, func() string { return "192.168.1.5" })
		if r.Audience != row.want || r.URL != row.url || (r.Advice == "") != (row.want == Internet) {
			t.Errorf("%+v: got %+v", row, r)
		}
	}
}

func (*site) CheckPinset() error { return nil }

// newestCleared is Config.NewestClear for items without records of withdrawals.
func newestCleared(_ context.Context, versions []pinset.Pin) (pinset.Pin, error) {
	return pinset.NewestCleared(versions), nil
}
