package pinningapi

import (
	"strings"
	"testing"
)

func TestARequestRecordsAPlainCID(t *testing.T) {
	for text, want := range map[string]string{"ipfs://bafkqaaa": "bafkqaaa", "f01550000": "f01550000", "bafkqaaa/file": ""} {
		r, err := parseRequest(strings.NewReader(`{"cid": "` + text + `"}`))
		if r.CID != want {
			t.Errorf("%s: CID = %q (%v), want %q", text, r.CID, err, want)
		}
	}
}

func TestALimitThatIsTooLargeIsCut(t *testing.T) {
	if q, err := parseQuery("limit=5000"); err != nil || q.limit != maxLimit {
		t.Errorf("limit = %d (%v), want %d", q.limit, err, maxLimit)
	}
}
