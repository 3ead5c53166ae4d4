package lists_test

import (
	"encoding/base64"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

const (
	cidA = "bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi"
	cidB = "QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN"
)

var withCIDs = strings.NewReplacer("$A", cidA, "$B", cidB, "$CAR", cid.NewCidV1(0x0202, cid.MustParse(cidA).Hash()).String())

var readTests = []struct{ name, input, want string }{
	{"lines", "# art\n$A\n\nsee sheet 2\r\n/ipfs/$B  my cat, asleep", "comment 1|$A|no-address 4|$B my cat, asleep"},
	{"paths", "https://ipfs.io/ipfs/$A/a%20b.png?key=x\nipfs://$B/W#5.png one", "ipfs://$A/a%20b.png a b.png|ipfs://$B/W#5.png one"},
	{"a key in a query", "see https://$A.ipfs.example.org/1.png?key=x", "ipfs://$A/1.png see"},
	{"an address in a query", "ipfs://$A/x.html?img=$B", "ipfs://$A/x.html?img=$B x.html?img=$B|$B"},
	{"pin ls", "$A recursive holiday\n$B indirect\n$B direct", "$A holiday|indirect 2|$B direct"},
	{"ipfs add", "added $B art/1.png\n", "$B art/1.png"},
	{"titles", "\ufeffid,image,Name,CID\n1,$B,\"a, \"\"b\"\"\",$A\n2,$B,c,lost\n,,,\n", `$B a, "b"/image|$A a, "b"/CID|$B c|no-address 3`},
	{"a cell with spaces", "name,url\none,ipfs://$A/a b (1).png\n", "ipfs://$A/a b (1).png one"},
	{"a cell with two addresses", "name,files\none,\"$A/1,$B/2\"\n", "ipfs://$A/1 one/files|ipfs://$B/2 one/files-2"},
	{"a CID and its URL", "file,hash,url\none,$A,https://$A.ipfs.example.org\n", "$A one"},
	{"semicolons", "Token;Picture\n#1;$A\n", "$A #1"},
	{"tabs without titles", "$A\tone, two\n", "$A one, two"},
	{"a cell with two lines", "\"one\ntwo\",$A\nx\n", "$A one\ntwo|no-address 3"},
	{"stray quotes", "$B\n\"one,x\ntwo,$A\n\"three\",$B\n", "$B|no-address 2|$A two|$B three"},
	{"a damaged first row", "bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclg,one\n", "damaged 1"},
	{"no data", "/ipns/$B\n/ip4/192.0.2.1/tcp/1/ipfs/$B\n# $A\n$CAR", "no-data 1|no-data 2|comment 3|no-data 4"},
	{"a long line", strings.Repeat("x", 200_000) + " $B\n$A", "$B " + strings.Repeat("x", 200) + "|$A"},
	{"Markdown", "[one](https://viewer.example/?u=https://gw.example/ipfs/$A/1.png&z=1).", "ipfs://$A/1.png one"},
	{"a table in Markdown", "| name | link |\n|---|---|\n| one | `$A` |\n", "$A one"},
	{"a shell script", "#!/bin/sh\nipfs pin add $A\n", "comment 1|$A ipfs pin add"},
	{"YAML", "one: 'ipfs://$A/a b'\n", "ipfs://$A/a b one"},
	{"HTML", `<img src="ipfs:&#x2F;&#x2F;$A/a&amp;b">`, `ipfs://$A/a&b <img src="">`},
	{"percent signs", "https://x.example/?u=ipfs%3A%2F%2F$A%2F1.png&w=2", "ipfs://$A/1.png &w=2"},
	{"a data URL", "name,uri\none,data:application/json;base64," + base64.StdEncoding.EncodeToString([]byte(`{"image":"ipfs:\/\/`+cidA+`\/a b"}`)), "ipfs://$A/a b one"},
	{"JSON strings", `["$A", "oops", 7]`, "$A|no-address 1"},
	{"JSON of a service", `{"results":[{"status":"pinned","pin":{"name":"one","cid":"$A"}},{"title":"two","url":"ipfs://$B"},{"url":"none"}]}`, "$A one|$B two|no-address 1"},
	{"JSON with names in metadata", `{"count":1,"rows":[{"id":"7","ipfs_pin_hash":"$B","metadata":{"name":"one"},"regions":[{"id":"a"}]}]}`, "$B one"},
	{"JSON of a token", `{"image":"$A","formats":[{"uri":"$B","mime":"a/b"}],"traits":[{"a":"b"}],"name":"one"}`, "$A one/image|$B one/uri"},
	{"JSON with names as keys", `{"one":"$A","two":{"hash":"$B","date":"today"}}`, "$A one|$B two"},
	{"JSON with CIDs as keys", `{"$A":"one","$B":"two"}`, "$A one|$B two"},
	{"JSON with shards", `{"root":{"/":"$A"},"shards":[{"/":"$CAR"}]}`, "$A|no-data 1"},
	{"JSON of pin ls", `{"Keys":{"$A":{"Type":"direct","Name":"one"},"$B":{"Type":"indirect"}}}`, "$A one direct|indirect 1"},
	{"JSON lines with peers", `{"cid":{"/":"$A"},"allocations":["$B"],"name":"one"}` + "\n" + `{"cid":"$B"}`, "$A one|no-data 1|$B"},
	{"broken JSON", "[\"$A\", oops \"\n$B, {\"cid\"", "$A|no-address 1|$B|no-address 2|unreadable 2"},
	{"deep JSON", strings.Repeat("[", 10_000) + `"$A"`, "$A|unreadable 1"},
	{"a title above the titles", "Art, 2026\n\nBild;Adresse\none;$A\n", "no-entry 1|$A one"},
	{"a title above one column", "My art\ncid\n$A\n", "no-entry 1|$A"},
	{"two rows of titles", "Details,Values\ncid,name\n$A,one\n", "no-entry 1|$A one"},
	{"units and repeated titles", "name,cid,size\n,,bytes\none,$A,1\nname,cid,size\n", "no-entry 2|$A one|no-entry 4"},
	{"a total", "name,cid,size\none,$A,12\nИтого,,12\n", "$A one|no-entry 3"},
	{"a total below the addresses", "cid,size\n$A,12\nTotal,12\n", "$A|no-entry 3"},
	{"Excel's separator", "sep=;\r\nname;cid\r\none, two;$A\r\n", "no-entry 1|$A one, two"},
	{"a broken address in the first row", "name,cid\none,lost\ntwo,$A\n", "no-address 2|$A two"},
	{"a broken address in the last row", "Bild,Adresse\none,$A\nTotal,lost\n", "$A one|no-address 3"},
	{"inches", "name,cid\n5\" disk,$A\n7\" disk,$B\n", `$A 5" disk|$B 7" disk`},
	{"CR", "name,cid\rone,$A\rtwo,$B\r", "$A one|$B two"},
	{"empty names", "name,cid,state\n,$A,pinned\n", "$A"},
	{"no names", "cid,Size (bytes)\n$A,1234\n$B,\"1,5 MB\"\n", "$A|$B"},
	{"sizes without titles", "$A,,1234\n$B,1.5 MB\n", "$A|$B"},
	{"numbers as names", "cid,title\n$A,1989\n", "$A 1989"},
	{"a number among names", "$B,2020-01-05\n$A,2019\n", "$B 2020-01-05|$A 2019"},
	{"a decimal comma", "url;name;size\nipfs://$A/a.png;Foto;1,5\n", "ipfs://$A/a.png Foto"},
	{"a comma in a name", "url;name\nhttps://ipfs.io/ipfs/$A/a.png;Müller, Hans\nhttps://ipfs.io/ipfs/$B/b.png;Bild\n", "ipfs://$A/a.png Müller, Hans|ipfs://$B/b.png Bild"},
	{"titles decide the separator", "cid;name\n$A,$B;two\n", "$A two/cid|$B two/cid-2"},
	{"unknown titles decide the separator", "Adresse;Bild\nipfs://$A/a,b.png;Foto\n", "ipfs://$A/a,b.png Foto"},
	{"sep= decides the separator", "sep=;\nipfs://$A/a,b.png;Foto\n", "no-entry 1|ipfs://$A/a,b.png Foto"},
	{"a sentence decides no separator", "Art, 2026\nipfs://$A/a.png;Foto;1,5\n", "no-address 1|ipfs://$A/a.png Foto"},
	{"a decimal comma without titles", "ipfs://$A/a.png;Foto;1,5\n", "ipfs://$A/a.png Foto"},
	{"a semicolon in a name without titles", "ipfs://$A/a.png,one;two\n", "ipfs://$A/a.png one;two"},
	{"later rows decide the separator", "ipfs://$A/a,b.png;one\n$B;two\n", "ipfs://$A/a,b.png one|$B two"},
	{"a report against a file without names", "cid,state,copies,note\n$A,not_found,0,nobody has it\n", "$A"},
	{"a short CID in the first row", cidA[:20] + ",one\n$B,two\n", "no-address 1|$B two"},
	{"numbers of tokens", "token_id,cid\n7,$A\n", "$A"},
	{"JSON with empty names", `[{"name":"","cid":"$A","state":"pinned"},{"cid":"$B","size":"12"}]`, "$A|$B"},
	{"UTF-16", "\xff\xfe" + strings.Join(strings.Split(cidA+" x", ""), "\x00") + "\x00\xfc\x00", "$A xü"},
	{"Windows-1252", "name,cid\nM\xfcllers caf\xe9,$A\n", "error"},
	{"Windows-1252 in JSON", "[{\"cid\":\"$A\",\"name\":\"caf\xe9\"}]", "error"},
	{"Windows-1252 in a comment", "# caf\xe9\n$A\n", "comment 1|$A"},
	{"binary", "PK\x03\x04\x00\x00", "error"},
	{"binary after text", "$A\n" + strings.Repeat("\n", 5000) + "\x00\n$B", "$A|error"},
}

func read(input string, choice lists.Choice) iter.Seq2[lists.Record, error] {
	return lists.Read(strings.NewReader(withCIDs.Replace(input)), choice)
}

func expectRead(t *testing.T, input string, choice lists.Choice, want string) {
	t.Helper()
	var got []string
	for r, err := range read(input, choice) {
		for _, e := range r.Entries {
			text := strings.TrimSpace(e.Address + " " + e.Name)
			if e.Direct {
				text += " direct"
			}
			got = append(got, text)
		}
		for _, p := range r.LeftOut {
			got = append(got, fmt.Sprint(p.Kind, " ", p.Line))
		}
		if err != nil {
			got = append(got, "error")
		}
	}
	if got, want := strings.Join(got, "|"), withCIDs.Replace(want); got != want {
		t.Errorf("\n got %s\nwant %s", got, want)
	}
}

func TestRead(t *testing.T) {
	for _, tc := range readTests {
		t.Run(tc.name, func(t *testing.T) { expectRead(t, tc.input, lists.Choice{}, tc.want) })
	}
}

func TestUserChoosesFields(t *testing.T) {
	choice := lists.Choice{Fields: []string{"Image"}, NameField: "id"}
	expectRead(t, "id,name,metadata,image\n7,one,$A,$B", choice, "$B 7|other-field 2")
	expectRead(t, `[{"name":"one","uri":"$A","image":{"url":"$B"},"id":7}]`, choice, "$B 7|other-field 1")
	expectRead(t, "id,picture\n7,$A", choice, "other-field 2|error")
	expectRead(t, "$A,one,two", lists.Choice{NameField: "3"}, "$A two")
	expectRead(t, `{"cid":"$A","a":{"b":"one"}}`, lists.Choice{NameField: "a.b"}, "$A one")
}

func TestPrintedAddressIsReadAgain(t *testing.T) {
	for _, name := range []string{"1.png", "a b", "a,b;c", `a"b`, `a\nb`, "a&amp;b", "a)", "end.", "W#5?", "%20"} {
		address := "ipfs://" + cidA + "/" + name
		for r := range read(lists.AsLine(address), lists.Choice{}) {
			if len(r.Entries) != 1 || r.Entries[0].Address != address {
				t.Errorf("%s is read as %+v", lists.AsLine(address), r)
			}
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

func TestEndlessLineIsReadInPieces(t *testing.T) {
	for _, tc := range []struct{ start, repeated string }{
		{"", cidA + strings.Repeat(" ", 999)},
		{"[", `"` + cidA + `",`},
		{`["`, "x"},
	} {
		input := &endless{text: tc.repeated}
		limited := io.MultiReader(strings.NewReader(tc.start), io.LimitReader(input, 100<<20))
		for r, err := range lists.Read(limited, lists.Choice{}) {
			if err != nil || input.read > 10<<20 || (len(r.LeftOut) > 0) != (tc.repeated == "x") {
				t.Errorf("%.20q: after %d bytes: %v, %v", tc.repeated, input.read, r.LeftOut, err)
			}
			break
		}
	}
}

func TestLongListGoesInBatches(t *testing.T) {
	pairs := tiertest.Pick(t, 25_000, 500_000)
	text := cidA + "\nnothing\n"
	input := &endless{text: text}
	sent := 0
	send := func(r lists.AddRequest) iter.Seq2[lists.Tally, error] {
		sent += len(r.Entries)
		if ahead := input.read - sent*len(text); len(r.Entries) > 20_000 || ahead > 1<<20 {
			t.Errorf("a batch has %d entries, and %d more bytes were read", len(r.Entries), ahead)
		}
		return func(yield func(lists.Tally, error) bool) { yield(lists.Tally{Added: len(r.Entries)}, nil) }
	}

	total, err := lists.AddAll(lists.ByName{Name: "art"}, lists.Options{}, lists.Read(io.LimitReader(input, int64(pairs*len(text))), lists.Choice{}), send)
	switch {
	case err != nil:
		t.Error(err)
	case total.Added != pairs:
		t.Errorf("total.Added = %v, want %v", total.Added, pairs)
	case total.Failed != pairs:
		t.Errorf("total.Failed = %v, want %v", total.Failed, pairs)
	case len(total.Problems) != 1000:
		t.Errorf("%d problems, want 1000", len(total.Problems))
	}
}

// plainCID matches a CID that no escape touches.
var plainCID = regexp.MustCompile(`(?:^|[^[:alnum:]\\%;])(Qm[[:alnum:]]{44}|baf[a-z2-7]{56})(?:$|[^[:alnum:]\\%&])`)

// expectNothingDropped checks that each CID which a plain search finds is added, or named as left out.
func expectNothingDropped(t *testing.T, input string) {
	named := ""
	for r, err := range read(input, lists.Choice{}) {
		if err != nil && pinset.KindOf(err) != pinset.KindInvalid {
			t.Errorf("an error of another kind: %v", err)
		}
		if err != nil {
			return
		}

		named += fmt.Sprint(r.LeftOut)
		for _, e := range r.Entries {
			named += e.Address
			if !lists.RowCID(e.Address).Defined() || len(e.Name) > pinset.MaxName || !utf8.ValidString(e.Name) {
				t.Errorf("the entry %+v is not valid", e)
			}
		}
	}

	text := withCIDs.Replace(input)
	for at := plainCID.FindStringSubmatchIndex(text); at != nil; at = plainCID.FindStringSubmatchIndex(text) {
		word := text[at[2]:at[3]]
		if k, err := cid.Decode(word); err == nil && !strings.Contains(named, k.String()) && !strings.Contains(named, word) {
			t.Fatalf("%s is dropped from %q", k, input)
		}
		text = text[at[3]:]
	}
}

func TestNoCIDIsDroppedFromRandomText(t *testing.T) {
	words := append(strings.Split("\"\"\",,;|:/{{}[]()#?&%\\'. \t\n\n\r", ""),
		"$A", "$A", "$B", "$B", "name", `"cid":`, `"name":`, `"/":`, "indirect", "ipfs://", "https://x.org/ipfs/", ".ipfs.x.org", "%2F", ";base64,")
	random := rand.New(rand.NewPCG(1, 1))
	for range tiertest.Pick(t, 3000, 50_000) {
		input := ""
		for range random.IntN(20) {
			input += words[random.IntN(len(words))]
		}
		expectNothingDropped(t, input)
	}
}

func FuzzRead(f *testing.F) {
	for _, tc := range readTests {
		f.Add(tc.input[:min(len(tc.input), 500)])
	}
	f.Fuzz(expectNothingDropped)
}

func TestListInAnotherEncodingAddsNothing(t *testing.T) {
	send := func(r lists.AddRequest) iter.Seq2[lists.Tally, error] {
		t.Errorf("%v is added", r.Entries)
		return func(func(lists.Tally, error) bool) {}
	}
	_, err := lists.AddAll(lists.ByName{Name: "art"}, lists.Options{}, read("$A\n$B caf\xe9", lists.Choice{}), send)
	if err == nil || !strings.Contains(err.Error(), "line 2 is not text in UTF-8") {
		t.Errorf("error = %v, want one that names line 2", err)
	}
}
