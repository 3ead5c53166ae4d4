package follow

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// A first scan may take any number of evenings. It is stuck if its checkpoint has not grown for
// stuckAfter, although it has run for stuckEffort since then.
const (
	stuckAfter  = day
	stuckEffort = 30 * time.Minute
)

// firstScan remembers over restarts whether the scans of a folder without a version get anywhere. It is
// safe for concurrent use.
type firstScan struct {
	path string
	mu   sync.Mutex
}

// growth is the content of the file of a firstScan.
type growth struct {
	Files   int           `json:"files"`   // in the largest checkpoint
	Since   time.Time     `json:"since"`   // when that was saved, or the first scan began
	Scanned time.Duration `json:"scanned"` // for how long scans have run since then
}

func (l *localFile) firstScan(name string) *firstScan {
	return &firstScan{path: filepath.Join(l.dir, shortHash(name, 16)+".first")}
}

// load returns zero if the file is missing or damaged.
func (f *firstScan) load() (g growth) {
	if raw, err := os.ReadFile(f.path); err == nil {
		_ = json.Unmarshal(raw, &g)
	}
	return g
}

func (f *firstScan) change(edit func(*growth)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	old := f.load()
	g := old
	edit(&g)
	if g != old {
		raw, _ := json.Marshal(g)   // these types cannot fail
		_ = writeLocal(f.path, raw) // other checks report a disk that cannot be written
	}
}

// measure adds up the time until stop is called.
func (f *firstScan) measure(ctx context.Context, now time.Time) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for last := time.Now(); wait.Sleep(ctx, checkpointEvery) == nil; last = time.Now() {
			f.change(func(g *growth) {
				g.Scanned += time.Since(last)
				if g.Since.IsZero() {
					g.Since = now
				}
			})
		}
	})

	return func() {
		cancel()
		running.Wait()
	}
}

func (f *firstScan) noteCheckpoint(now time.Time, files int) {
	f.change(func(g *growth) {
		if files > g.Files {
			*g = growth{Files: files, Since: now}
		}
	})
}

func (f *firstScan) isStuck(now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	g := f.load()
	return g.Scanned >= stuckEffort && now.Sub(g.Since) >= stuckAfter
}

func (f *firstScan) forget() { _ = os.Remove(f.path) } // most folders never have one

// runningScan returns how far the scan is that stores the folder on this peer, or nil.
func (s source) runningScan() *pinset.Work {
	all := s.cfg.Work.All()
	i := slices.IndexFunc(all, func(w pinset.Work) bool { return w.Kind == pinset.WorkScan && w.Name == s.name })
	if i < 0 || all[i].Step != stepReading && all[i].Step != stepPinning {
		return nil
	}
	return &all[i]
}

// The steps of a scan, for pinset.Work.
const (
	StepFetching = "bringing back" // the files of an earlier computer; this step ends with its request
	stepListing  = "listing"
	stepReading  = "reading"
	stepPinning  = "checking and pinning the new version"
)

// scanFinding reports a folder that has no version, or that gets a new one right now.
func (s source) scanFinding(ctx context.Context) (f health.Finding, found bool) {
	if s.def.kind() != KindFolder || s.abandoned() != "" {
		return f, false
	}
	args := health.Args{"source": s.name}
	scan := s.runningScan()
	versions, _ := s.pins(ctx) // other checks report a state that cannot be read

	switch {
	case len(versions) > 0 && scan == nil:
		return f, false
	case len(versions) > 0:
		return kindScanning.Found(args).Because(scan.String()), true
	case s.isOthers():
		return kindFirstScan.Found(args).Because("it goes on while the computer of " + s.members.NameOf(s.def.Peer) + " runs"), true
	case s.first.isStuck(s.cfg.Clock.Now()):
		return kindFirstScanStuck.Found(args), true
	case scan != nil:
		return kindFirstScan.Found(args).Because(scan.String()), true
	case s.observed().err != nil:
		return kindFirstScan.Found(args).Because("the last scan has failed"), true
	case s.def.Every == Never:
		return kindFirstScan.Found(args).Because("it is read only on request").WithCure(pinset.Advise("%s", pinset.DoFollowSync.With(pinset.Name(s.name)))), true
	}
	return kindFirstScan.Found(args).Because("it goes on by itself"), true
}
