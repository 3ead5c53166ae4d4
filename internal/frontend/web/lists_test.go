package web_test

import (
	"bytes"
	"encoding/json"
	"io"
	"mime/multipart"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/pinset"
)

const listedCID = "bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi"

// answerLists answers for the list "art", and reports whether the request was about it.
func answerLists(w http.ResponseWriter, r *http.Request) bool {
	var answer any
	switch r.Method + " " + r.URL.Path {
	case "GET /lists":
		answer = []lists.List{{Name: "art", Total: 10, Counts: map[pinset.State]int{pinset.StateSafe: 9, pinset.StateNotFound: 1}, Bytes: gb, Replication: "2"}}
	case "GET /lists/art":
		answer = lists.Row{Address: listedCID, CID: listedCID, Name: "Sunrise", State: pinset.StateNotFound}
	case "GET /lists/art/links":
		answer = lists.Entry{Address: listedCID}
	case "POST /lists/art":
		var entries lists.Entries
		_ = json.NewDecoder(r.Body).Decode(&entries)
		answer = lists.Tally{Added: len(entries)}
	case "DELETE /lists/art":
		answer = lists.RemovedList{Pins: 10}
	default:
		return false
	}
	_ = json.NewEncoder(w).Encode(answer)
	return true
}

func TestListPage(t *testing.T) {
	a := harbourStreet()
	v, page := newVisitor(t, a)
	v.login(page.LoginLinks(throughSocket(t))[0])
	expect := func(path string, texts ...string) {
		t.Helper()
		_, body, _ := v.visit("GET", path, typed...)
		for _, text := range texts {
			if !strings.Contains(body, text) {
				t.Errorf("%s lacks %q:\n%s", path, text, body)
			}
		}
	}
	expect("/web/lists?open=art&state=not-found", "9 of 10 safe, 1 not found", `max="10" value="9"`, "Sunrise", "Show not found", "Copies: 2.")
	expect("/web/lists/report?list=art", listedCID+",Sunrise,not_found,0,0,,\n")

	path := "/web/lists"
	post := func(kind, body string) (status int, answer string) {
		r, _ := http.NewRequest("POST", v.base+v.prefix+path, strings.NewReader(body))
		r.Header.Set("Content-Type", kind)
		r.Header.Set("Origin", v.base)
		r.Header.Set("Sec-Fetch-Site", "same-origin")
		r.AddCookie(v.cookies[0])
		resp, err := http.DefaultTransport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(text)
	}

	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for _, field := range [][2]string{{"name", "art"}, {"copies", ""}, {"gateway", ""}, {"addresses", listedCID + "\noops"}, {"file", `["` + listedCID + `"]`}} {
		_ = form.WriteField(field[0], field[1])
	}
	_ = form.Close()
	if _, answer := post(form.FormDataContentType(), body.String()); !strings.Contains(answer, "2 addresses added, 1 left out; left out 1 entry without an address; line 2") {
		t.Errorf("after adding:\n%s", answer)
	}

	path = "/web/lists/report?list=art"
	if _, answer := post(form.FormDataContentType(), body.String()); !strings.Contains(answer, "1,,"+listedCID+",not_found,0,") {
		t.Errorf("the report on a file:\n%s", answer)
	}

	path = "/web/lists"
	for _, do := range []string{"links", "options", "remove"} {
		if status, answer := post("application/x-www-form-urlencoded", "list=art&do="+do); status >= 400 {
			t.Errorf("%s: status %d:\n%s", do, status, answer)
		}
	}

	var row string
	a.change(func() {
		a.items[0].Pin.Owner = "list:art"
		row = a.items[0].Pin.CID.String()
	})
	expect("/web/items/"+row, "In the list", "it leaves the list")
	path = "/web/items/remove"
	if status, answer := post("application/x-www-form-urlencoded", "cid="+row); status >= 400 || !strings.Contains(a.lastRequest(), "list:art") {
		t.Errorf("removing a row: status %d after %s:\n%s", status, a.lastRequest(), answer)
	}

	a.change(func() {
		if !slices.ContainsFunc(a.requests, func(r string) bool { return strings.HasPrefix(r, "DELETE /lists/art") }) {
			t.Errorf("requests: %v", a.requests)
		}
	})
}
