package httpapi

import (
	"net/http"
	"net/http/pprof"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

const profilesPath = "/debug/pprof/"

// serveProfile answers `go tool pprof`. No token allows it, because profiles show what all
// clusters of this program are doing, and slow them down.
func (c *call) serveProfile() error {
	if !c.caller().Local {
		return pinset.Forbidden("profiles are only available on the unix socket").WithHint("to get one, see %s", pinset.Document("guide/monitoring.md"))
	}
	c.code = http.StatusOK
	switch strings.TrimPrefix(c.r.URL.Path, profilesPath) {
	case "profile":
		pprof.Profile(c.w, c.r)
	case "trace":
		pprof.Trace(c.w, c.r)
	default:
		pprof.Index(c.w, c.r)
	}
	return nil
}
