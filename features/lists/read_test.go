package lists_test

import (
	"fmt"
	"io"
	"iter"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/pinfold/pinfold/features/lists"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

const (
	cidA = "bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi"
	cidB = "QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN"
)

var withCIDs = strings.NewReplacer("$A", cidA, "$B", cidB)

var readTests = []struct{ name, input, want string }{
	{"lines", "# art\n$A\n\nsee sheet 2\r\n/ipfs/$B  my cat, asleep", "$A|bad 4|$B my cat, asleep"},
	{"paths", "https://ipfs.io/ipfs/$A/a%20b.png\nipfs://$B/1.png one", "ipfs://$A/a%20b.png a b.png|ipfs://$B/1.png one"},
	{"pin ls", "$A recursive holiday\n$B indirect\n$B direct", "$A holiday|$B direct"},
	{"titles", "\ufeffid,image,Name,CID\n1,$B,\"a, \"\"b\"\"\",$A\n2,$B,c,lost\n,,,\n", `$A a, "b"|bad 3`},
	{"semicolons", "Token;Picture\n#1;$A\n", "$A #1"},
	{"tabs without titles", "$A\tone, two\n", "$A one, two"},
	{"a cell with two lines", "\"one\ntwo\",$A\nx\n", "$A one\ntwo|bad 3"},
	{"stray quotes", "$B\n\"one,x\ntwo,$A\n\"three\",$B\n", "$B|bad 2|$A two|$B three"},
	{"a damaged first row", "bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclg,one\n", "bad 1"},
	{"a long line", strings.Repeat("x", 200_000) + "\n$A", "bad 1|$A"},
	{"JSON strings", `["$A", "oops", 7]`, "$A|bad 0"},
	{"JSON of a service", `{"results":[{"status":"pinned","pin":{"name":"one","cid":"$A"}},{"title":"two","url":"ipfs://$B"}]}`, "$A one|$B two"},
	{"JSON of pin ls", `{"Keys":{"$A":{"Type":"direct","Name":"one"},"$B":{"Type":"indirect"}}}`, "$A one direct"},
	{"JSON lines with peers", `{"cid":{"/":"$A"},"allocations":["$B"],"name":"one"}` + "\n" + `{"cid":"$B"}`, "$A one|$B"},
	{"broken JSON", `["$A", {"cid"`, "$A|error"},
	{"deep JSON", strings.Repeat("[", 10_000), "error"},
	{"binary", "PK\x03\x04\x00\x00", "error"},
	{"binary after text", "$A\n" + strings.Repeat("\n", 5000) + "\x00\n$B", "$A|error"},
}

func TestRead(t *testing.T) {
	for _, tc := range readTests {
		var got []string
		for r, err := range lists.Read(strings.NewReader(withCIDs.Replace(tc.input))) {
			text := strings.TrimSpace(r.Address + " " + r.Name)
			switch {
			case err != nil:
				text = "error"
			case r.Problem != "":
				text = fmt.Sprint("bad ", r.Line)
			case r.Direct:
				text += " direct"
			}
			got = append(got, text)
		}
		if got, want := strings.Join(got, "|"), withCIDs.Replace(tc.want); got != want {
			t.Errorf("%s:\n got %s\nwant %s", tc.name, got, want)
		}
	}
}

// endless repeats a text for ever.
type endless struct {
	text string
	read int
}

func (e *endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = e.text[(e.read+i)%len(e.text)]
	}
	e.read += len(p)
	return len(p), nil
}

func TestEndlessJSONStringIsAnError(t *testing.T) {
	for _, err := range lists.Read(io.MultiReader(strings.NewReader(`["`), &endless{text: "x"})) {
		if err == nil || !strings.Contains(err.Error(), "too long") {
			t.Errorf("got %v", err)
		}
	}
}

func TestLongListGoesInBatches(t *testing.T) {
	pairs, text := tiertest.Pick(t, 25_000, 500_000), cidA+"\nnothing\n"
	input := &endless{text: text}
	sent := 0
	send := func(r lists.AddRequest) iter.Seq2[lists.Tally, error] {
		sent += len(r.Entries)
		if ahead := input.read - sent*len(text); len(r.Entries) > 20_000 || ahead > 1<<20 {
			t.Errorf("a batch has %d entries, and %d more bytes were read", len(r.Entries), ahead)
		}
		return func(yield func(lists.Tally, error) bool) { yield(lists.Tally{Added: len(r.Entries)}, nil) }
	}

	total, err := lists.AddAll(lists.ByName{Name: "art"}, lists.Options{}, lists.Read(io.LimitReader(input, int64(pairs*len(text)))), send)
	if err != nil || total.Added != pairs || total.Failed != pairs || len(total.Problems) != 1000 {
		t.Errorf("%s, %d problems, error %v", total.Summary(), len(total.Problems), err)
	}
}

func TestReportHasNoFormulas(t *testing.T) {
	var out strings.Builder
	err := lists.WriteCSV(&out, func(yield func(lists.Row, error) bool) {
		yield(lists.Row{Address: cidA, Name: "=1+1", State: lists.Saved, Copies: 2}, nil)
	})
	if want := "address,name,state,copies,bytes,kept\n" + cidA + ",'=1+1,saved,2,0,\n"; err != nil || out.String() != want {
		t.Errorf("got %q, %v", &out, err)
	}
}

func FuzzRead(f *testing.F) {
	for _, tc := range readTests {
		f.Add(withCIDs.Replace(tc.input[:min(len(tc.input), 500)]))
	}
	f.Fuzz(func(t *testing.T, input string) {
		for r, err := range lists.Read(strings.NewReader(input)) {
			if err != nil && pinset.KindOf(err) != pinset.KindInvalid {
				t.Errorf("an error of another kind: %v", err)
			}
			if err != nil || r.Problem != "" {
				continue
			}
			if _, err := pinset.ParseAddress(r.Address); err != nil || len(r.Name) > pinset.MaxName || !utf8.ValidString(r.Name) {
				t.Errorf("the record %+v is not valid: %v", r, err)
			}
		}
	})
}
