//go:build secondtier

package folder

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/pinset"
)

// BenchmarkScan lists 100,000 files again, of which a tenth can be withdrawn and have moved. All share their sizes with these.
func BenchmarkScan(b *testing.B) {
	dir, w := b.TempDir(), pinset.Withdrawal{ID: "salt", Path: "former name"}
	for i := range 100_000 {
		text := fmt.Sprintf("%6d%s", i, strings.Repeat("x", i/10%1000))
		path := filepath.Join(dir, fmt.Sprint(i/1000), fmt.Sprint(i))
		if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			b.Fatal(err)
		}
		if i%10 == 0 {
			w.Files = append(w.Files, w.FingerprintOf(pinset.Content{Size: uint64(len(text)), Sum: sha256.Sum256([]byte(text))}))
		}
	}
	slices.SortFunc(w.Files, pinset.CompareFingerprints)

	for _, all := range []pinset.Withdrawals{nil, {w}} {
		b.Run(fmt.Sprint(len(all)*len(w.Files), " withdrawn"), func(b *testing.B) {
			opts := Options{Withdrawn: all, Hashes: new(Hashes)}
			scan := func() {
				tree, err := Scan(b.Context(), dir, opts)
				if files, _ := tree.Count(); err != nil || files != 100_000-len(all)*len(w.Files) || tree.Listing() == nil {
					b.Fatal(files, err)
				}
			}
			scan()
			for b.Loop() {
				scan()
			}
		})
	}
}
