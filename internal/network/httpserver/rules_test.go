package httpserver

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// The results of a forwarded upload are kept in memory until its end, so they must not
// include a progress report for each part of a large file.
func TestForwardedUploadHasNoProgressReports(t *testing.T) {
	file := pinset.Added{Path: "f", CID: cid.MustParse("QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn")}
	results := func(yield func(pinset.Added, error) bool) {
		_ = yield(pinset.Added{Path: "f", Bytes: 256 << 10}, nil) && yield(file, nil)
	}
	for forwardedFor, want := range map[string]int{"": 2, "192.0.2.1": 1} {
		r := httptest.NewRequest(http.MethodPost, "/add", nil)
		if forwardedFor != "" {
			r.Header.Set("X-Forwarded-For", forwardedFor)
		}
		n := 0
		for range AfterUpload(r, results) {
			n++
		}
		if n != want {
			t.Errorf("forwarded for %q: %d results, want %d", forwardedFor, n, want)
		}
	}
}
