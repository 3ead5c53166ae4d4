package httpserver

import (
	"strings"
	"testing"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/pinset"
)

func TestFormRefusesLongNames(t *testing.T) {
	for what, c := range map[string]struct {
		name      string
		isRefused bool
	}{
		"the longest name":       {"d/" + strings.Repeat("n", maxFileName), false},
		"a deep folder":          {strings.Repeat("d/", 5000) + "f", false},
		"a long name":            {strings.Repeat("n", maxFileName+1), true},
		"a long name of a child": {"d/" + strings.Repeat("n", maxFileName+1), true},
		"a long path":            {strings.Repeat(strings.Repeat("d", 200)+"/", 200) + "f", true},
		"a header of 11 MB":      {strings.Repeat("n", 11e6), true},
	} {
		body := "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"" + c.name + "\"\r\n\r\nx\r\n--b--\r\n"
		dir, err := Form(strings.NewReader(body), "multipart/form-data; boundary=b")
		if err == nil {
			err = files.Walk(dir, func(string, files.Node) error { return nil })
		}

		if c.isRefused && pinset.KindOf(err) != pinset.KindInvalid || !c.isRefused && err != nil {
			t.Errorf("%s gives %.100v", what, err)
		}
	}
}
