//go:build unix && secondtier

package clients

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// benchSize is the size of each add, by default 256 MiB.
func benchSize() int64 {
	if n, err := strconv.Atoi(os.Getenv("PROXY_BENCH_MIB")); err == nil {
		return int64(n) << 20
	}
	return 256 << 20
}

// BenchmarkAdd compares adding new data to a Kubo ("direct") and to the proxy. It
// alternates between them and reports the medians. An add ends when the data is on disk,
// which Kubo alone does not wait for.
func BenchmarkAdd(b *testing.B) {
	b.Run("kubo", func(b *testing.B) { compareAdds(b, startPeer(b, kubotest.Start(b))) })
	b.Run("embedded", func(b *testing.B) { compareAdds(b, startPeer(b, nil)) })
}

// turn is the duration of one add, and the CPU time of this process (the client and the
// proxy) and of the Kubos, in seconds.
type turn struct{ clock, here, kubos float64 }

func (t turn) worked() float64 { return t.here + t.kubos }

func compareAdds(b *testing.B, p *peer) {
	bases := [2]string{urlOf(b, kubotest.Start(b)), p.api}
	size := benchSize()
	seed := uint64(1)
	var turns [2][]turn
	first := 0.0
	before := resident(b, "VmRSS")
	if err := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0); err != nil { // the peak counts from here
		b.Log(err)
	}

	for b.Loop() {
		for k, round := 0, len(turns[0]); k < 2; k++ {
			i := (k + round) % 2
			seed++
			here, kubos := processor(b)
			took, at := addOnce(b, bases[i], size, seed)
			hereNow, kubosNow := processor(b)
			turns[i] = append(turns[i], turn{took.Seconds(), hereNow - here, kubosNow - kubos})
			if i == 1 {
				first = max(first, at)
			}
		}
	}

	clock := func(i int) float64 { return median(turns[i], func(t turn) float64 { return t.clock }) }
	worked := func(i int) float64 { return median(turns[i], turn.worked) }
	for i, name := range []string{"direct-", "proxy-"} {
		b.ReportMetric(float64(size)/1e6/clock(i), name+"MB/s")
		b.ReportMetric(worked(i), name+"processor-s")
		b.ReportMetric(median(turns[i], func(t turn) float64 { return t.here }), name+"here-s")
	}

	b.ReportMetric(100*clock(0)/clock(1), "%-of-direct")
	b.ReportMetric(100*worked(0)/worked(1), "%-of-direct-by-processor")
	b.ReportMetric(100*first, "%-sent-at-first-line")
	b.ReportMetric(resident(b, "VmHWM"), "peak-MiB")
	b.ReportMetric(resident(b, "VmHWM")-before, "growth-MiB")
}

func median(turns []turn, what func(turn) float64) float64 {
	var all []float64
	for _, t := range turns {
		all = append(all, what(t))
	}
	slices.Sort(all)
	return (all[(len(all)-1)/2] + all[len(all)/2]) / 2
}

// addOnce returns how long an add takes, and which part of the body was sent before the
// response began.
func addOnce(b *testing.B, base string, size int64, seed uint64) (time.Duration, float64) {
	b.Helper()
	in, out := io.Pipe()
	var sent atomic.Int64
	go func() {
		fmt.Fprintf(out, partHead, 1)
		_, err := io.CopyN(out, counted{newFresh(seed), &sent}, size)
		fmt.Fprint(out, "\r\n--b--\r\n")
		out.CloseWithError(err)
	}()

	r, err := http.NewRequestWithContext(b.Context(), http.MethodPost, base+"/api/v0/add?progress=true", in)
	if err != nil {
		b.Fatal(err)
	}

	r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
	start := time.Now()
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		b.Fatal(err)
	}
	defer resp.Body.Close()

	lines := bufio.NewReader(resp.Body)
	if _, err := lines.ReadString('\n'); err != nil {
		b.Fatal(err)
	}

	firsts := float64(sent.Load()) / float64(size)
	raw, err := io.ReadAll(lines)
	if err != nil || !strings.Contains(string(raw), `"Hash"`) {
		b.Fatalf("add ends with %v and the trailer %s, want a hash", err, resp.Trailer)
	}

	unix.Sync()
	return time.Since(start), firsts
}

