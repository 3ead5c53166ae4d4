package tracker

import (
	"github.com/pinfold/pinfold/internal/deletion"
)

// garbage is the verdict on data that has never counted as a copy, such as a fetch that does not fit.
func garbage() deletion.Verdict { return deletion.Decide(deletion.Facts{Claim: deletion.Garbage}) }
