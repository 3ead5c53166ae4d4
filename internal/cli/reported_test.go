package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestCommandsShowWhatVolunteersReport(t *testing.T) {
	const (
		item = "bafybeifqyri2ar255lbfatt5vu7qgozsx5apkeajczm37rfaeqy6noqc44"
		ida  = `{"peer":"12D3KooWFEieP5DonPwFaavxeZo3YZH6Y8vSrh6hfyee7xs7N9cT","nickname":"Ida","bytes":1000,"total":4000}`
		list = `{"share":"/ipns/example.org","volunteers":{"count":2,"bytes":4000,"once":2000,"twice":1000}}`
		sums = "2 volunteers report copies of 50 % (2 kB of 4 kB), and two copies of 25 %"
	)
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPost:
			fmt.Fprintln(w, list)
		case r.URL.Path == "/state/published":
			fmt.Fprintln(w, "["+list+"]")
		case strings.HasSuffix(r.URL.Path, "/volunteers"):
			fmt.Fprintln(w, "["+ida+"]")
		default:
			fmt.Fprintf(w, `{"cid":%q}`, item)
		}
	}))
	defer srv.Close()

	for command, want := range map[string]string{
		"status":                sums,
		"state publish":         "/ipns/example.org/page\n" + sums,
		"status " + item:        "1 volunteer, and not counted as copies:\n    Ida (s7N9cT)  1 kB of 4 kB",
		"--json status " + item: `"nickname":"Ida"`,
	} {
		var out strings.Builder
		Run(t.Context(), strings.Fields("pinfold --api "+srv.URL+" "+command), Streams{Out: &out, Err: &out})
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s prints %q, want %q", command, out.String(), want)
		}
	}
}
