package pinset

import (
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

func TestOmittedEntriesBelongToOneCID(t *testing.T) {
	first, next := cid.MustParse("bafkqaalb"), cid.MustParse("bafkqaalc")
	whole := Pin{CID: first}
	p := whole.WithOmitted(10)
	if p.Omitted() != 10 || whole.Omitted() != 0 || p.WithOmitted(0).Omitted() != 0 {
		t.Errorf("%d entries are omitted", p.Omitted())
	}

	p.CID = next // as when a member of version 1 makes the next version
	if n := p.Omitted(); n != 0 {
		t.Errorf("the next version lacks %d entries", n)
	}

	p.extra = cbor.Extra{omittedField: cbor.RawMessage{0xf5}}
	if n := p.Omitted(); n != 0 {
		t.Errorf("a value that cannot be read counts as %d", n)
	}
}
