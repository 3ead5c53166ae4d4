package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func TestTokensThroughTheClient(t *testing.T) {
	s := serve(t, Config{})
	c := restclient.New(s.tcp, "admin")
	ctx := t.Context()
	want := api.Token{Note: "cron", Scopes: []string{"read", "pin"}, Owner: "zoë", NamePrefix: "a/", Expires: time.Now().Add(time.Hour).UTC().Truncate(time.Second)}
	made, err := c.AddToken(ctx, want, "")
	want.ID = made.ID
	if err != nil || made.Text != "text of "+made.ID {
		t.Fatalf("text of the token = %q, %v; want %q", made.Text, err, "text of "+made.ID)
	}
	if diff := cmp.Diff(want, made.Token, same); diff != "" {
		t.Errorf("token (-want +got):\n%s", diff)
	}
	if made, err := c.AddToken(ctx, api.Token{Scopes: []string{"gc"}}, "bearer:0123456789abcdef01234567"); err != nil || made.Text != "" {
		t.Errorf("with a chosen secret: %v, %v", made, err)
	}

	all, err := c.Tokens(ctx)
	switch {
	case err != nil:
		t.Error(err)
	case len(all) != 2:
		t.Errorf("tokens = %v, want 2", all)
	case all[0].ID != made.ID:
		t.Errorf("ID of the first token = %v, want %v", all[0].ID, made.ID)
	case strings.Contains(fmt.Sprint(all), made.Text):
		t.Errorf("the list reveals the token's text: %v", all)
	}

	s.mu.Lock()
	s.tokens[0].Expires = time.Now().Add(-time.Second)
	s.mu.Unlock()
	if all, err := c.Tokens(ctx); err != nil || !all[0].Expired || all[1].Expired {
		t.Errorf("expired: %v, %v", all, err)
	}
	if err := c.RevokeToken(ctx, made.ID); err != nil {
		t.Error(err)
	}
	if err := c.RevokeToken(ctx, made.ID); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("twice: %v", err)
	}
}

// TestInvalidTokenRequests checks that the server refuses invalid and ambiguous
// requests for tokens.
func TestInvalidTokenRequests(t *testing.T) {
	s := serve(t, Config{})
	for body, says := range map[string]string{
		`{}`:                  "no scope",
		`{"scopes":[]}`:       "no scope",
		`{"scopes":["reed"]}`: `scope "reed"`,
		`{"scopes":["read"],"expires":"2001-01-01T00:00:00Z"}`:                         "in the future",
		`{"scopes":["read"],"peer":"bob"}`:                                             "peer",
		`{"scopes":["read"],"owner":"` + strings.Repeat("o", pinset.MaxOwner+1) + `"}`: "owner",
		`{"scopes":["read"],"admin":true}`:                                             "admin",
		`["read"]`:                                                                     "body",
	} {
		r, err := http.NewRequest(http.MethodPost, s.tcp+"/tokens", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}

		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Authorization", "Bearer admin")
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}

		var p api.Problem
		err = json.NewDecoder(resp.Body).Decode(&p)
		resp.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		if resp.StatusCode != http.StatusBadRequest || !strings.Contains(p.Message, says) {
			t.Errorf("%.60s: %d %q, want %q", body, resp.StatusCode, p.Message, says)
		}
	}

	if s.count() != 0 {
		t.Error("something was made")
	}
}
