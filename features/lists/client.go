package lists

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"iter"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/pinset"
)

// This file has what the commands and the web page have in common.

// batchBytes limits the text in one request. JSON can make it six times as long.
const batchBytes = 2 << 20

// batch collects the entries for one request.
type batch struct {
	entries Entries
	bytes   int
}

// AddAll adds records to a list, and gives the whole list the options. send calls the endpoint Add.
// If the records end with an error, those before it are added.
func AddAll(list ByName, options Options, records iter.Seq2[Record, error], send func(AddRequest) iter.Seq2[Tally, error]) (total Tally, err error) {
	if err := list.Validate(); err != nil {
		return total, err
	}
	request := func(entries Entries) error {
		for outcome, err := range send(AddRequest{ByName: list, Options: options, Entries: entries}) {
			if err != nil {
				return err
			}
			total.merge(outcome)
		}
		return nil
	}

	var next batch
	flush := func() (err error) {
		if len(next.entries) > 0 {
			err = request(next.entries)
		}
		next = batch{}
		return err
	}

	var readErr error
	for rec, err := range records {
		switch {
		case err != nil:
			readErr = err
		case rec.Problem != "":
			total.fail(rec.Entry, rec.Problem)
		default:
			next.add(rec.Entry)
		}

		if next.bytes < batchBytes {
			continue
		}
		if err := flush(); err != nil {
			return total, err
		}
	}

	err = flush()
	if err == nil && total.Added+total.Existed > 0 && options != (Options{}) {
		err = request(nil)
	}
	if err == nil && readErr == nil && total.Added+total.Existed+total.Failed == 0 {
		err = ErrEmpty
	}
	return total, cmp.Or(err, readErr)
}

// ErrEmpty is the error of AddAll if there are no records.
var ErrEmpty error = pinset.Invalid("there are no addresses to add")

func (b *batch) add(e Entry) {
	const keys = 50 // the names of the fields
	b.entries = append(b.entries, e)
	b.bytes += len(e.Address) + len(e.Name) + keys
}

// Summary returns a text such as "2 addresses added, 1 was there already".
func (o Tally) Summary() string {
	text := fmt.Sprintf("%s %s added", humanize.Comma(int64(o.Added)), english.PluralWord(o.Added, "address", "addresses"))
	if o.Existed > 0 {
		text += fmt.Sprintf(", %s %s there already", humanize.Comma(int64(o.Existed)), english.PluralWord(o.Existed, "was", "were"))
	}
	if o.Failed > 0 {
		text += fmt.Sprintf(", %s not added", humanize.Comma(int64(o.Failed)))
	}
	return text
}

// WriteCSV writes a report that spreadsheets and Read understand.
func WriteCSV(w io.Writer, rows iter.Seq2[Row, error]) error {
	out := csv.NewWriter(w)
	_ = out.Write([]string{"address", "name", "state", "copies", "bytes", "kept"}) // this only fills a buffer
	for r, err := range rows {
		kept := ""
		if r.Kept != nil {
			kept = r.Kept.String()
		}
		if err == nil {
			err = out.Write([]string{r.Address, asText(r.Name), string(r.State), fmt.Sprint(r.Copies), fmt.Sprint(r.Bytes), kept})
		}
		if err != nil {
			return err
		}
	}

	out.Flush()
	return out.Error()
}

// asText keeps a spreadsheet from running a stranger's name as a formula.
func asText(name string) string {
	if strings.IndexAny(name, "=+-@\t\r") == 0 {
		return "'" + name
	}
	return name
}
