package gateway

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/network/portmap"
	"github.com/pinfold/pinfold/pinset"
)

// withSharePort gives a site a share port on this computer, whose setting is in saved.
func withSharePort(saved *string) func(*Config) {
	return func(c *Config) {
		c.SharePort = SharePortConfig{Listen: *saved, FreeAddress: func() string { return "0.0.0.0:0" }, Save: func(addr string) error {
			*saved = addr
			return nil
		}}
	}
}

// statusOf returns the status of a response, or 0 if there is none.
func statusOf(url string) int {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get(url)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

func TestSharePortServesOnlyLinks(t *testing.T) {
	var saved string
	s := newSite(t, withSharePort(&saved))
	own := s.URL()
	reach, err := s.OpenSharePort(t.Context())
	switch {
	case err != nil:
		t.Fatal(err)
	case !reach.Open:
		t.Fatal("reach.Open = false, want true")
	case saved == "":
		t.Fatal("no address was saved")
	case reach.URL == own:
		t.Fatalf("the share port has the gateway's own URL %s", own)
	case s.URL() != own:
		t.Fatalf("the gateway's own URL = %v, want %v", s.URL(), own)
	}

	link := s.share(s.holiday.String()+"/beach.txt", 0)
	if !strings.HasPrefix(link.URL, reach.URL) || statusOf(link.URL) != 200 {
		t.Errorf("the link %s does not work at %s", link.URL, reach.URL)
	}
	if got := statusOf(reach.URL + at(s.holiday, "/diary.txt")); got != 404 {
		t.Errorf("a file that is not shared has the status %d", got)
	}

	s.expect(member, at(s.holiday, "/diary.txt"), 200, "dear diary")
	reach, err = s.CloseSharePort(t.Context())
	switch {
	case err != nil:
		t.Errorf("after closing: %v", err)
	case reach.Open:
		t.Error("after closing: reach.Open = true, want false")
	case saved != "":
		t.Errorf("after closing: saved = %q, want none", saved)
	case statusOf(link.URL) != 0:
		t.Error("after closing: the link answers, want no connection")
	}
}

func TestLinkNamesThePortThatServesOnlyLinks(t *testing.T) {
	var saved string
	s := newSite(t, withSharePort(&saved))
	link := s.share(s.holiday.String()+"/beach.txt", 0)
	port := strings.TrimSuffix(link.URL, link.Path)
	if port == s.URL() || statusOf(link.URL) != 200 || !strings.HasPrefix(saved, "127.0.0.1:") {
		t.Fatalf("the link is %s, the gateway %s, and the saved address %q", link.URL, s.URL(), saved)
	}
	if got := statusOf(port + at(s.holiday, "/diary.txt")); got != 404 {
		t.Errorf("a file that is not shared has the status %d", got)
	}

	if _, err := s.CloseSharePort(t.Context()); err != nil {
		t.Fatal(err)
	}
	if next := s.share(s.holiday.String(), 0); next.URL != "" || statusOf(link.URL) != 0 {
		t.Errorf("after closing, a new link has the address %q, or the old one answers", next.URL)
	}

	s = newSite(t, func(c *Config) { c.Listen = "0.0.0.0:0" })
	if link := s.share(s.holiday.String(), 0); !strings.HasPrefix(link.URL, s.URL()+"/") {
		t.Errorf("the link %s does not name the gateway %s, which others can reach", link.URL, s.URL())
	}
}

func TestSharePortThatCannotBeSavedStaysClosed(t *testing.T) {
	s := newSite(t, withSharePort(new(string)))
	s.cfg.SharePort.Save = func(string) error { return errors.New("the disk is full") }
	if _, err := s.OpenSharePort(t.Context()); err == nil || s.reach().Open {
		t.Errorf("got %+v (%v)", s.reach(), err)
	}
}

func TestTakenSharePortIsAWarning(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()

	saved := other.Addr().String()
	s := newSite(t, withSharePort(&saved), func(c *Config) { c.Listen = "" })
	s.restoreSharePort()
	alarm := healthtest.Raised(t, "share-port", s.SharePortHealth())
	if r := s.reach(); len(s.SharePortHealth()) != 1 || !strings.Contains(r.Missing, "another program") {
		t.Errorf("got %+v and the findings %+v", r, s.SharePortHealth())
	}

	r, err := s.OpenSharePort(t.Context())
	alarm.Ended(s.SharePortHealth())
	if err != nil || s.SharePortHealth() != nil || statusOf(r.URL) != 404 {
		t.Errorf("the advice does not help: %+v (%v)", r, err)
	}
}

func TestTokenCannotSwitchTheSharePort(t *testing.T) {
	ctx := api.WithCaller(t.Context(), api.Caller{Admin: true})
	_, err := onlyLocal(func(context.Context) (Reach, error) { return Reach{}, nil })(ctx)
	if pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("error = %v, want KindForbidden", err)
	}
}

func TestSharePortSaysWhoCanOpenALink(t *testing.T) {
	const home, inNetwork = "192.168.1.5", "http://192.168.1.5:8082"
	forwarded := func(addr string) *portmap.Forwarding {
		return &portmap.Forwarding{HasRouter: true, Outside: netip.MustParseAddrPort(addr)}
	}
	for _, row := range []struct {
		host         string
		router       *portmap.Forwarding
		want         Audience
		url, missing string
	}{
		{"127.0.0.1", nil, Computer, "http://127.0.0.1:8082", "no address"},
		{"11.0.0.7", nil, Internet, "http://11.0.0.7:8082", ""},
		{home, nil, Network, inNetwork, "not answered yet"},
		{home, &portmap.Forwarding{}, Network, inNetwork, "does not forward"},
		{home, &portmap.Forwarding{HasRouter: true}, Network, inNetwork, "refused"},
		{home, forwarded("100.70.1.1:8082"), Network, inNetwork, "behind another router"},
		{home, forwarded("192.168.0.2:8082"), Network, inNetwork, "behind another router"},
		{home, forwarded("192.0.0.2:8082"), Network, inNetwork, "behind another router"},
		{home, forwarded("11.0.0.7:18082"), Internet, "http://11.0.0.7:18082", ""},
	} {
		r := sharePortReach(row.host, 8082, row.router, true)
		if r.Audience != row.want || r.URL != row.url || !strings.Contains(r.Missing, row.missing) {
			t.Errorf("%+v: got %+v", row, r)
		}
	}
}
