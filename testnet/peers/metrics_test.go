package peers_test

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

var update = flag.Bool("update", false, "write the table of metrics into the guide")

// metricTable returns a table of the metrics in a response of GET /metrics.
func metricTable(page string) string {
	var rows []string
	for _, m := range regexp.MustCompile(`# HELP (pinfold_\w+) (.*)\n# TYPE \w+ (\w+)\n[^{ ]*({.*})? `).FindAllStringSubmatch(page, -1) {
		var labels []string
		for _, l := range regexp.MustCompile(`(\w+)="`).FindAllStringSubmatch(m[4], -1) {
			if l[1] != "le" { // all histograms have this label
				labels = append(labels, "`"+l[1]+"`")
			}
		}
		rows = append(rows, fmt.Sprintf("| `%s` | %s | %s | %s |\n", m[1], m[3], strings.Join(labels, ", "), m[2]))
	}
	slices.Sort(rows)
	return "| metric | type | labels | meaning |\n|---|---|---|---|\n" + strings.Join(rows, "")
}

// TestMonitoringPage compares the table in docs/guide/monitoring.md with the metrics of a
// running peer. It also checks that the dashboard, the alert rules and the table for
// users of ipfs-cluster use only these metrics.
func TestMonitoringPage(t *testing.T) {
	tiertest.Second(t, "waits for the metrics that begin late")
	t.Parallel()
	r := &daemontest.Rig{T: t}
	p := r.Join(map[string]string{"ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "proxy.listen": "127.0.0.1:0"})
	resp, err := http.Post(p.Daemon.StartInfo(t.Context()).Proxy[0]+"/api/v0/version", "", nil)
	if err != nil {
		t.Fatal(err)
	}

	resp.Body.Close()
	p.AddNamed(t, "note", "The only copy of an item is a problem, and an empty cluster has none.")

	var metrics string
	kubotest.Eventually(t, daemontest.Timeout, "the metrics that begin late are there", func() error {
		resp, err := p.HTTP().Get("http://pinfold/metrics")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		raw, err := io.ReadAll(resp.Body)
		metrics = string(raw)
		for _, name := range []string{"blocks_bytes_total", "member_report_age_seconds", "problems", "api_request_duration_seconds", "proxy_request_duration_seconds"} {
			if !strings.Contains(metrics, "# TYPE pinfold_"+name+" ") {
				err = errors.Join(err, fmt.Errorf("%s is missing", name))
			}
		}
		return err
	})

	const page = "../../docs/guide/monitoring.md"
	raw, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}

	before, rest, _ := strings.Cut(string(raw), "| metric |")
	_, after, _ := strings.Cut(rest, "\n\n")
	want := before + metricTable(metrics) + "\n" + after
	if *update {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if diff := cmp.Diff(string(raw), want); diff != "" {
		t.Errorf("update it with: go test ./testnet/peers -run MonitoringPage -update\n%s", diff)
	}

	files, _ := filepath.Glob("../../docs/monitoring/*")
	if len(files) != 2 {
		t.Errorf("the dashboard or the alert rules are missing: %q", files)
	}

	for _, file := range append(files, "../../docs/guide/ipfs-cluster-clients.md") {
		raw, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range regexp.MustCompile(`pinfold_\w+`).FindAllString(string(raw), -1) {
			family := regexp.MustCompile(`_seconds_(bucket|sum|count)$`).ReplaceAllString(name, "_seconds")
			if !strings.Contains(metrics, "# TYPE "+family+" ") {
				t.Errorf("%s uses %s, which does not exist", filepath.Base(file), name)
			}
		}
	}
}

func TestMetricsShowADeadNodeAtOnce(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		p, other := r.Peers[0], r.Peers[1]
		want := func(when string, patterns ...string) {
			t.Helper()
			resp := daemontest.Must(p.HTTP().Get("http://pinfold/metrics"))
			defer resp.Body.Close()
			page := daemontest.Must(io.ReadAll(resp.Body))
			for _, pattern := range patterns {
				if !regexp.MustCompile(`(?m)^pinfold_` + pattern + `$`).Match(page) {
					t.Fatalf("%s, no metric matches %s:\n%s", when, pattern, page)
				}
			}
		}

		r.PinAt(other, 1, p.ID(t))
		time.Sleep(150 * time.Second)
		want("after a fetch", `ipfs_up 1`, `fetch_duration_seconds_count{result="pinned"} 1`, `member_report_age_seconds{name="p2",.*} 1\d\d`)

		p.Node.(*ipfsclienttest.Fake).Stop()
		want("at once", `ipfs_up 0`)
		time.Sleep(10 * time.Second)
		want("after ten seconds", `ipfs_up 0`, `problems{code="ipfs-offline",state="pending"} 1`)
		time.Sleep(12 * time.Minute)
		want("after the delay", `problems{code="ipfs-offline",state="firing"} 1`)

		daemontest.Must(p.Call(t.Context(), overview.Mute, overview.MuteRequest{Code: "ipfs-offline"}))
		want("after a mute", `ipfs_up 0`, `problems{code="ipfs-offline",state="muted"} 1`)

		p.Node.(*ipfsclienttest.Fake).Start()
		time.Sleep(10 * time.Second)
		want("when the node is back", `ipfs_up 1`)
	})
}

// TestAlertRules checks with Prometheus' own program that each alert fires when it should.
func TestAlertRules(t *testing.T) {
	promtool := tiertest.Program(t, "promtool")
	if out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", "testdata/alerts_test.yml").CombinedOutput(); err != nil {
		t.Errorf("promtool fails: %v\n%s", err, out)
	}
}
