package metrics

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestPage(t *testing.T) {
	m := New([]Metric{
		{Name: "pins", Help: "Pins.", Read: func(add func(uint64, ...string)) { add(5) }},
		{Name: "bytes_total", Help: "Bytes.", Counter: true, Labels: []string{"direction"},
			Read: func(add func(uint64, ...string)) { add(1, "in"); add(2, "out") }},
	})

	m.Committed(3 * time.Millisecond)
	m.Request("POST", "/pins/{cid}", 200, time.Millisecond)
	m.Request("BREW", "", 405, time.Millisecond)
	m.Request("POUR", "", 405, time.Millisecond)
	m.ProxyRequest("pin/add", 200, 2*time.Second)
	m.FetchEnded(true, time.Minute)
	w := httptest.NewRecorder()
	m.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	page := w.Body.String()
	for _, want := range []string{
		"# TYPE pinfold_pins gauge\npinfold_pins 5\n",
		"# TYPE pinfold_bytes_total counter\npinfold_bytes_total{direction=\"in\"} 1\npinfold_bytes_total{direction=\"out\"} 2\n",
		"pinfold_commit_seconds_count 1\n",
		`pinfold_api_requests_total{code="200",method="POST",route="/pins/{cid}"} 1`,
		`pinfold_api_requests_total{code="405",method="other",route=""} 2`, // made-up methods share one series
		`pinfold_api_request_duration_seconds_count{method="other",route=""} 2`,
		`pinfold_proxy_request_duration_seconds_sum{command="pin/add"} 2`,
		`pinfold_fetch_duration_seconds_sum{result="pinned"} 60`,
		`pinfold_fetch_duration_seconds_count{result="failed"} 0`,
		"go_goroutines ", "process_resident_memory_bytes ",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}

	if t.Failed() {
		t.Log(page)
	}
}
