package api

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"iter"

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
			return send(json.Marshal(ExportHead{Version: ExportVersion, Export: e, Signature: signature}))
		}, func(p pinset.Pin) error { return send(encoder.Pin(nil, Pin{Pin: p}), nil) })
		if err == nil {
			err = send(json.Marshal(ExportEnd{Pins: &end.Pins, Digest: hex.EncodeToString(end.Digest[:]), Signature: signature}))
		}
		if err != nil && !errors.Is(err, errStopped) {
			yield(nil, err)
		}
	}
}
