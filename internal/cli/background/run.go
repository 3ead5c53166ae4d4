package background

import (
	"context"
	"errors"
	"os"

	"github.com/kardianos/service"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/pinset"
)

// Run calls run as the service of dir, until the service manager stops it. If run ends before
// that, so does the process.
func Run(ctx context.Context, dir datadir.Dir, run func(context.Context) error) error {
	s, err := service.New(&serviceRun{ctx: ctx, run: run}, serviceConfig(dir, os.Geteuid() == 0))
	if err != nil {
		return err
	}
	return s.Run()
}

// IsWindowsService reports whether the service manager of Windows has started this process.
func IsWindowsService() bool { return Platform == windowsLogin && !service.Interactive() }

// serviceRun is the service for the service manager, which calls Start and Stop.
type serviceRun struct {
	ctx  context.Context
	run  func(context.Context) error
	stop context.CancelFunc
	done chan error
}

func (p *serviceRun) Start(service.Service) error {
	ctx, stop := context.WithCancel(p.ctx)
	p.stop = stop
	p.done = make(chan error, 1)
	go func() {
		err := p.run(ctx)
		if errors.Is(err, context.Canceled) { // a stop while a peer starts is no failure
			err = nil
		}

		switch {
		case ctx.Err() != nil: // the service manager or the user has stopped the service
		case err == nil: // the user has typed `pinfold down`, or the peer has left its cluster
			os.Exit(0)
		default: // end the process, so that the service manager starts it again
			os.Exit(pinset.KindOf(err).Info().Exit)
		}
		p.done <- err
	}()
	return nil
}

func (p *serviceRun) Stop(service.Service) error {
	p.stop()
	return <-p.done
}
