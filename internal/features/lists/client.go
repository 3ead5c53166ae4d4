package lists

import (
	"cmp"
	"errors"
	"iter"

	"github.com/pinfold/pinfold/internal/text/textfile"
	"github.com/pinfold/pinfold/pinset"
)

// This file has what the commands and the web page have in common.

// batchBytes limits the text in one request. JSON can make it six times as long.
const batchBytes = 2 << 20

// batchEntries is low enough that a request ends soon, so that the caller can show progress.
const batchEntries = 1000

// batch collects the entries for one request.
type batch struct {
	entries Entries
	bytes   int
}

// AddAll adds records to a list, and gives the whole list the options. send calls the endpoint Add.
// If the records end with an error, those before it are added. A file in another encoding adds no further batch.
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
		if errors.Is(err, textfile.ErrNotUTF8) {
			return total, err
		}
		readErr = err
		total.note(rec)
		for _, e := range rec.Entries {
			next.add(e)
			if next.bytes < batchBytes && len(next.entries) < batchEntries {
				continue
			}
			if err := flush(); err != nil {
				return total, err
			}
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

// ErrEmpty is the error of AddAll if the records have neither addresses nor faults.
var ErrEmpty error = pinset.Invalid("there are no addresses to add")

func (b *batch) add(e Entry) {
	const keys = 70 // the names of the fields
	b.entries = append(b.entries, e)
	b.bytes += len(e.Address) + len(e.Name) + len(e.Field) + len(e.From) + keys
}

// RecordsOf turns the response of Links into records for AddAll.
func RecordsOf(links iter.Seq2[Link, error]) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		for l, err := range links {
			var r Record
			if l.LeftOut != nil {
				r.LeftOut = []BadEntry{*l.LeftOut}
			} else if err == nil {
				r.Entries = []Entry{l.Entry}
			}
			if !yield(r, err) {
				return
			}
		}
	}
}
