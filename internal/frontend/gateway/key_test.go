package gateway

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

func (s *site) add(q ShareRequest) Shares {
	s.t.Helper()
	made, err := s.AddShare(s.t.Context(), q)
	if err != nil {
		s.t.Fatal(err)
	}
	return made
}

func (s *site) end(link Share) {
	s.t.Helper()
	if err := s.RemoveShare(s.t.Context(), link.CID); err != nil {
		s.t.Fatal(err)
	}
}

// serveUntilAbort lets a handler break off a download, as a server does.
func serveUntilAbort(h http.Handler, w http.ResponseWriter, r *http.Request) {
	defer func() {
		if cause := recover(); cause != nil && cause != http.ErrAbortHandler {
			panic(cause)
		}
	}()
	h.ServeHTTP(w, r)
}

func TestReaderOfALinkLearnsNoCID(t *testing.T) {
	s := newSite(t)
	lost := s.file("lost")
	root := s.sizedFolder(map[string]cid.Cid{
		"a.jpg": s.photo(0), "b.tif": s.scan(), "long": s.joined(s.beach, s.diary), "lost": lost, "half": s.joined(lost, s.beach), "more": s.holiday,
		"site": s.folder(map[string]cid.Cid{"index.html": s.file("<p>welcome"), "files": s.holiday}),
		"odd":  s.folder(map[string]cid.Cid{"index.html": s.holiday}),
	})
	delete(s.data, lost)
	s.pins[root] = pinset.Pin{CID: root, Mode: pinset.Recursive} // without a name
	s.pins[s.beach] = pinset.Pin{CID: s.beach, Mode: pinset.Recursive}

	addresses := []string{s.share(s.beach.String(), 0).Path + "?"}
	for _, link := range []Share{s.share(root.String(), 0), s.shareLatest(ShareRequest{Path: root.String()})} {
		addresses = append(addresses, strings.TrimSuffix(link.Path, "/")+"?")
		for _, below := range []string{"", "a.jpg", "b.tif", "long", "long/", "lost", "half", "more", "more/", "site/", "site/files/", "odd/", "none"} {
			addresses = append(addresses, link.Path+below+"?")
		}
	}

	var secrets []string
	for c := range s.data {
		secrets = append(secrets, c.String(), string(c.Hash()), c.Hash().B58String())
	}

	queries := strings.Fields("x format=raw format=car format=tar format=json format=dag-json download=true&filename= go-get=1 album=zip album=thumbnail album=picture album=file view=a.jpg")
	headers := []http.Header{{}, {"Accept": {"text/html"}}, {"Accept": {"application/json"}}, {"Accept": {"application/x-tar"}},
		{"Accept": {"application/vnd.ipld.car"}}, {"Range": {"bytes=900000-"}}, {"If-None-Match": {"*"}}}
	handler := s.newHandler(httpserver.Rules{Remote: true})
	for _, address := range addresses {
		for _, query := range queries {
			for _, header := range headers {
				w := httptest.NewRecorder()
				r := httptest.NewRequest("GET", address+query, nil)
				r.Header = header.Clone()
				serveUntilAbort(handler, w, r)

				told := fmt.Sprint(address, w.Header(), w.Body)
				if slices.ContainsFunc(secrets, func(secret string) bool { return strings.Contains(told, secret) }) {
					t.Fatalf("%s with %v tells a CID: %.900q", r.URL, header, told)
				}
				if cache := w.Header().Get("Cache-Control"); cache != "private, no-store" && w.Code < 400 {
					t.Fatalf("%s with %v: Cache-Control = %q", r.URL, header, cache)
				}
			}
		}
	}
}

func TestRangesAndConditionsWorkBelowAKey(t *testing.T) {
	s := newSite(t)
	path := s.share(s.holiday.String(), 0).Path + "beach.txt"
	etag := s.expect(stranger, path, 200, "sand and sea").Header()["Etag"]
	s.expect(strangerWith(http.Header{"Range": {"bytes=9-"}, "If-Range": etag}), path, 206, "sea")
	s.expect(strangerWith(http.Header{"Range": {"bytes=9-"}, "If-Range": {`"other"`}}), path, 200, "sand and sea")

	w := httptest.NewRecorder()
	r := httptest.NewRequest("GET", path, nil)
	r.Header["If-None-Match"] = etag
	s.newHandler(httpserver.Rules{Remote: true}).ServeHTTP(w, r)
	if w.Code != http.StatusNotModified {
		t.Errorf("with its own Etag %q: status = %d, want 304", etag, w.Code)
	}
}

