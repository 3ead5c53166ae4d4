package main

import (
	"os"
	"strings"
	"testing"
)

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestOnlyAcceptedVulnerabilitiesPass(t *testing.T) {
	recorded := readFile(t, "testdata/answer.json")
	other := strings.ReplaceAll(recorded, "GO-2024-3218", "GO-2027-0001")
	lastFinding := strings.LastIndex(recorded, "{\n  \"finding\"") // the one that names a function

	for _, c := range []struct {
		name, answer string
		wantOutput   string
		wantError    string
	}{
		{name: "the recorded answer", answer: recorded, wantOutput: "GO-2024-3218 is accepted: many false nodes"},
		{name: "another vulnerability", answer: other, wantError: "GO-2027-0001: Content Censorship"},
		{name: "another one beside the accepted one", answer: recorded + other, wantOutput: "GO-2024-3218 is accepted", wantError: "GO-2027-0001"},
		{name: "another one in code that is not called", answer: other[:lastFinding]},
		{
			name:      "the accepted one has got a fix",
			answer:    strings.ReplaceAll(recorded, `"trace":`, `"fixed_version": "v0.50.0", "trace":`),
			wantError: "Update github.com/libp2p/go-libp2p-kad-dht to v0.50.0",
		},
		{name: "no answer", wantError: "does not say which functions are called"},
		{name: "an answer that is cut off", answer: recorded[:lastFinding+20], wantError: "unexpected EOF"},
		{name: "a scan of modules only", answer: strings.Replace(other[:lastFinding], `"symbol"`, `"module"`, 1), wantError: "does not say"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out strings.Builder
			err := check(strings.NewReader(c.answer), accepted, &out)

			if !strings.HasPrefix(out.String(), c.wantOutput) {
				t.Errorf("output = %q, want %q", out.String(), c.wantOutput)
			}
			if fails := err != nil; fails != (c.wantError != "") {
				t.Fatalf("error = %v, want %q", err, c.wantError)
			}
			if err != nil && !strings.Contains(err.Error(), c.wantError) {
				t.Errorf("error = %v, want %q", err, c.wantError)
			}
		})
	}
}

func TestUsersAreToldOfAcceptedVulnerabilities(t *testing.T) {
	security := readFile(t, "../../../SECURITY.md")
	for id := range accepted {
		if !strings.Contains(security, id) {
			t.Errorf("SECURITY.md does not say what %s means for users", id)
		}
	}
}
