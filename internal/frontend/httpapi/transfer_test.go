package httpapi

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/text/textfile"
	"github.com/pinfold/pinfold/pinset"
)

// exported returns the lines of an export of some pins.
func exported(t *testing.T, s *served, c *restclient.Client) []string {
	t.Helper()
	at := time.Unix(1e9, 0).UTC()
	for i := range 5 {
		p := pinset.Pin{CID: testCID(fmt.Sprint(i)), Name: fmt.Sprintf("nr \"%d\" <č>", i), Created: at}
		if i == 1 {
			p = pinset.Pin{CID: p.CID, Owner: "zoë", Mode: pinset.Direct, Replication: pinset.Replication{Min: -1, Max: -1}, Tags: []string{"eu"}, Include: []peer.ID{testPeer("bob")},
				Size: 7, Metadata: map[string]string{"pinfold_export_pins": "x", "k": "\n"}, Created: at, ExpireAt: at.AddDate(100, 0, 0)}
		}
		s.pins[p.Key()] = p
	}

	var lines []string
	for line, err := range c.Export(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, string(line))
	}

	if len(lines) != 7 {
		t.Fatalf("%d lines: %q", len(lines), lines)
	}
	return lines
}

func TestImportVerifiesExport(t *testing.T) {
	s := serve(t, Config{})
	s.key = identitytest.Key(t, 1)
	c := restclient.New(s.socket, "")
	good := exported(t, s, c)
	change := func(i int, from, to string) []string {
		out := append([]string{}, good...)
		if out[i] = strings.Replace(out[i], from, to, 1); out[i] == good[i] {
			t.Fatalf("line %d has no %q: %s", i+1, from, good[i])
		}
		return out
	}

	for _, tc := range []struct {
		name  string
		lines []string
		good  int
		bad   string // number of the first invalid line and part of its error, or ""
	}{
		{"as it is", good, 5, ""},
		{"with empty lines", append([]string{good[0], "", " "}, good[1:]...), 5, ""},
		{"a pin was changed", change(3, "nr", "NR"), 5, "7: the export was changed"},
		{"a pin is missing", append(append([]string{}, good[:3]...), good[4:]...), 4, "6: the export was changed"},
		{"a pin came twice", append(append([]string{}, good[:3]...), good[2:]...), 5, "4: out of order"},
		{"cut off", good[:5], 4, "6: cut off"},
		{"cut off in a line", append(append([]string{}, good[:4]...), good[4][:40]), 3, "5: not an item"},
		{"somebody else's name", change(0, `"home"`, `"away"`), 5, "1: signature"},
		{"another end", change(6, `pins":5`, `pins":4`), 5, "7: signature"},
		{"something follows", append(append([]string{}, good...), good[2]), 5, "8: after the last line"},
		{"from the future", change(0, `export":1`, `export":2`), 5, "1: version 2"},
	} {
		s.imported = nil
		out, err := c.Import(t.Context(), strings.NewReader(strings.Join(tc.lines, "\n")), pinset.ImportOptions{})
		if err != nil {
			t.Errorf("%s: import: %v", tc.name, err)
			continue
		}

		got := ""
		if out.Bad > 0 {
			got = fmt.Sprintf("%d: %s", out.BadLines[0].Line, out.BadLines[0].Error)
		}

		at, part, _ := strings.Cut(tc.bad, ": ")
		switch {
		case len(s.imported) != tc.good:
			t.Errorf("%s: %d pins imported, want %d", tc.name, len(s.imported), tc.good)
		case (tc.bad == "") != (out.Bad == 0):
			t.Errorf("%s: %d bad lines (%q), want some: %t", tc.name, out.Bad, got, tc.bad != "")
		case !strings.HasPrefix(got, at) || !strings.Contains(got, part):
			t.Errorf("%s: first bad line = %q, want %q", tc.name, got, tc.bad)
		}

		intact := tc.bad == ""
		signed := intact || tc.name == "something follows"
		switch {
		case out.Signed != signed:
			t.Errorf("%s: Signed = %t, want %t", tc.name, out.Signed, signed)
		case intact && out.Source != "pinfold":
			t.Errorf("%s: Source = %q, want pinfold", tc.name, out.Source)
		case intact && !out.Member:
			t.Errorf("%s: Member = false, want true", tc.name)
		case intact && out.By != s.key.ID().String():
			t.Errorf("%s: By = %s, want %s", tc.name, out.By, s.key.ID())
		}

		for _, p := range s.imported {
			if !intact {
				break
			}
			switch was, same := s.pins[p.Key()]; {
			case !same:
				t.Errorf("%s: imported %+v, which was not exported", tc.name, p)
			case p.Name != was.Name:
				t.Errorf("%s: Name = %q, want %q", tc.name, p.Name, was.Name)
			case p.Owner != was.Owner:
				t.Errorf("%s: Owner = %q, want %q", tc.name, p.Owner, was.Owner)
			case p.Metadata["k"] != was.Metadata["k"]:
				t.Errorf("%s: Metadata[k] = %v, want %v", tc.name, p.Metadata["k"], was.Metadata["k"])
			case p.Size != was.Size:
				t.Errorf("%s: Size = %v, want %v", tc.name, p.Size, was.Size)
			}
		}
	}
}

