package events

import (
	"context"
	"fmt"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxWaitingVersions = 16 // further versions are recorded as added, without their changes
	compareTime        = time.Minute
)

// newVersion is a pin that can be a new version of an item.
type newVersion struct {
	pin pinset.Pin
	by  peer.ID
}

// compareLater reports whether recordVersions will record a new pin.
func (ev *Log) compareLater(p pinset.Pin, by peer.ID) bool {
	if p.Number == 0 || p.Name == "" || ev.cfg.Changes == nil { // a first version has no number
		return false
	}
	select {
	case ev.versions <- newVersion{p, by}:
		return true
	default:
		return false
	}
}

// recordVersions records which files each new version has changed, until ctx ends.
func (ev *Log) recordVersions(ctx context.Context) error {
	for {
		select {
		case v := <-ev.versions:
			ev.recordVersion(ctx, v)
		case <-ctx.Done():
			for len(ev.versions) > 0 {
				ev.recordVersion(ctx, <-ev.versions)
			}
			return ctx.Err()
		}
	}
}

func (ev *Log) recordVersion(ctx context.Context, v newVersion) {
	c := Change{Code: health.EventAdded, By: v.by, Count: 1, Items: []health.EventItem{{CID: v.pin.CID.String(), Name: v.pin.Name}}}
	ctx, cancel := context.WithTimeout(ctx, compareTime)
	defer cancel()
	if ctx.Err() == nil {
		if files, known := ev.cfg.Changes(ctx, v.pin); known {
			c.Files = &files
		}
	}
	ev.recorder.Changed(ev.cfg.Clock.Monotonic(), c)
}

// versionText describes a new version. Removed files come first, because they can be a mistake.
func versionText(author, item string, files pinset.FileChanges) string {
	if files.Removed == 0 {
		return fmt.Sprintf("%s added a version of %s: %s", author, item, files)
	}
	text := fmt.Sprintf("%s from %s by %s", pinset.FileChanges{Removed: files.Removed}, item, author)
	files.Removed = 0
	if files != (pinset.FileChanges{}) {
		text += "; " + files.String()
	}
	return text
}
