package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const exampleSteward = "12D3KooWAw5Bais7f4MRZ8rQiPmzLD2DveHU1ZgtPf4kRk8T9NmZ"

// TestVerifyReceiptWithoutADaemon checks the example receipt in docs/protocol.md.
func TestVerifyReceiptWithoutADaemon(t *testing.T) {
	whole, err := os.ReadFile("../features/audit/testdata/receipt.json")
	if err != nil {
		t.Fatal(err)
	}

	page, err := os.ReadFile("../../docs/protocol.md")
	if err != nil || !bytes.Contains(page, whole) {
		t.Errorf("the protocol has another example, %v", err)
	}

	report, err := os.ReadFile("../features/audit/testdata/report.html")
	if err != nil {
		t.Fatal(err)
	}

	for _, tc := range []struct {
		name string
		doc  string
		code int
		says []string
	}{
		{"whole", string(whole), 0, []string{"bafkreibejhxk", "my archive\n", "2 of 2 members held this data (copies needed: 2)", "peer1", "peer0 confirmed these members", "valid\n\n", "the issuer has signed"}},
		{"changed", strings.Replace(string(whole), `"members": 2`, `"members": 3`, 1), 1, []string{"NOT VALID: somebody has changed the receipt after it was signed"}},
		{"of another cluster", strings.Replace(string(whole), `"cluster": "bafyreih`, `"cluster": "bafyreib`, 1), 1, []string{"NOT VALID"}},
		{"with a further key", strings.Replace(string(whole), `"members": 2`, `"approved": true, "members": 2`, 1), 1, []string{"NOT VALID"}},
		{"page of a report", string(report), 0, []string{"any 1 member may be lost", "never", "damaged at peer", "fingerprint"}},
		{"changed page", strings.Replace(string(report), "never", "today", 1), 1, []string{"NOT VALID: somebody has changed the report after it was signed"}},
		{"cut", string(whole[:len(whole)/2]), 2, []string{"hint: create one with: pinfold --dir ", " audit receipt CID"}},
		{"something else", "{}", 2, []string{"format"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "receipt.json")
			if err := os.WriteFile(file, []byte(tc.doc), 0o600); err != nil {
				t.Fatal(err)
			}

			for _, from := range []string{file, "-"} {
				var out bytes.Buffer
				code := Run(t.Context(), []string{"pinfold", "--dir", t.TempDir(), "audit", "verify", "--steward", exampleSteward, from}, Streams{In: strings.NewReader(tc.doc), Out: &out, Err: &out})
				if code != tc.code {
					t.Errorf("%s: exit code %d, want %d\n%s", from, code, tc.code, &out)
				}
				for _, want := range tc.says {
					if !strings.Contains(out.String(), want) {
						t.Errorf("%s: no %q in\n%s", from, want, &out)
					}
				}
			}
		})
	}
}

func TestOutsiderNeedsTheStewardsID(t *testing.T) {
	for _, tc := range []struct {
		flags []string
		code  int
		says  string
	}{
		{nil, 1, "valid if peer0 (" + exampleSteward + ") is the steward. Ask a member."},
		{[]string{"--steward", "12D3KooWMsqgMrqqNqZ2jfB3vAiRnUWSw1DqH9iDK5qKrJERddhX"}, 1, "NOT VALID: the list of members is signed by peer0"},
		{[]string{"--steward", "peer0"}, 2, "is not a peer ID"},
	} {
		var out bytes.Buffer
		args := append([]string{"pinfold", "--dir", t.TempDir(), "audit", "verify"}, tc.flags...)
		code := Run(t.Context(), append(args, "../features/audit/testdata/receipt.json"), Streams{Out: &out, Err: &out})
		if text := strings.Join(strings.Fields(out.String()), " "); code != tc.code || !strings.Contains(text, tc.says) {
			t.Errorf("%q: exit code %d, want %d and %q\n%s", tc.flags, code, tc.code, tc.says, &out)
		}
	}
}
