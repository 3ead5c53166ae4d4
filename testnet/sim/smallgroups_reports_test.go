//go:build secondtier

package sim_test

import (
	"fmt"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// auditReport waits for a report whose members the given steward has signed.
func (c *computer) auditReport(steward *computer) (doc audit.SignedReceipt) {
	c.w.t.Helper()
	c.w.await(func() (err error) {
		if doc, err = c.api.Call(c.w.t.Context(), audit.GetReport, audit.ReportQuery{}); err != nil {
			return err
		}
		got, err := audit.Verify(doc, nil, steward.id)
		if err == nil && !got.Valid {
			err = fmt.Errorf("the report of %s is not valid: %q", c, got.Faults)
		}
		return err
	})
	return doc
}

// believes reports whether the peer finds a report valid. steward can be "".
func (c *computer) believes(doc audit.SignedReceipt, steward peer.ID) bool {
	c.w.t.Helper()
	got, err := c.api.Call(c.w.t.Context(), audit.VerifyReceipt, audit.VerifyQuery{Steward: steward, Receipt: doc})
	c.w.must(err)
	return got.Valid
}

// A member has replaced and evicted the founder, who is cut off and goes on signing.
func TestOnlyTheStewardSignsReports(t *testing.T) {
	for _, size := range []int{2, 3, 4} {
		t.Run(fmt.Sprint(size, " members"), func(t *testing.T) {
			if size > 2 {
				tiertest.Second(t, "the smallest group shows the same")
			}
			t.Parallel()
			group(t, size, func(w *world) {
				founder := w.computers[0]
				steward := w.computers[1]
				honest := w.computers[1:size:size]
				earlier := steward.auditReport(founder)

				w.divide(founder)
				steward.does(takeover())
				for _, c := range honest[1:] {
					c.accepts(steward)
				}
				w.awaitAdmins(honest, steward)
				genuine := honest[len(honest)-1].auditReport(steward)
				forged := founder.auditReport(founder)

				for _, c := range honest {
					if !c.believes(genuine, "") || c.believes(forged, "") {
						w.t.Errorf("%s does not go by its own steward", c)
					}
					if c.believes(earlier, "") || !c.believes(earlier, founder.id) {
						w.t.Errorf("%s must believe a former steward only if the user names it", c)
					}
				}

				if got, err := audit.Verify(forged, nil, steward.id); err != nil || len(got.Faults) == 0 {
					w.t.Errorf("an auditor finds no fault in the founder's report: %v", err)
				}
				switch got, err := audit.Verify(forged, nil, ""); {
				case err != nil:
					w.t.Errorf("an auditor who does not know the steward: %v", err)
				case got.Valid:
					w.t.Error("an auditor who does not know the steward finds the founder's report valid")
				case got.ValidIfSteward == nil || got.ValidIfSteward.ID != founder.id:
					w.t.Errorf("ValidIfSteward = %+v, want the founder %s", got.ValidIfSteward, founder.id)
				}
			})
		})
	}
}
