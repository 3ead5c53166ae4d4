package pinset

import (
	"fmt"
	"testing"

	"github.com/ipfs/go-cid"
)

func TestChangedFilesFitIntoThePinOfTheirCID(t *testing.T) {
	c := Changed{Paths: []string{"\x00caf\xe9"}}
	for i := range 5000 {
		c.Paths = append(c.Paths, fmt.Sprint("folder/file ", i))
	}
	p := Pin{CID: cid.MustParse("bafkqaaa")}.WithChanged(c)
	value, err := p.Encode()
	if err == nil {
		p, err = Check(p.Key(), value)
	}
	if err != nil {
		t.Fatal(err)
	}

	if got := p.ChangedFiles(); len(got.Paths)+got.Unnamed != len(c.Paths) || got.Paths[0] != c.Paths[0] {
		t.Errorf("the pin names %d files, and counts %d more", len(got.Paths), got.Unnamed)
	}
	if got := p.ForCID(cid.MustParse("bafkqablimvwgy3y")).ChangedFiles(); !got.Equal(Changed{}) {
		t.Errorf("the next version has %d changed files", len(got.Paths))
	}
}
