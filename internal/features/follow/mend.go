package follow

import (
	"context"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

// The folder itself is a copy of its newest version. If the members have lost data of that version,
// a pass stores the folder again, even if nothing in it has changed.

// mendAgainAfter limits how often all files of a folder are read while that does not help.
const mendAgainAfter = 24 * time.Hour

// planMending reports whether the newest version has lost data. If so, the pass no longer relies
// on what the last one has stored.
func (p *folderPass) planMending(ctx context.Context) bool {
	newest := p.newest()
	if !newest.CID.Defined() {
		return false
	}

	status, err := p.cfg.Status(ctx, newest.CID, false)
	if err != nil { // the next pass asks again
		return false
	}
	if !hasLostData(status) {
		p.mended = time.Time{}
		return false
	}
	if !newest.Split && p.cfg.Clock.Now().Sub(p.mended).Abs() < mendAgainAfter {
		return false
	}

	p.last.Listing = nil
	if !p.last.Split { // a handover finds out by itself which parts are missing
		p.last.Files = nil
		p.noteReadingAll("the members have lost data of the newest version")
	}
	return true
}

// hasLostData reports whether the members cannot mend a version among themselves. For a split
// version, members who are offline count, because a handover would only wait for them.
func hasLostData(status pinset.Summary) bool {
	copies := status.Copies
	for _, h := range status.Holdings {
		if status.Split == nil && h.Offline && h.Status == pinset.StatusPinned {
			copies--
		}
	}
	return copies <= 0
}

// finishMending tells the holders that the data is back. They would otherwise try again much later.
func (p *folderPass) finishMending(ctx context.Context) {
	p.mended = p.cfg.Clock.Now()
	if _, err := p.cfg.Recover(ctx, p.newest().CID); err != nil {
		p.cfg.Log.Debug("cannot tell the holders that a folder was stored again; they retry by themselves", "source", p.name, "err", err)
	}
}