func TestSharingAgainChangesTheEndOnlyIfAsked(t *testing.T) {
	for _, latest := range []bool{false, true} {
		s := newSite(t)
		q := ShareRequest{Path: s.holiday.String(), Latest: latest, DefaultExpireIn: 60, ExpireIn: new(uint32(0))}
		link := s.add(q).Shares[0]

		q.ExpireIn = nil
		for _, s.cfg.Self = range []peer.ID{"alice", "bob"} {
			again := s.add(q)
			if got := again.Shares[0]; got.Path != link.Path || !got.Expires.IsZero() || again.Before == nil {
				t.Errorf("%s got %+v, want the endless link %s", s.cfg.Self, again, link.Path)
			}
		}
		s.now = s.now.Add(time.Hour)
		s.expect(stranger, link.Path, 200, "beach.txt")

		q.ExpireIn = new(uint32(60))
		if got := s.add(q).Shares[0]; got.Path != link.Path {
			t.Errorf("with an end, the link is %s, want %s", got.Path, link.Path)
		}
		s.now = s.now.Add(time.Minute)
		s.expect(stranger, link.Path, 404, notServed)
	}
}

func TestEndedLinkStaysEnded(t *testing.T) {
	for name, story := range map[string]func(*site, Share){
		"removed": (*site).end,
		"expired": func(s *site, _ Share) { s.now = s.now.Add(time.Hour) },
		"removed while a friend shared it": func(s *site, link Share) {
			s.cfg.Self = "carol"
			s.share(s.holiday.String(), 0)
			late := maps.Clone(s.records)
			s.end(link)
			maps.Copy(s.records, late)
		},
		"its item was removed, and the same data added": func(s *site, _ Share) {
			s.pins[s.holiday] = pinset.Pin{CID: s.holiday, Name: "holiday", Mode: pinset.Recursive, Created: s.now}
		},
		"another folder is followed under its name": func(s *site, _ Share) {
			pin := s.pins[s.holiday]
			delete(s.pins, s.holiday)
			if err := s.EndStaleLinks(s.t.Context(), pin.ItemKey()); err != nil {
				s.t.Fatal(err)
			}
			s.pins[s.holiday] = pin
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			old := s.share(s.holiday.String(), 60)
			story(s, old)

			for _, s.cfg.Self = range []peer.ID{"alice", "bob"} {
				s.expect(stranger, s.share(s.holiday.String(), 0).Path, 200, "beach.txt")
			}
			s.policy.Public = true
			s.expect(stranger, old.Path, 404, notServed)
			s.expect(member, old.Path, 404, notServed)
		})
	}
}

func (s withTwins) QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		pins, _ := s.PinsOf(ctx, s.holiday)
		for _, p := range pins {
			if q.Match(&p) && !yield(p, nil) {
				return
			}
		}
	}
}

func TestLinkHasTheNameOfItsOwnItem(t *testing.T) {
	s := newSite(t)
	s.cfg.State = withTwins{s}
	for _, row := range []struct {
		owner *string
		title string
	}{{new(""), "holiday"}, {new("app"), "twin"}, {nil, untitled}} {
		link := s.add(ShareRequest{Path: s.holiday.String(), Owner: row.owner}).Shares[0]
		s.expect(visitor, link.Path, 200, "<title>"+row.title+"</title>")
		if row.owner != nil && !slices.Equal(link.Names, []string{row.title}) {
			t.Errorf("names = %q, want only %q", link.Names, row.title)
		}
	}
}

func TestLinkWithAKeyAndLinkWithACIDEndApart(t *testing.T) {
	s := newSite(t)
	stored := s.storedLink(s.holiday, 0)
	made := s.add(ShareRequest{Path: s.holiday.String()})
	if !slices.Equal(made.TooOld, []string{"attic"}) {
		t.Errorf("too old: %q, want attic", made.TooOld)
	}
	s.expect(stranger, stored.Path, 200, "beach.txt")

	s.end(stored)
	s.expect(stranger, stored.Path, 404, notServed)
	s.expect(stranger, made.Shares[0].Path, 200, "beach.txt")
}

func TestNoRecordLeadsTheKeyOfAFileToAnother(t *testing.T) {
	s := newSite(t)
	link := s.share(s.holiday.String()+"/beach.txt", 0)
	r := record{Root: recordID(s.holiday), Data: recordID(s.diary)}
	op, _ := records.Set(s.ownID(r, link.CID), r)
	s.records[op.Key] = op.Value
	s.expect(stranger, link.Path, 404, notServed)
}