// TestImportReportsInvalidLines checks that the result of an import contains the number,
// the value and the error of each invalid line.
func TestImportReportsInvalidLines(t *testing.T) {
	s := serve(t, Config{})
	s.key = identitytest.Key(t, 1)
	id := testCID("x").String()
	for _, tc := range []struct{ name, line, want string }{
		{"no JSON", "pin this", "not an item"},
		{"no pin", `{"a":1}`, `unknown field "a"`},
		{"no cid", `{"name":"x"}`, "cid: missing"},
		{"a wrong cid", `{"cid":"bafyx"}`, `"bafyx"`},
		{"a wrong mode", `{"cid":"` + id + `","mode":"half"}`, `mode "half"`},
		{"a shard", `{"cid":"` + id + `","type":"shard-pin"}`, `type "shard-pin"`},
		{"a wrong peer", `{"cid":"` + id + `","user_allocations":["bob"]}`, "bob"},
		{"a wrong number of copies", `{"cid":"` + id + `","replication_factor_min":3,"replication_factor_max":2}`, "3..2"},
		{"a name that is too long", `{"cid":"` + id + `","name":"` + strings.Repeat("x", 201) + `"}`, "at most 200 letters"},
	} {
		lines := fmt.Sprintf("{\"cid\":%q}\n%s\n{\"cid\":%q}\n", id, tc.line, id)
		s.imported = nil
		out, err := restclient.New(s.socket, "").Import(t.Context(), strings.NewReader(lines), pinset.ImportOptions{})
		switch {
		case err != nil:
			t.Errorf("%s: import: %v", tc.name, err)
		case out.Bad != 1:
			t.Errorf("%s: out.Bad = %v, want 1", tc.name, out.Bad)
		case out.BadLines[0].Line != 2:
			t.Errorf("%s: out.BadLines[0].Line = %v, want 2", tc.name, out.BadLines[0].Line)
		case !strings.Contains(out.BadLines[0].Error+out.BadLines[0].Value, tc.want):
			t.Errorf("%s: bad line = %+v, want %q in it", tc.name, out.BadLines[0], tc.want)
		case len(s.imported) != 2:
			t.Errorf("%s: imported = %+v, want two", tc.name, s.imported)
		}
	}

	many := bytes.Repeat([]byte("x\n"), 500)
	out, err := restclient.New(s.socket, "").Import(t.Context(), bytes.NewReader(many), pinset.ImportOptions{DryRun: true})
	switch {
	case err != nil:
		t.Errorf("many wrong lines: %v", err)
	case out.Bad != 500:
		t.Errorf("many wrong lines: out.Bad = %v, want 500", out.Bad)
	case len(out.BadLines) != pinset.MaxBadLines:
		t.Errorf("many wrong lines: len(out.BadLines) = %d, want %d", len(out.BadLines), pinset.MaxBadLines)
	case !out.DryRun:
		t.Error("many wrong lines: out.DryRun = false, want true")
	}

	long := strings.NewReader("\n" + strings.Repeat("x", textfile.MaxLine+1))
	if _, err := restclient.New(s.socket, "").Import(t.Context(), long, pinset.ImportOptions{}); pinset.KindOf(err) != pinset.KindInvalid || !strings.Contains(err.Error(), "line 2 is longer than 1 MB") {
		t.Errorf("a line that is too long: %v", err)
	}
	if _, err := restclient.New(s.tcp, "pinner").Import(t.Context(), strings.NewReader(""), pinset.ImportOptions{}); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("with the scope pin: %v", err)
	}
}

func TestManyRecordsSurviveExportAsLinesAndAsBlocks(t *testing.T) {
	key := identitytest.Key(t, 1)
	e := pinset.Export{By: key.ID(), At: time.Unix(1e9, 0).UTC(), Records: map[string][]byte{}}
	for i := range 1200 { // more than one line or block can have
		e.Records[fmt.Sprint("/r/rowlink/", i)] = make([]byte, 1000)
	}
	lines := api.ExportLines(func(head func(pinset.Export, []byte) error, _ func(pinset.Pin) error) (pinset.Export, []byte, error) {
		e.Pins, e.Digest = new(pinset.ExportDigest).Sum()
		first, firstErr := key.Private().Sign(e.Head())
		last, lastErr := key.Private().Sign(e.End())
		return e, last, errors.Join(firstErr, lastErr, head(e, first))
	})

	stored := map[cid.Cid][]byte{}
	root, err := exportdag.Write(lines, exportdag.About{}, "", func(b blocks.Block) error {
		stored[b.Cid()] = b.RawData()
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	var read []string
	for line, err := range exportdag.Read(func(k cid.Cid) ([]byte, error) { return stored[k], nil }, root) {
		if err != nil {
			t.Fatal(err)
		}
		read = append(read, string(line))
	}

	for want, lines := range map[int][]string{len(e.Records): read, 0: slices.Concat(read[:2], read[3:])} {
		r := &importReader{in: textfile.NewScanner(strings.NewReader(strings.Join(lines, "\n")))}
		got := 0
		for l, err := range r.lines() {
			if err != nil {
				t.Fatal(err)
			}
			got += len(l.Records)
		}
		if got != want || r.signed != (want > 0) {
			t.Errorf("%d of %d lines: %d records, want %d; signed: %t", len(lines), len(read), got, want, r.signed)
		}
	}
}
