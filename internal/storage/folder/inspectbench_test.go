//go:build secondtier

package folder

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/internal/storage/guard/guarddb"
)

// BenchmarkGuardedScan lists and judges 100,000 small files, of which none or all are new. The private files have the same sizes.
func BenchmarkGuardedScan(b *testing.B) {
	const count = 100_000
	dir := b.TempDir()
	lesson := guard.Lesson{Item: guard.Item{ID: 1, Name: "Papers"}}
	for i := range count {
		text := fmt.Sprintf("%6d%s", i, strings.Repeat("x", i/10%1000))
		path := filepath.Join(dir, fmt.Sprint(i/1000), fmt.Sprint(i))
		if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			b.Fatal(err)
		}
		lesson.AddFile(uint64(len(text)), []guard.Sum{sha256.Sum256([]byte(path))})
	}

	many := guarddb.In(b.TempDir())
	if err := many.Learn(lesson); err != nil {
		b.Fatal(err)
	}

	for _, row := range []struct {
		name      string
		known     guard.Known
		hasPassed bool
	}{
		{"unchanged/none private", guarddb.In(b.TempDir()), true},
		{"unchanged/100000 private", many, true},
		{"new/none private", guarddb.In(b.TempDir()), false},
		{"new/100000 private", many, false},
	} {
		b.Run(row.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				tree, err := Scan(b.Context(), dir, Options{})
				if err != nil {
					b.Fatal(err)
				}
				g := Guard{Rules: new(guard.Rules), Known: row.known, Newest: NoVersion(), HasPassed: func(string, Stamp) bool { return row.hasPassed }}
				if found, err := tree.Inspect(b.Context(), g); err != nil || len(found) > 0 {
					b.Fatal(found, err)
				}
			}
		})
	}
}
