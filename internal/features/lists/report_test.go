package lists_test

import (
	"iter"
	"regexp"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/pinset"
)

func rowsOf(rows ...lists.Row) iter.Seq2[lists.Row, error] {
	return func(yield func(lists.Row, error) bool) {
		for _, r := range rows {
			if !yield(r, nil) {
				return
			}
		}
	}
}

func TestReportHasNoFormulas(t *testing.T) {
	formula := regexp.MustCompile(`[,;\t\r\n][ "]*[=+@-]`)
	for _, text := range []string{"=1+1", " @x", "\t=1", "a;=1+1;", "a\n-1", `a;"+1`} {
		var out strings.Builder
		err := lists.WriteCSV(&out, rowsOf(lists.Row{Address: cidA + "/" + text, Name: text, Note: text}))
		if err != nil || formula.MatchString(out.String()) {
			t.Errorf("CSV = %q, %v; want no formula in it", &out, err)
		}
	}
}

func TestReportAgainstAFile(t *testing.T) {
	rows := rowsOf(lists.Row{Address: cidA, State: pinset.StateSafe, Copies: 3}, lists.Row{Address: "ipfs://" + cidB + "/1", State: pinset.StateNotFound})
	for _, tc := range []struct {
		name, input string
		filter      string
		want        string
	}{
		{"columns", "name;metadata;image\n=one;$A\ntwo;$A;$B/1\none;$A;\nthree;$B;\n", "", `name;metadata;image;state;copies;note
'=one;$A;;safe;3;
two;$A;$B/1;not_found;0;image: not found
one;$A;;safe;3;
three;$B;;not_added;0;
`},
		{"numbers", "Art\nx,cid,y\n-1,$A,-73.98\n-1,$A,2+f(1)\n", "", "Art\nx,cid,y,state,copies,note\n-1,$A,-73.98,safe,3,\n'-1,$A,2+f(1),safe,3,\n"},
		{"a title, a gap and money", "Bestand;;\n\nNr.;CID;Preis\n1;$A;-5,00 €\n;;\n2;$A;'=1+1\n", "", "Bestand;;\n\nNr.;CID;Preis;state;copies;note\n1;$A;-5,00 €;safe;3;\n\n2;$A;'=1+1;safe;3;\n"},
		{"bars", "name|cid\none|$A\n", "", "name|cid|state|copies|note\none|$A|safe|3|\n"},
		{"no titles", "one,$A", "", ",,state,copies,note\none,$A,safe,3,\n"},
		{"JSON with a filter", "{\"one\":\"$B\",\n\"two\":\"$A\"}", "safe", "line,name,address,state,copies,note\n2,two,$A,safe,3,\n"},
		{"no address", "oops", "", "line,name,address,state,copies,note\n" + `1,oops,,left_out,0,"""oops"" has no address on IPFS"` + "\n"},
	} {
		var out strings.Builder
		report, err := lists.Against(read(tc.input, lists.Choice{}), rows, tc.filter)
		if err == nil {
			err = report.WriteCSV(&out)
		}
		if err != nil || out.String() != "\ufeff"+withCIDs.Replace(tc.want) {
			t.Errorf("%s: got %v and\n%s", tc.name, err, &out)
		}
	}
}

func TestReportIsReadAgain(t *testing.T) {
	for _, name := range []string{"a,-b.png", "100%; =1", "a,＋b", "-draft", "Übung"} {
		address := "ipfs://" + cidA + "/" + name
		var out strings.Builder
		if err := lists.WriteCSV(&out, rowsOf(lists.Row{Address: address, Name: name})); err != nil {
			t.Fatal(err)
		}
		expectRead(t, out.String(), lists.Choice{}, address+" "+name)
	}
}
