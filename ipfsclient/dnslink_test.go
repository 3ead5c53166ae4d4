package ipfsclient

import (
	"strings"
	"testing"
)

func TestDomainNeedsExactlyOneDNSLink(t *testing.T) {
	for records, want := range map[string]string{
		"v=spf1 dnslink=/ipfs/bafkqaaa/a":                "/ipfs/bafkqaaa/a",
		"dnslink=bafkqaaa":                               "/ipfs/bafkqaaa",
		"dnslink=/https/a.example dnslink=/ipns/example": "/ipns/example",
		"dnslink=/ipns/a.example dnslink=/ipfs/bafkqaaa": "",
		"v=spf1": "",
	} {
		if got, err := dnsLink(strings.Fields(records)); got != want || (err == nil) != (want != "") {
			t.Errorf("%s: got %q, %v; want %q", records, got, err, want)
		}
	}
}
