package gateway

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

func (s *site) shareLatest(q ShareRequest) Share {
	s.t.Helper()
	q.Latest = true
	made, err := s.AddShare(s.t.Context(), q)
	if err != nil {
		s.t.Fatal(err)
	}
	return made.Shares[0]
}

func (s *site) symlink(target string) cid.Cid {
	data, _ := unixfs.SymlinkData(target)
	return s.store(merkledag.NodeWithData(data))
}

func strangerWith(header http.Header) reader {
	return func(r *http.Request, rules *httpserver.Rules) {
		stranger(r, rules)
		r.Header = header
	}
}

func TestLatestLinkShowsTheNewestVersionAndOpensNoCID(t *testing.T) {
	s := newSite(t)
	folder := s.shareLatest(ShareRequest{Path: s.holiday.String()})
	file := s.shareLatest(ShareRequest{Path: s.holiday.String() + "/beach.txt"})
	s.expect(stranger, folder.Path+"beach.txt", 200, "sand and sea")

	first := s.pins[s.holiday]
	rain := s.file("rain")
	second := s.replace(s.holiday, map[string]cid.Cid{"beach.txt": rain})
	s.pins[s.holiday] = first

	s.expect(stranger, file.Path, 200, "rain")
	s.expect(stranger, folder.Path, 200, `href="./beach.txt"`)
	s.expect(strangerWith(http.Header{"Accept": {"text/html"}}), folder.Path, 200, "Download all")
	s.expect(stranger, strings.TrimSuffix(folder.Path, "/"), 301, folder.Path)
	s.expect(stranger, folder.Path+"diary.txt", 404, "no such file")
	for _, c := range []cid.Cid{second, rain, folder.CID} {
		s.expect(stranger, at(c, ""), 404, notServed)
	}

	s.policy.Public = true
	if h := s.expect(stranger, file.Path, 200, "rain").Header(); !strings.Contains(h.Get("Cache-Control"), "no-store") {
		t.Errorf("a cache may keep the file: %v", h)
	}

	delete(s.data, rain)
	s.expect(stranger, folder.Path+"beach.txt", 504, "Try again later")
	s.policy.Isolated = true
	s.expect(stranger, folder.Path, 404, notServed)
}

func TestLatestLinkSkipsAVersionThatHasMissedAWithdrawal(t *testing.T) {
	s := newSite(t)
	link := s.shareLatest(ShareRequest{Path: s.holiday.String()})
	cleared := s.pins[s.holiday]
	second := s.replace(s.holiday, map[string]cid.Cid{"tax.txt": s.file("income")})
	cleared.Seen = map[string]uint64{"alice": 1}
	s.pins[s.holiday] = cleared.WithWithdrawn("tax.txt")

	later := s.pins[second]
	later.Number = cleared.Number + 2
	later.Seen = map[string]uint64{"bob": 2}
	s.pins[second] = later
	s.expect(stranger, link.Path+"tax.txt", 404, "no such file")
	s.expect(stranger, link.Path+"beach.txt", 200, "sand and sea")

	later.Seen["alice"] = 1
	s.expect(stranger, link.Path+"tax.txt", 200, "income")
}

func TestLatestLinkFollowsSymbolicLinksInsideTheShare(t *testing.T) {
	s := newSite(t)
	shared := s.folder(map[string]cid.Cid{
		"pool":     s.folder(map[string]cid.Cid{"1": s.beach}),
		"os":       s.folder(map[string]cid.Cid{"x86": s.folder(map[string]cid.Cid{"a.css": s.symlink("../../pool/1")})}),
		"current":  s.symlink("./os/x86/"),
		"loop":     s.symlink("loop"),
		"above":    s.symlink("../diary.txt"),
		"absolute": s.symlink("/pool/1"),
	})
	root := s.replace(s.holiday, map[string]cid.Cid{"shared": shared, "diary.txt": s.diary})
	link := s.shareLatest(ShareRequest{Path: root.String() + "/shared"})

	s.expect(stranger, link.Path+"current/", 200, `href="./a.css"`)
	if h := s.expect(stranger, link.Path+"current/a.css", 200, "sand and sea").Header(); !strings.HasPrefix(h.Get("Content-Type"), "text/css") {
		t.Errorf("the type does not follow from the name: %v", h)
	}
	for _, path := range []string{"loop", "above", "absolute", "../diary.txt", "%2e%2e/" + s.private.String(), "pool/1/x"} {
		s.expect(stranger, link.Path+path, 404, "no such file")
	}

	s.replace(root, map[string]cid.Cid{"shared": s.symlink("."), "diary.txt": s.diary})
	s.expect(stranger, link.Path+"diary.txt", 404, "no such file")
}

