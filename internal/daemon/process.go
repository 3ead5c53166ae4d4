package daemon

import (
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/health"
)

// Process has the means by which a peer reaches the process around it. program.Up fills them in,
// because there the process is pinfold's own. With the zero value, the peer leaves the process alone.
type Process struct {
	Desktop          events.Desktop
	TightenCollector func() (relax func())
	Health           func() []health.Finding
}
