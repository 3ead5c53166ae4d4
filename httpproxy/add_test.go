package httpproxy

import (
	"strings"
	"testing"

	"github.com/pinfold/pinfold/pinset"
)

func TestParseLayoutRejectsInvalidOptions(t *testing.T) {
	for want, opts := range map[string]map[string]string{
		"want at least 2":    {"max-file-links": "1"},
		"-3: want":           {"max-file-links": "-3"},
		"unrecognized hash":  {"hash": "none"},
		"only supports sha2": {"hash": "sha2-512", "cid-version": "0"},
		"inline-limit 1000":  {"inline": "", "inline-limit": "1000"},
		"requires \"mtime\"": {"mtime-nsecs": "5"},
		"":                   {"max-file-links": "0", "inline": "false", "inline-limit": "1000", "hash": "SHA2-256"},
	} {
		var o pinset.AddOptions
		switch err := parseLayout(opts, &o); {
		case want == "" && err != nil:
			t.Errorf("parseLayout(%v): %v, want no error", opts, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
			t.Errorf("%v: %v, want %q", opts, err, want)
		}
	}
}
