package pinset

import (
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
)

// The values of Work.Kind.
const (
	WorkScan   = "scan"
	WorkVerify = "verify"
	WorkGC     = "gc"
	WorkRemove = "remove"
	WorkWait   = "wait" // a download waits for a member
)

// Work says how far some long work has come in its present step. Figures that are not known are 0.
type Work struct {
	Kind string `json:"kind"`           // scan, verify, gc, remove or wait
	Name string `json:"name,omitempty"` // name of the source that is scanned, or of the list that is removed; ID of a download
	Step string `json:"step"`           // for people, such as "reading"

	Items      uint64 `json:"items,omitempty"`
	TotalItems uint64 `json:"total_items,omitempty"`
	Files      uint64 `json:"files,omitempty"`
	TotalFiles uint64 `json:"total_files,omitempty"`
	Blocks     uint64 `json:"blocks,omitempty"`
	Bytes      uint64 `json:"bytes,omitempty"`
	TotalBytes uint64 `json:"total_bytes,omitempty"`
}

// Amounts returns how much of the step is done, and its total or 0. Both are items if it has any, and otherwise bytes.
func (w Work) Amounts() (done, total uint64) {
	if w.TotalItems > 0 {
		return w.Items, w.TotalItems
	}
	return w.Bytes, w.TotalBytes
}

// String returns a text such as "reading 12 of 300 files, 6 MB of 150 MB".
func (w Work) String() string {
	number := func(n uint64) string { return humanize.Comma(int64(n)) }
	count := func(n uint64, noun string) string { return number(n) + " " + english.PluralWord(int(n), noun, "") }

	var figures []string
	switch {
	case w.TotalItems > 0:
		figures = append(figures, number(w.Items)+" of "+count(w.TotalItems, "item"))
	case w.TotalFiles > 0:
		figures = append(figures, number(min(w.Files, w.TotalFiles))+" of "+count(w.TotalFiles, "file"))
	case w.Files > 0:
		figures = append(figures, count(w.Files, "file"))
	case w.Blocks > 0:
		figures = append(figures, count(w.Blocks, "block"))
	}

	switch {
	case w.TotalBytes > 0 && w.Bytes > 0:
		figures = append(figures, FormatSize(min(w.Bytes, w.TotalBytes))+" of "+FormatSize(w.TotalBytes))
	case w.Bytes > 0:
		figures = append(figures, FormatSize(w.Bytes))
	}
	return strings.TrimSpace(w.Step + " " + strings.Join(figures, ", "))
}
