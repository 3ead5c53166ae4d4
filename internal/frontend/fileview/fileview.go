// Package fileview contains what the web page and the gateway's albums have in common: the kinds
// of files that browsers show, the order of a folder in the viewer, templates, icons and styles.
// It reads no data, and leaves all addresses to its callers.
package fileview

import (
	"bytes"
	"embed"
	"html/template"
	"strconv"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

// Static contains the style sheets, and the script of the viewer, in the folder "static".
//
//go:embed static
var Static embed.FS

//go:embed parts.html
var parts string

// NewTemplate returns the templates "content", "not-shown" and "folder-entries", and the
// functions "icon" and "count".
func NewTemplate() *template.Template {
	return template.Must(template.New("fileview").Funcs(template.FuncMap{"icon": Icon, "count": Count}).Parse(parts))
}

//go:embed icons
var iconFiles embed.FS

// Icon returns an SVG element. The icons come from lucide.dev.
func Icon(name string) (template.HTML, error) {
	raw, err := iconFiles.ReadFile("icons/" + name + ".svg")
	_, shapes, _ := bytes.Cut(raw, []byte("stroke-linejoin=\"round\"\n>"))
	return template.HTML(`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true">` + string(shapes)), err
}

// NoPicture is the icon of a picture as an SVG file. Its grey suits the light and the dark page.
var NoPicture = func() []byte {
	element, _ := Icon("image")
	_, shapes, _ := bytes.Cut([]byte(element), []byte(">"))
	return append([]byte(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="-28 -28 80 80" fill="none" stroke="#858d96" stroke-width="1.5" stroke-linecap="round" stroke-linejoin="round">`), shapes...)
}()

// Size returns a number of bytes for people. The space before the unit does not break.
func Size(n uint64) string { return strings.ReplaceAll(pinset.FormatSize(n), " ", "\u00a0") }

// Count returns a number with commas between the thousands.
func Count(n int) string {
	s := strconv.Itoa(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
