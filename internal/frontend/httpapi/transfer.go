package httpapi

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"iter"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/text/textfile"
	"github.com/pinfold/pinfold/pinset"
)

func (s *Server) export(c *call) error {
	st := c.stream("application/x-ndjson")
	encoder := api.Encoder{}
	write := func(v any) error {
		return st.Append(func(b []byte) []byte { return append(appendJSON(b, v), '\n') })
	}
	end, signature, err := c.daemon.Export(c.ctx(), func(e pinset.Export, signature []byte) error {
		return api.WriteHead(e, signature, write)
	}, func(p pinset.Pin) error {
		return st.Append(func(b []byte) []byte { return append(encoder.Pin(b, api.Pin{Pin: p}), '\n') })
	})
	if err == nil {
		err = write(api.ExportEnd{Pins: &end.Pins, Digest: hex.EncodeToString(end.Digest[:]), Signature: signature})
	}

	st.end(err)
	return err
}

func (s *Server) importPins(c *call) error {
	o := pinset.ImportOptions{DryRun: c.params.flag("dry-run"), Replace: c.params.flag("replace"), Gateway: c.params.Get("gateway")}
	var err error
	if o.OldPeers, err = pinset.ParseOldPeers(strings.FieldsFunc(c.params.Get("old-peers"), func(r rune) bool { return r == ',' }), parseMember); err != nil {
		return err
	}

	r := &importReader{in: textfile.NewScanner(c.upload())}
	out, err := c.daemon.Import(c.ctx(), r.lines(), o)
	if err != nil {
		return err
	}

	out.Source = "ipfs-cluster"
	out.Signed = r.signed
	if r.fromPinfold {
		out.Source = "pinfold"
		out.By = r.export.By.String()
		out.Member = c.daemon.IsMember(r.export.By)
		out.At = r.export.At
	}
	return c.json(out, nil)
}

func parseMember(text string) (peer.ID, error) {
	id, err := peer.Decode(text)
	return id, pinset.Wrap(pinset.KindInvalid, err, "query parameter old-peers: member %q", text)
}

// importReader reads an import. If it comes from pinfold, it also checks the signatures.
type importReader struct {
	in          *bufio.Scanner
	line        uint64
	begun       bool // whether a line with text was read
	fromPinfold bool // whether the first line shows that pinfold has written the export
	ended       bool
	export      api.ExportHead // its RecordLines counts those that are still to come
	recordBytes int
	digest      pinset.ExportDigest
	broken      bool // whether an invalid line was skipped, so that the digest of the pins cannot match
	isPublic    bool // see api.ExportHead.IsPublic; false after an invalid line, which can be the beginning of another file
	signed      bool
}

func (r *importReader) lines() iter.Seq2[pinset.ImportLine, error] {
	return func(yield func(pinset.ImportLine, error) bool) {
		for r.in.Scan() {
			r.line++
			if text := bytes.TrimSpace(r.in.Bytes()); len(text) > 0 {
				if l, use := r.read(text); use && !yield(l, nil) {
					return
				}
			}
		}

		r.line++
		switch err := r.in.Err(); {
		case err != nil:
			yield(pinset.ImportLine{}, err)
		case r.fromPinfold && !r.ended:
			yield(r.invalidLine(nil, errors.New("the export is cut off: its last line is missing")), nil)
		}
	}
}

func (r *importReader) invalidLine(text []byte, err error) pinset.ImportLine {
	r.broken = true
	r.isPublic = false
	return pinset.ImportLine{Line: r.line, Text: string(text[:min(len(text), 200)]), Err: err}
}

