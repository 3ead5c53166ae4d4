package listfolder

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/gabriel-vasile/mimetype"

	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/storage/zipfile"
	"github.com/pinfold/pinfold/internal/text/spelling"
)

// Strangers choose the names of rows. The name of a file does not depend on which other rows are
// saved, so a later download finds it again.

const (
	maxName  = 150  // in bytes, without tag and extension
	headSize = 4096 // number of bytes that show the type of a file
)

var (
	extensionPattern = regexp.MustCompile(`\.[A-Za-z][A-Za-z0-9]{0,4}$`)
)

// file is a row with a safe and distinct name, which may still lack its extension.
type file struct {
	lists.Row
	name string
}

// names counts the claims to each name; see zipfile.FoldName.
type names map[string]int

func nameRows(rows []lists.Row) ([]file, names) {
	files := make([]file, len(rows))
	claims := names{ReportName: 1}
	for i, row := range rows {
		files[i] = file{row, cmp.Or(safeName(row.Name), safeName(path.Base(row.Address)), safeName(row.Address))}
		claims[zipfile.FoldName(files[i].name)]++
	}

	for i, e := range files {
		if claims[zipfile.FoldName(e.name)] > 1 {
			extension := extensionOf(e.name)
			files[i].name = claims.free(strings.TrimSuffix(e.name, extension), extension, e.Address)
			claims[zipfile.FoldName(files[i].name)]++
		}
	}
	return files, claims
}

// free returns stem and extension if nothing claims that name. Otherwise it puts a tag between them.
func (n names) free(stem, extension, address string) string {
	if n[zipfile.FoldName(stem+extension)] == 0 {
		return stem + extension
	}
	for tag := sha256.Sum256([]byte(address)); ; tag = sha256.Sum256(tag[:]) {
		tagged := fmt.Sprintf("%s (%.4x)", stem, tag)
		if n[zipfile.FoldName(tagged)]+n[zipfile.FoldName(tagged+extension)] == 0 {
			return tagged + extension
		}
	}
}

func (n names) withExtension(e file, extension string) string {
	if strings.HasSuffix(e.name, extension) {
		return e.name
	}
	return n.free(e.name, extension, e.Address)
}

// safeName returns a name that every system takes for a plain, visible file, or "".
func safeName(name string) string {
	name = zipfile.FileName(name)
	if len(name) > maxName {
		name = strings.ToValidUTF8(name[:maxName], "")
	}
	if strings.HasPrefix(name, "-") {
		name = "_" + name
	}
	return strings.TrimRight(spelling.NoDevice(name), ". ")
}

func extensionOf(name string) string { return extensionPattern.FindString(name) }

// extensionFor returns the extension for a file that begins with head, or "". A stranger's program
// gets none, because a click would then run it.
func extensionFor(head []byte) string {
	documents := []string{".json", ".txt", ".csv", ".xml", ".html", ".pdf", ".epub", ".docx", ".xlsx", ".pptx", ".odt", ".ods", ".zip", ".gz", ".tar"}
	for t := mimetype.Detect(head); t != nil; t = t.Parent() {
		kind, _, _ := strings.Cut(t.String(), "/")
		if slices.Contains([]string{"image", "audio", "video", "model", "font"}, kind) || slices.Contains(documents, t.Extension()) {
			return t.Extension()
		}
	}
	return ""
}
