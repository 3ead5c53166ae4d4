//go:build secondtier

package longtest

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/testnet"
)

// quantity is a column of the samples and a panel of the plot.
type quantity struct {
	column, metric, title string
	unit                  float64 // the plot and the table divide by it

	// allowed returns by how much the quantity may grow from a value. It is nil if there is no rule.
	allowed func(from float64) float64
}

var quantities = []quantity{
	{"pins", "pinfold_pins", "pins", 1, nil},
	{"goroutines", "go_goroutines", "goroutines", 1, noTrend},
	{"files", "files", "open files", 1, noTrend},
	{"sockets", "sockets", "sockets", 1, twoForEachMember},
	{"heap", "go_gc_heap_live_bytes", "live heap, MB", 1e6, oneFifth},
	{"resident", "process_resident_memory_bytes", "resident memory, MB", 1e6, oneFifth},
}

// noTrend allows for the few connections and requests that happen to be open.
func noTrend(from float64) float64 { return max(3, from/20) }

// twoForEachMember allows for what a fault can leave behind, once for each other member: the listener
// of a tunnel, and a second connection if both sides have dialled at once. That is less than one
// socket for each cut or restart between the two rounds.
func twoForEachMember(float64) float64 { return 2 * float64(len(peers)-1) }

func oneFifth(from float64) float64 { return from / 5 }

const samplesFile = "long-run.csv"

// sample appends the metrics of all peers to a file, 240 times in a run.
func (r *run) sample(ctx context.Context) {
	file, err := os.Create(filepath.Join(*outDir, samplesFile))
	r.must(err)
	if err != nil {
		return
	}
	defer func() { r.must(file.Close()) }()

	header := "second,peer"
	for _, q := range quantities {
		header += "," + q.column
	}

	fmt.Fprintln(file, header)
	for next := r.start; wait.Sleep(ctx, time.Until(next)) == nil && ctx.Err() == nil; next = next.Add(max(time.Second, *length/240)) {
		for _, p := range r.net.Peers {
			values, err := scrape(ctx, p)
			if err != nil {
				continue // the peer is stopped; report checks that enough samples exist
			}
			values["files"], values["sockets"] = countKinds(openFiles(p))

			line := fmt.Sprintf("%.0f,%s", r.clock().Seconds(), p.Name)
			for _, q := range quantities {
				line += fmt.Sprintf(",%.0f", values[q.metric])
			}
			_, err = fmt.Fprintln(file, line)
			r.must(err)
		}
	}
}

// scrape returns the metrics of a peer by name.
func scrape(ctx context.Context, p *testnet.Peer) (map[string]float64, error) {
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", datadir.Dir(p.Dir).Socket())
		},
	}}

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/metrics", nil)
	if err != nil {
		return nil, err
	}

	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("get metrics of %s: %s", p.Name, resp.Status)
	}
	values := map[string]float64{}
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		name, text, _ := strings.Cut(lines.Text(), " ")
		if value, err := strconv.ParseFloat(text, 64); err == nil {
			values[name] = value
		}
	}
	return values, lines.Err()
}
