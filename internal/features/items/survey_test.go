package items

import (
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/pinset"
)

func TestFateOfARemovedVersion(t *testing.T) {
	const own, other = "own", "other"
	has := folders.Traces{Found: []folders.Trace{{Withdrawal: own}}}
	for name, c := range map[string]struct {
		replacedBy   string
		found        folders.Traces
		isUnsearched bool
		isErased     bool
		want         fate
	}{
		"it lacks the content":             {want: isClear},
		"also if another has replaced it":  {replacedBy: other, want: isClear},
		"this withdrawal has replaced it":  {replacedBy: own, isUnsearched: true, want: isReplaced},
		"another has, and it has both":     {replacedBy: other, found: has, want: isReplaced},
		"somebody had removed it":          {found: has, want: isEarlier},
		"no trash has it":                  {replacedBy: own, isErased: true, want: isSuspect},
		"no member that is online has it":  {isUnsearched: true, want: isSuspect},
		"some of it could not be searched": {found: folders.Traces{Err: pinset.ErrMissing}, want: isSuspect},
	} {
		var r history.Removed
		if c.replacedBy != "" {
			r.Pin = r.Pin.ReplacedBecauseOf(c.replacedBy, cid.MustParse("bafkqaaa"))
		}
		if !c.isErased {
			r.Holders = append(r.Holders, "bob")
		}
		if got := fateOf(r, own, c.found, !c.isUnsearched); got != c.want {
			t.Errorf("%s: fate = %d, want %d", name, got, c.want)
		}
	}
}