func TestLatestLinkNeverMixesVersionsOfAFile(t *testing.T) {
	s := newSite(t)
	link := s.shareLatest(ShareRequest{Path: s.holiday.String() + "/beach.txt"})
	dated := s.store(merkledag.NodeWithData(unixfs.FilePBDataWithStat([]byte("cold rain"), 9, 0o644, s.now)))
	s.replace(s.holiday, map[string]cid.Cid{"beach.txt": dated})
	later := s.now.Add(time.Hour).UTC().Format(http.TimeFormat)

	s.expect(strangerWith(http.Header{"If-Modified-Since": {later}}), link.Path, 200, "cold rain")
	h := s.expect(strangerWith(http.Header{"Range": {"bytes=5-"}, "If-Range": {later}}), link.Path, 200, "cold rain").Header()
	for _, name := range []string{"Etag", "Last-Modified"} {
		s.expect(strangerWith(http.Header{"Range": {"bytes=5-"}, "If-Range": h[name]}), link.Path, 206, "rain")
	}
}

func TestNoRecordLeadsAKeyElsewhere(t *testing.T) {
	s := newSite(t)
	link := s.shareLatest(ShareRequest{Path: s.holiday.String() + "/beach.txt"})
	other := s.folder(map[string]cid.Cid{"beach.txt": s.diary})
	s.pins[other] = pinset.Pin{CID: other, Mode: pinset.Recursive}
	itemOf := func(c cid.Cid) []sharedItem { return []sharedItem{sharedItem(s.pins[c].ItemKey())} }

	for _, r := range []record{
		{Latest: true, Items: itemOf(s.holiday), Path: "diary.txt"},
		{Latest: true, Items: itemOf(other), Path: "beach.txt"},
		{Latest: true, Items: append(itemOf(s.holiday), itemOf(other)...), Path: "beach.txt"},
		{Latest: true},
		{Items: itemOf(other), Root: other.String()},
	} {
		op, _ := records.Set(s.ownID(record{}, link.CID), r)
		s.records[op.Key] = op.Value
		s.expect(stranger, link.Path, 404, notServed)
	}
}

func TestKeyIsNewAfterItsLinkHasEnded(t *testing.T) {
	for name, end := range map[string]func(*site, Share){
		"expired": func(s *site, _ Share) { s.now = s.now.Add(time.Hour) },
		"removed": func(s *site, link Share) { _ = s.RemoveShare(t.Context(), link.CID) },
		"evicted": func(s *site, _ Share) { s.evicted = "alice" },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			q := ShareRequest{Path: s.holiday.String(), DefaultExpireIn: 60}
			old := s.shareLatest(q)
			end(s, old)

			s.cfg.Self = "bob"
			next := s.shareLatest(q)
			s.expect(stranger, old.Path, 404, notServed)
			s.cfg.Self = "carol"
			if got := s.shareLatest(q); got.Path != next.Path {
				t.Errorf("another member got %s, want %s", got.Path, next.Path)
			}

			q.Reuse = old.URL
			s.shareLatest(q)
			s.expect(stranger, old.Path, 200, "beach.txt")
			if _, err := s.AddShare(t.Context(), ShareRequest{Path: q.Path + "/diary.txt", Latest: true, Reuse: old.URL}); err == nil {
				t.Error("the link was reused for another path")
			}
		})
	}
}

// withTwins pins each CID a second time, as another item.
type withTwins struct{ *site }

func (s withTwins) PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error) {
	pins, err := s.site.PinsOf(ctx, c)
	return append([]pinset.Pin{{CID: c, Name: "twin", Owner: "app", Mode: pinset.Recursive}}, pins...), err
}

func TestLatestLinkBelongsToOneItem(t *testing.T) {
	s := newSite(t)
	s.cfg.State = withTwins{s}
	q := ShareRequest{Path: s.holiday.String(), Latest: true}
	if _, err := s.AddShare(t.Context(), q); pinset.KindOf(err) != pinset.KindConflict {
		t.Errorf("without an owner: got %v, want a conflict", err)
	}

	q.Owner = new("")
	if link := s.shareLatest(q); link.Name != "holiday" || link.Unpinned {
		t.Errorf("got %+v, want a link to holiday", link)
	}
}
