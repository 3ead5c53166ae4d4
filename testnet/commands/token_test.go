//go:build secondtier

package commands

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

func TestTokenCommands(t *testing.T) {
	t.Parallel()
	p := testnettest.StartPeer(t, "p1", "")
	run := p.Run
	program := "pinfold --dir " + p.Dir
	for _, tc := range []struct {
		args string
		code int
		says string
	}{
		{"token add cron", 2, "hint: " + program + " token add cron --scope read --scope pin"},
		{"token add", 2, "usage: " + program + " token add NOTE"},
		{"token add cron --scope reed", 2, "did you mean read?"},
		{"token add cron --scope read --expire-in -1h", 2, "want a time greater than 0"},
		{"token add cron --scope read --secret bearer:short", 2, "at least 24"},
		{"token add --psa app --scope read", 2, "cannot be combined"},
		{"token add --psa app --quota lots", 2, "--quota lots"},
		{"token add cron --scope pin --quota 1GB", 2, "only a token with the scope psa"},
		{"token add --dav laptop --scope pin", 2, "cannot be combined"},
		{"token add --dav laptop --prefix a/", 2, "would still read all items"},
		{"token rm 0123", 3, "hint: " + program + " token ls"},
	} {
		if code, out, errs := run(strings.Fields(tc.args)...); code != tc.code || !strings.Contains(errs, tc.says) || out != "" {
			t.Errorf("%s: %d %q %q, want %d %q", tc.args, code, out, errs, tc.code, tc.says)
		}
	}

	code, text, errs := run("token", "add", "cron", "--scope", "read,pin", "--owner", "alice", "--prefix", "a/", "--expire-in", "48h")
	if code != 0 || !strings.HasPrefix(text, "pinfold-token-") || strings.Count(text, "\n") != 1 {
		t.Fatalf("token add exits with %d and prints %q %q, want 0 and one line with the token", code, text, errs)
	}

	code, out, errs := run("token", "add", "by hand", "--scope", "read", "--secret", "bearer:0123456789abcdef01234567", "--json")
	var made api.MadeToken
	switch err := json.Unmarshal([]byte(out), &made); {
	case code != 0:
		t.Errorf("token add --secret exits with %d, want 0: %q %q", code, out, errs)
	case err != nil:
		t.Errorf("decode %q: %v", out, err)
	case made.ID == "":
		t.Errorf("the token has no ID: %s", out)
	case made.Text != "":
		t.Errorf("Text = %q, want none for a given secret", made.Text)
	}
	if code, _, errs := run("token", "add", "again", "--scope", "read", "--secret", "0123456789abcdef01234567"); code != 4 || !strings.Contains(errs, "token rm") {
		t.Errorf("the same secret: %d %q", code, errs)
	}

	code, out, _ = run("token", "ls")
	for _, want := range []string{"administrator never", "read pin, items of alice, changes only items named a/*", "by hand", "from now"} {
		if !strings.Contains(testnettest.Unwrap(out), want) {
			t.Errorf("ls: %d, lacks %q:\n%s", code, want, out)
		}
	}

	if strings.Contains(out, strings.TrimSpace(text)) {
		t.Error("ls shows a token's text")
	}
	if code, out, _ := run("token", "rm", made.ID); code != 0 || !strings.Contains(out, made.ID) {
		t.Errorf("rm: %d %q", code, out)
	}
	if _, out, _ := run("token", "ls", "--json"); strings.Contains(out, made.ID) || strings.Count(out, "\n") != 2 {
		t.Errorf("after rm: %s", out)
	}

	_, out, errs = run("token", "add", "--dav", "laptop")
	for _, want := range []string{"Finder", "Explorer", "dav://", "/dav/ bearer_token=pinfold-token-", "rclone mount"} {
		if !strings.Contains(out, want) {
			t.Errorf("--dav lacks %q:\n%s%s", want, out, errs)
		}
	}

	_, out, errs = run("token", "add", "--psa", "laptop", "--quota", "10GB")
	_, list, _ := run("token", "ls")
	for _, want := range []string{"ipfs pin remote service add pinfold http://", "/psa pinfold-token-", "API endpoint", "psa, items of laptop, up to 10 GB"} {
		if !strings.Contains(testnettest.Unwrap(out+list), want) {
			t.Errorf("--psa lacks %q:\n%s%s%s", want, out, errs, list)
		}
	}
}
