package httpapi

import (
	"cmp"
	"io"
	"net/http"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const profilesPath = "/debug/pprof/"

// serveProfile answers `go tool pprof`. No token allows it, because profiles show what all
// clusters of this program are doing, and slow them down.
//
// Importing net/http/pprof would put the profiles on the default mux of each program that uses pinfold.
func (c *call) serveProfile() error {
	if !c.caller().Local {
		return pinset.Forbidden("profiles are only available on the unix socket").WithHint("to get one, see %s", pinset.Document("guide/monitoring.md"))
	}

	query := c.r.URL.Query()
	number := func(key string) float64 {
		n, _ := strconv.ParseFloat(query.Get(key), 64) // 0 selects the default
		return max(n, 0)
	}
	record := func(start func(io.Writer) error, stop func(), usualSeconds float64) error {
		if err := start(c.w); err != nil {
			return pinset.Wrap(pinset.KindConflict, err, "start the profile")
		}
		defer stop()
		_ = wait.Sleep(c.r.Context(), time.Duration(cmp.Or(number("seconds"), usualSeconds)*float64(time.Second))) // a shorter profile is valid, too
		c.code = http.StatusOK
		return nil
	}

	name := strings.TrimPrefix(c.r.URL.Path, profilesPath)
	profile := pprof.Lookup(name)
	switch {
	case name == "profile":
		return record(pprof.StartCPUProfile, pprof.StopCPUProfile, 30)
	case name == "trace":
		return record(trace.Start, trace.Stop, 1)
	case profile == nil:
		names := []string{"profile", "trace"}
		for _, p := range pprof.Profiles() {
			names = append(names, p.Name())
		}
		return pinset.NotFound("there is no profile %q", name).WithHint("choose one of these: %s", strings.Join(names, ", "))
	case query.Has("seconds"):
		return pinset.Invalid("the profile %s takes no seconds", name).WithHint("fetch it twice, and compare the files with go tool pprof -base")
	case number("gc") > 0:
		runtime.GC()
	}
	c.code = http.StatusOK
	_ = profile.WriteTo(c.w, int(number("debug"))) // fails only if the client has gone
	return nil
}