// read decodes a line of an import, and returns its pin or the error in it. It returns
// false for a valid first or last line of an export, because these lines contain no pin, unless
// the line has records.
func (r *importReader) read(text []byte) (l pinset.ImportLine, hasResult bool) {
	if r.ended {
		return r.invalidLine(text, errors.New("there is more text after the last line of the export")), true
	}

	isFirst := !r.begun
	r.begun = true
	switch {
	case isFirst && isEdge(text, `"pinfold_export":`):
		return r.afterHead(text, r.head(text))
	case r.export.RecordLines > 0 && isEdge(text, `"pinfold_export_records":`):
		return r.afterHead(text, r.records(text))
	case r.fromPinfold && isEdge(text, `"pinfold_export_pins":`):
		if err := r.end(text); err != nil {
			return r.invalidLine(text, err), true
		}
		return l, false
	}
	return r.pin(text), true
}

// afterHead returns the result of a line that comes before the pins. After the last one, it checks the signature.
func (r *importReader) afterHead(text []byte, err error) (_ pinset.ImportLine, hasResult bool) {
	isComplete := r.export.RecordLines == 0
	if err == nil && isComplete {
		err = r.export.Verify(r.export.Head(), r.export.Signature)
		r.isPublic = r.export.IsPublic()
	}
	if err != nil {
		return r.invalidLine(text, err), true
	}
	return pinset.ImportLine{Records: r.export.Records}, isComplete && len(r.export.Records) > 0
}

// isEdge reports whether a line of an export has the given field, and is no pin.
func isEdge(line []byte, field string) bool {
	return bytes.Contains(line, []byte(field)) && !bytes.Contains(line, []byte(`"cid":`))
}

func (r *importReader) pin(text []byte) pinset.ImportLine {
	p, err := api.DecodeForeignPin(text)
	if err != nil {
		return r.invalidLine(text, err)
	}
	if r.fromPinfold && !r.broken {
		if err := r.digest.Add(p.Pin); err != nil {
			return r.invalidLine(text, err)
		}
	}
	return pinset.ImportLine{Line: r.line, Text: p.CID.String(), Pin: p.Pin, Foreign: !r.fromPinfold, Public: r.isPublic, OldHolders: p.Allocations}
}

func (r *importReader) head(text []byte) error {
	var o api.ExportHead
	if err := json.Unmarshal(text, &o); err != nil {
		return pinset.Wrap(pinset.KindInvalid, err, "read the first line of the export")
	}
	if o.Version != api.ExportVersion {
		return pinset.Invalid("export of version %d: this pinfold reads version %d", o.Version, api.ExportVersion).WithHint("update pinfold")
	}
	r.fromPinfold = true
	r.export = o
	return nil
}

// maxRecords limits all lines of records together, in bytes. They stay in memory.
const maxRecords = 256 << 20

func (r *importReader) records(text []byte) error {
	r.export.RecordLines--
	r.recordBytes += len(text)
	if r.recordBytes > maxRecords {
		return pinset.Invalid("the records of the export have more than %s", pinset.FormatSize(maxRecords))
	}

	line := api.ExportRecords{Records: r.export.Records} // Unmarshal adds to the map
	err := json.Unmarshal(text, &line)
	r.export.Records = line.Records
	return pinset.Wrap(pinset.KindInvalid, err, "read the records of the export")
}

func (r *importReader) end(text []byte) error {
	r.ended = true
	var o api.ExportEnd
	if err := json.Unmarshal(text, &o); err != nil || o.Pins == nil {
		return pinset.Invalid("read the last line of the export: %v", err)
	}
	if r.broken {
		return nil // the caller already has the error
	}
	if r.export.RecordLines != 0 {
		return pinset.Invalid("the export was changed after it was signed: lines of records are missing")
	}

	want := r.export.Export
	want.Pins = *o.Pins
	digest, err := hex.DecodeString(o.Digest)
	if err != nil || len(digest) != len(want.Digest) {
		return pinset.Invalid("digest %q: want %d bytes in hex", o.Digest, len(want.Digest))
	}

	copy(want.Digest[:], digest)
	if err := want.Verify(want.End(), o.Signature); err != nil {
		return err
	}
	if n, sum := r.digest.Sum(); n != want.Pins || sum != want.Digest {
		return pinset.Invalid("the export was changed after it was signed (%d items now, %d items then)", n, want.Pins)
	}

	r.signed = true
	return nil
}
