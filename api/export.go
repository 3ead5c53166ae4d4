package api

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"iter"
	"maps"
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// Exporter passes the header and the pins of an export to its arguments. It returns the export
// with its digest, and the signature of its end.
type Exporter func(writeHeader func(e pinset.Export, signature []byte) error, writePin func(pinset.Pin) error) (e pinset.Export, signature []byte, err error)

var errStopped = errors.New("the reader has stopped")

// ExportLines yields the JSON lines of an export, without their line breaks.
func ExportLines(export Exporter) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		send := func(line []byte, err error) error {
			if err == nil && !yield(line, nil) {
				return errStopped
			}
			return err
		}

		var encoder Encoder
		end, signature, err := export(func(e pinset.Export, signature []byte) error {
			return WriteHead(e, signature, func(line any) error { return send(json.Marshal(line)) })
		}, func(p pinset.Pin) error { return send(encoder.Pin(nil, Pin{Pin: p}), nil) })
		if err == nil {
			err = send(json.Marshal(ExportEnd{Pins: &end.Pins, Digest: hex.EncodeToString(end.Digest[:]), Signature: signature}))
		}
		if err != nil && !errors.Is(err, errStopped) {
			yield(nil, err)
		}
	}
}

// maxRecordBytes is the size of keys and values at which a line of an export is full.
const maxRecordBytes = 64 << 10

// WriteHead passes the lines that come before the pins to write. One key in 256 ends a line of
// records, so similar exports share most lines.
func WriteHead(e pinset.Export, signature []byte, write func(line any) error) error {
	var lines []ExportRecords
	total := 0
	room := 0
	for _, key := range slices.Sorted(maps.Keys(e.Records)) {
		if room <= 0 {
			lines = append(lines, ExportRecords{Records: map[string][]byte{}})
			room = maxRecordBytes
		}
		lines[len(lines)-1].Records[key] = e.Records[key]

		size := len(key) + len(e.Records[key])
		total += size
		room -= size
		if sha256.Sum256([]byte(key))[0] == 0 {
			room = 0
		}
	}

	head := ExportHead{Version: ExportVersion, Export: e, Signature: signature}
	if total <= maxRecordBytes {
		return write(head)
	}

	head.Records = nil
	head.RecordLines = len(lines)
	err := write(head)
	for i := 0; i < len(lines) && err == nil; i++ {
		err = write(lines[i])
	}
	return err
}
