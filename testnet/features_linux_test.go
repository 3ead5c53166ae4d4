//go:build secondtier

package testnet_test

import (
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

var (
	featureSeed  = flag.Uint64("features.seed", 1, "seed of the sizes of the files in BenchmarkFeatures")
	featureScale = flag.Float64("features.scale", 1, "factor for the size of its inputs")
	featureOnly  = flag.String("features.only", "", "time only the jobs that match this `pattern`")
)

// The columns of the table.
const (
	onEmbedded = "pinfold embedded"
	onKubo     = "pinfold on Kubo"
	plainKubo  = "Kubo"
	restic     = "restic"
	rival      = "ipfs-cluster"
)

// BenchmarkFeatures times each feature through each interface on one member, beside the programs that do the
// same job, and prints a table. The contenders take turns, because the speed of a machine drifts.
func BenchmarkFeatures(b *testing.B) {
	table := featureTable{times: map[featureCell][]float64{}}
	turns := func(b *testing.B, in featureInput, systems map[string]func(*featureRun)) {
		for run := range *realRuns {
			for _, who := range featureColumns {
				if jobs := systems[who]; jobs != nil {
					b.Run(fmt.Sprintf("run=%d/%s", run+1, who), func(b *testing.B) {
						jobs(&featureRun{b: b, in: in, who: who, table: &table})
						b.ReportMetric(0, "ns/op")
					})
				}
			}
		}
	}

	for kind, name := range featureInputs {
		b.Run(name, func(b *testing.B) {
			turns(b, newFeatureInput(b, kind), map[string]func(*featureRun){onEmbedded: pinfoldJobs, onKubo: pinfoldJobs, plainKubo: kuboJobs, restic: resticJobs})
		})
	}
	b.Run("wide", func(b *testing.B) {
		turns(b, newWideInput(b), map[string]func(*featureRun){onEmbedded: wideJobs, onKubo: wideJobs, plainKubo: wideKuboJobs, restic: wideResticJobs})
	})
	b.Run("pins", func(b *testing.B) {
		turns(b, newPinList(b), map[string]func(*featureRun){onEmbedded: pinsetJobs, rival: rivalPinsetJobs})
	})

	fmt.Print("\n", table.markdown(), "\n")
	if *realDocs != "" && !b.Failed() {
		writeTable(b, *realDocs, "BenchmarkFeatures", table.markdown())
	}
}

var (
	featureColumns = []string{onEmbedded, onKubo, plainKubo, restic, rival}
	featureInputs  = []string{"tiny", "film", "files"}
)

// featureInput is folders of one shape with different content, so that no add finds its blocks stored.
type featureInput struct {
	kind    int // index in featureInputs
	folders []string
	files   []string // the paths in each folder
}

func scaled(n float64) int { return int(n * *featureScale) }

func newFeatureInput(b *testing.B, kind int) featureInput {
	sizes := [][]int{{4000}, {scaled(300e6)}, make([]int, scaled(5000))}[kind]
	dice := rand.New(rand.NewPCG(*featureSeed, 0))
	in := featureInput{kind: kind}
	for i := range sizes {
		if sizes[i] == 0 {
			sizes[i] = int(100 * math.Pow(2000, dice.Float64()))
		}
		in.files = append(in.files, fmt.Sprintf("d%d/f%d", i%50, i))
	}

	noise := rand.NewChaCha8([32]byte{byte(*featureSeed)})
	for range 4 {
		folder := b.TempDir()
		for i, name := range in.files {
			writeFrom(b, filepath.Join(folder, name), io.LimitReader(noise, int64(sizes[i])))
		}
		in.folders = append(in.folders, folder)
	}
	return in
}

func newWideInput(b *testing.B) featureInput {
	folder := b.TempDir()
	for i := range scaled(50_000) {
		writeFrom(b, filepath.Join(folder, fmt.Sprint("file", i)), strings.NewReader(""))
	}
	return featureInput{folders: []string{folder}}
}

// newPinList writes an export in the format of ipfs-cluster, which both programs import.
func newPinList(b *testing.B) featureInput {
	var lines strings.Builder
	for i := range scaled(100_000) {
		fmt.Fprintf(&lines, `{"cid":"%s","type":"pin","name":"item %d","mode":"recursive","max_depth":-1,"replication_factor_min":-1,"replication_factor_max":-1}`+"\n",
			rawCID(fmt.Append(nil, i)), i)
	}
	file := filepath.Join(b.TempDir(), "pins.jsonl")
	writeFrom(b, file, strings.NewReader(lines.String()))
	return featureInput{files: []string{file}}
}

// writeFrom dates the file back, because a scan reads a file again that has only just changed.
func writeFrom(b *testing.B, path string, content io.Reader) {
	must(b, os.MkdirAll(filepath.Dir(path), 0o700))
	f, err := os.Create(path)
	must(b, err)
	_, err = io.Copy(f, content)
	must(b, err)
	must(b, f.Close())
	must(b, os.Chtimes(path, time.Time{}, time.Now().Add(-time.Hour)))
}

// featureRun is one turn of a contender.
type featureRun struct {
	b     *testing.B
	in    featureInput
	who   string
	table *featureTable
	env   []string // further variables of its commands
}

// time runs a job, unless -features.only leaves it out.
func (r *featureRun) time(job string, do func()) {
	if regexp.MustCompile(*featureOnly).MatchString(job) {
		r.timeAlways(job, do)
	}
}

// timeAlways is for a job that later ones need.
func (r *featureRun) timeAlways(job string, do func()) {
	syscall.Sync()
	began := time.Now()
	do()
	r.table.add(featureCell{job, r.who, r.in.kind}, time.Since(began))
}

func (r *featureRun) newPath() string { return filepath.Join(r.b.TempDir(), "out") }

func (r *featureRun) newPeer() *benchCluster {
	c := newBenchCluster(r.b, testnettest.Exe)
	if r.who == onKubo {
		c.kubos = []string{kubotest.Start(r.b).API}
	}
	c.grow(r.b, 1)
	return c
}

type featureCell struct {
	job, who string
	input    int
}

type featureTable struct {
	jobs  []string
	times map[featureCell][]float64
}

func (t *featureTable) add(cell featureCell, took time.Duration) {
	if !slices.Contains(t.jobs, cell.job) {
		t.jobs = append(t.jobs, cell.job)
	}
	t.times[cell] = append(t.times[cell], took.Seconds())
}

// markdown has the medians of all inputs in one cell, and how the embedded node compares with the fastest rival.
func (t *featureTable) markdown() string {
	var text strings.Builder
	fmt.Fprintf(&text, "| job | %s | ratio |\n|---|%s\n", strings.Join(featureColumns, " | "), strings.Repeat("--:|", len(featureColumns)+1))
	for _, job := range t.jobs {
		cells := make([][]string, len(featureColumns)+1)
		for input := range featureInputs {
			fastest := math.Inf(1)
			for i, who := range featureColumns {
				if runs := t.times[featureCell{job, who, input}]; len(runs) > 0 {
					cells[i] = append(cells[i], fmt.Sprintf("%.2f", median(runs)))
					if who != onEmbedded && who != onKubo {
						fastest = min(fastest, median(runs))
					}
				}
			}
			if own := t.times[featureCell{job, onEmbedded, input}]; len(own) > 0 && !math.IsInf(fastest, 1) {
				cells[len(featureColumns)] = append(cells[len(featureColumns)], fmt.Sprintf("%.1f", median(own)/fastest))
			}
		}

		text.WriteString("| " + job)
		for _, cell := range cells {
			text.WriteString(" | " + strings.Join(cell, " / "))
		}
		text.WriteString(" |\n")
	}
	return text.String() + "\n" + caption("Median") + "\n"
}
