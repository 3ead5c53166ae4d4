package status

import (
	"github.com/pinfold/pinfold/internal/copies"
	"github.com/pinfold/pinfold/pinset"
)

// This file gives the tests in package status_test access to unexported names.

const (
	ChangesTime   = changesTime
	WatchInterval = watchInterval
)

func (rp *Reporter) NewStatusReport(r pinset.HoldingReport, last *copies.StatusReport) copies.StatusReport {
	return rp.newStatusReport(r, last)
}