// counted counts the bytes that are read.
type counted struct {
	io.Reader
	n *atomic.Int64
}

func (c counted) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.n.Add(int64(n))
	return n, err
}

// processor returns the CPU time of this process and of its children, the Kubos, in
// seconds. It is more reliable than the duration on a busy machine.
func processor(b *testing.B) (here, kubos float64) {
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		b.Fatal(err)
	}

	for _, path := range stats {
		raw, err := os.ReadFile(path)
		if err != nil {
			continue // it has ended
		}

		_, rest, _ := strings.Cut(string(raw), ") ") // after the name: state, parent, ...
		f := strings.Fields(rest)
		id := filepath.Base(filepath.Dir(path))
		self := strconv.Itoa(os.Getpid())
		if len(f) < 13 {
			continue
		}

		sum := 0.0
		for _, ticks := range f[11:13] {
			n, err := strconv.ParseFloat(ticks, 64)
			if err != nil {
				b.Fatal(err)
			}
			sum += n / 100
		}

		switch self {
		case id:
			here = sum
		case f[1]:
			kubos += sum
		}
	}
	return here, kubos
}

// resident returns the current (VmRSS) or maximum (VmHWM) memory use of this process in
// MiB, or 0 if it is unknown.
func resident(b *testing.B, what string) float64 {
	raw, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0
	}

	for line := range strings.Lines(string(raw)) {
		if rest, ok := strings.CutPrefix(line, what+":"); ok {
			kib, err := strconv.ParseFloat(strings.Fields(rest)[0], 64)
			if err != nil {
				b.Fatal(err)
			}
			return kib / 1024
		}
	}
	return 0
}

// BenchmarkForwarded compares a small request to Kubo with the same request through the
// proxy.
func BenchmarkForwarded(b *testing.B) {
	ref := kubotest.Start(b)
	p := startPeer(b, ref)
	var took [2][]time.Duration
	for b.Loop() {
		for i, base := range []string{urlOf(b, ref), p.api} {
			start := time.Now()
			r, err := http.Post(base+"/api/v0/block/stat?arg="+emptied, "", nil)
			if err != nil {
				b.Fatal(err)
			}
			_, _ = io.Copy(io.Discard, r.Body)
			r.Body.Close()
			took[i] = append(took[i], time.Since(start))
		}
	}

	var median [2]float64
	for i := range took {
		slices.Sort(took[i])
		median[i] = took[i][len(took[i])/2].Seconds() * 1000
	}

	b.ReportMetric(median[0], "direct-ms")
	b.ReportMetric(median[1], "proxy-ms")
	b.ReportMetric(median[1]-median[0], "added-ms")
}

// BenchmarkPinLs lists 20,000 pins, or $PROXY_BENCH_PINS, with the embedded node.
func BenchmarkPinLs(b *testing.B) {
	p := startPeer(b, nil)
	n := 20000
	if v, err := strconv.Atoi(os.Getenv("PROXY_BENCH_PINS")); err == nil {
		n = v
	}

	const batch = 2000
	for at := 0; at < n; at += batch {
		var all []file
		for i := range min(batch, n-at) {
			all = append(all, file{fmt.Sprint("f", at+i), fmt.Sprint("pin ", at+i), false})
		}
		if r := ask(b, p.api, request{path: "add?silent=true", files: all}); r.status != 200 || r.trailer != "" {
			b.Fatalf("add answers %d %s, want 200 and no error", r.status, r.trailer)
		}
	}

	var first time.Duration
	lines := 0
	for b.Loop() {
		start := time.Now()
		r, err := http.Post(p.api+"/api/v0/pin/ls?stream=true&type=recursive", "", nil)
		if err != nil {
			b.Fatal(err)
		}

		in := bufio.NewScanner(r.Body)
		for got := 0; in.Scan(); got++ {
			if got == 0 {
				first = max(first, time.Since(start))
			}
			lines++
		}
		r.Body.Close()
	}

	b.ReportMetric(float64(lines)/b.Elapsed().Seconds(), "pins/s")
	b.ReportMetric(float64(lines)/float64(b.N), "pins")
	b.ReportMetric(float64(first.Milliseconds()), "first-ms")
}
