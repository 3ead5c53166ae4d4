package audit

import (
	"bytes"
	_ "embed" // for the page
	"encoding/json"
	"errors"
	"html/template"
	"io"
	"maps"
	"strings"
	"sync"

	"github.com/pinfold/pinfold/pinset"
)

// A page is checked by making it again from the report in it. So the template and all texts that
// it uses are frozen, like a format. A golden test guards them.
//
//go:embed page.html
var pageSource string

var pageTemplate = sync.OnceValue(func() *template.Template {
	funcs := template.FuncMap{"time": FormatTime, "size": pinset.FormatSize, "plural": plural}
	source := strings.ReplaceAll(pageSource, "\r\n", "\n") // git can change the ends of lines on Windows
	return template.Must(template.New("report").Funcs(funcs).Parse(source))
})

// The report is at the end of its page, between these texts. JSON from json.Marshal contains no "<".
const (
	beforeReport = `<script type="application/json" id="report">`
	afterReport  = "</script>\n</html>\n"
)

// Page returns a report as a web page for printing. The page contains the report, and needs no other file.
func Page(doc SignedReceipt) ([]byte, error) {
	if doc.Claims.Report == nil {
		return nil, pinset.Invalid("only an audit report has a page")
	}
	var page bytes.Buffer
	if err := pageTemplate().Execute(&page, doc.Claims); err != nil {
		return nil, err
	}
	text, err := json.Marshal(doc)
	page.WriteString(beforeReport)
	page.Write(text)
	page.WriteString(afterReport)
	return page.Bytes(), err
}

// Parse decodes a file with a receipt, a report, or the page of a report. exact is false if the
// file shows anything else than doc, so that Verify says nothing about it.
func Parse(file []byte) (doc SignedReceipt, exact bool, err error) {
	_, embedded, isPage := bytes.Cut(file, []byte(beforeReport))
	if !isPage {
		if err := json.Unmarshal(file, &doc); err != nil {
			return doc, false, err
		}
		again, err := json.Marshal(doc)
		return doc, err == nil && maps.Equal(wordsOf(file), wordsOf(again)), nil
	}
	if err := json.NewDecoder(bytes.NewReader(embedded)).Decode(&doc); err != nil {
		return doc, false, err
	}

	again, err := Page(doc)
	return doc, err == nil && bytes.Equal(file, again), nil
}

// wordsOf counts the keys and values in JSON. That shows further and repeated keys, which a
// decoder skips, and allows for another layout.
func wordsOf(text []byte) map[json.Token]int {
	words := map[json.Token]int{}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	for {
		word, err := d.Token()
		if errors.Is(err, io.EOF) {
			return words
		}
		if err != nil {
			return nil
		}
		words[word]++
	}
}
