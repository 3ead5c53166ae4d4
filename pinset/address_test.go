package pinset

import (
	"strings"
	"testing"
)

func TestParseAddress(t *testing.T) {
	const (
		v0 = "QmT78zSuBmuS4z925WZfrqQ1qHaJ56DQaTfyMUF7F8ff5o"
		v1 = "bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi"
	)
	cids := strings.NewReplacer("V0", v0, "V1", v1)
	for _, row := range []struct{ text, want, name string }{
		{" V0\r\n", "V0", ""},
		{"/ipfs/V1/", "V1", ""},
		{"V1/a/100%25?.png", "V1/a/100%25?.png", "100%25?.png"},
		{"ipfs://V0/a%20b.png", "V0/a%20b.png", "a b.png"},
		{"ipfs://V0/W#5.png", "V0/W#5.png", "W#5.png"},
		{"ipfs://V0/why?.png", "V0/why?.png", "why?.png"},
		{"ipfs://V0?seed=a/b", "V0", ""},
		{"https://ipfs.io/ipfs/V0#top", "V0", ""},
		{"https://ipfs.io/ipfs/V0/W#5.png?key=secret", "V0/W#5.png", "W#5.png"},
		{"//ipfs.io/ipfs/V0/?key=secret", "V0", ""},
		{"ipfs://V0/100%.png", "V0/100%.png", "100%.png"},
		{"ipfs://ipfs/V0/1", "V0/1", "1"},
		{"https://ipfs.io/ipfs/V0?filename=Sea.jpg", "V0", "Sea.jpg"},
		{"https://gateway.ipfs.io/ipfs/V0", "V0", ""},
		{"ipfs.io/ipfs/V0/1", "V0/1", "1"},
		{"http://V1.ipfs.localhost:8080/ipfs/x", "V1/ipfs/x", "x"},
		{"V1.ipfs.dweb.link", "V1", ""},

		// These are refused.
		{"", "", ""},
		{"see sheet 2", "", ""},
		{"ipfs://", "", ""},
		{"https://example.org/1.png", "", ""},
		{"/ipns/V1", "", ""},
		{"ipns://V1", "", ""},
		{"https://ipfs.io/ipns/V1", "", ""},
		{"https://V1.ipns.dweb.link/", "", ""},
	} {
		got, err := ParseAddress(cids.Replace(row.text))
		if row.want == "" {
			if KindOf(err) != KindInvalid {
				t.Errorf("%q: got %v, %v, want an error", row.text, got, err)
			}
			continue
		}
		if err != nil || got.String() != cids.Replace(row.want) || got.Name != row.name {
			t.Errorf("%q: got %v with the name %q, %v; want %s and %q", row.text, got, got.Name, err, row.want, row.name)
		}
	}
}

func TestContentPathChangesOnlyURLsOfIPFS(t *testing.T) {
	for text, want := range map[string]string{
		"ipfs://bafkqaaa/a b ":             "/ipfs/bafkqaaa/a b ",
		"IPFS:bafkqaaa":                    "/ipfs/bafkqaaa",
		"ipld://bafkqaaa/a":                "/ipld/bafkqaaa/a",
		"ipns://docs.ipfs.tech/a":          "/ipns/docs.ipfs.tech/a",
		"https://ipfs.io/ipns/a.org?key=1": "/ipns/a.org",
		"https://bafkqaaa.ipfs.dweb.link":  "/ipfs/bafkqaaa",
		"https://a--b-org.ipns.dweb.link":  "/ipns/a-b.org",
		"docs.ipfs.tech":                   "docs.ipfs.tech",
		"https://example.org/a":            "https://example.org/a",
		"//a.b/ipfs/file":                  "//a.b/ipfs/file",
		"bafkqaaa":                         "bafkqaaa",
	} {
		if got := ContentPath(text); got != want {
			t.Errorf("ContentPath(%q) = %q, want %q", text, got, want)
		}
	}
}
