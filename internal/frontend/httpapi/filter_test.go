package httpapi

import (
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// listInPages requests all pages of a list. It returns the names of the pins and the
// number of pages.
func listInPages(t *testing.T, c *restclient.Client, filter url.Values, status string, byStatus bool) (names []string, pages int) {
	t.Helper()
	limit, _ := strconv.Atoi(filter.Get("limit"))
	more := true
	next := func(cursor string) { filter.Set("cursor", cursor); more = true }
	for ; more; pages++ {
		more = false
		n := 0
		if byStatus {
			filter.Set("filter", status)
			for _, s := range all(t, c.StatusAll(t.Context(), filter, next)) {
				for _, pin := range s.Pins {
					names = append(names, pin.Name+pin.Owner)
				}
				n++
			}
		} else {
			filter.Set("status", status)
			for _, pin := range all(t, c.QueryPins(t.Context(), filter, next)) {
				names = append(names, pin.Name+pin.Owner)
				n++
			}
		}
		wrongLength := n > limit || more && n != limit
		if limit > 0 && wrongLength {
			t.Fatalf("a page of %d lines, limit %d, more %v", n, limit, more)
		}
	}
	return names, pages
}

func TestListsAreFilteredSortedAndPaged(t *testing.T) {
	s := serve(t, Config{})
	c := restclient.New(s.socket, "")
	defer c.Close()
	start := time.Unix(1_000_000, 0).UTC()
	for i, name := range []string{"d", "a", "c", "ab", "b"} {
		p := pinset.Pin{CID: testCID(name), Name: name, Created: start.Add(time.Duration(i) * time.Hour), Tags: []string{"x"}[:i%2]}
		s.pins[p.Key()] = p
		if name == "c" {
			p.Owner = "zoe"
			s.pins[p.Key()] = p
		}
	}

	for name, tc := range map[string]struct {
		filter string
		status string
		want   string
	}{
		"by name":       {"sort=name", "", "a ab b c czoe d"},
		"by date":       {"sort=date", "", "b ab c czoe a d"},
		"name":          {"name=a", "", "a"},
		"open name":     {"name=a*", "", "a ab"},
		"prefix":        {"prefix=a", "", "a ab"},
		"owner":         {"owner=zoe", "", "czoe"},
		"default owner": {"sort=name&owner=", "", "a ab b c d"},
		"tags":          {"sort=name&tags=x", "", "a ab"},
		"since":         {"since=" + start.Add(3*time.Hour).Format(time.RFC3339), "", "b ab"},
		"before":        {"before=" + start.Add(time.Hour).Format(time.RFC3339), "", "d"},
		"failed":        {"sort=name", "pin_error", "a ab b c czoe d"},
		"queued":        {"sort=name", "queued", ""},
		"error, by id":  {"tags=x", "error", "a ab"},
	} {
		for _, limit := range []int{0, 1, 2, 6} {
			for _, byStatus := range []bool{false, true} {
				filter := query(t, tc.filter)
				if limit > 0 {
					filter.Set("limit", strconv.Itoa(limit))
				}

				got, pages := listInPages(t, c, filter, tc.status, byStatus)
				if tc.filter == "owner=zoe" || tc.filter == "tags=x" {
					slices.Sort(got) // sort by name, because the list is sorted by CID
				}
				if strings.Join(got, " ") != tc.want {
					t.Errorf("%s, limit %d, statuses %v: %q, want %q", name, limit, byStatus, got, tc.want)
				}
				if want := max(1, (len(strings.Fields(tc.want))+limit-1)/max(limit, 1)); limit > 0 && pages != want {
					t.Errorf("%s, limit %d, statuses %v: %d pages, want %d", name, limit, byStatus, pages, want)
				}
			}
		}
	}
}

func TestBadFiltersAreRefused(t *testing.T) {
	s := serve(t, Config{})
	c := restclient.New(s.socket, "")
	defer c.Close()
	p := pinset.Pin{CID: testCID("x"), Name: "x"}
	byName := pinset.CursorAt(pinset.ByName, &p).String()
	for says, filter := range map[string]string{
		"cid, name or date": "sort=size", "at least 1": "limit=-1", "cursor": "cursor=x", "sorted by date": "sort=date&cursor=" + byName,
	} {
		_, pins := last(c.QueryPins(t.Context(), query(t, filter), nil))
		_, statuses := last(c.StatusAll(t.Context(), query(t, filter), nil))
		for _, err := range []error{pins, statuses} {
			if pinset.KindOf(err) != pinset.KindInvalid || !strings.Contains(err.Error(), says) {
				t.Errorf("%s: %v, want an error with %q", filter, err, says)
			}
		}
	}

	if _, err := last(c.StatusAll(t.Context(), url.Values{"cids": {testCID("x").String()}, "name": {"x"}}, nil)); pinset.KindOf(err) != pinset.KindInvalid {
		t.Errorf("cids and a name: %v", err)
	}
}

func TestTokenOfAnOwnerListsOnlyTheirPins(t *testing.T) {
	s := serve(t, Config{})
	for _, owner := range []string{"", "alice"} {
		p := pinset.Pin{CID: testCID("x"), Name: "x", Owner: owner}
		s.pins[p.Key()] = p
	}

	alice := restclient.New(s.tcp, "alice")
	defer alice.Close()
	for _, status := range []string{"", "pin_error"} {
		if got := all(t, alice.QueryPins(t.Context(), url.Values{"sort": {"name"}, "status": {status}}, nil)); len(got) != 1 || got[0].Owner != "alice" {
			t.Errorf("status %q: %+v", status, got)
		}
	}

	if _, err := last(alice.QueryPins(t.Context(), url.Values{"owner": {"bob"}}, nil)); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("another's: %v", err)
	}
}
