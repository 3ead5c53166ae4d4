package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/kardianos/service"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/pinset"
)

// The service managers, as service.Platform names them.
const (
	systemd      = "linux-systemd"
	launchd      = "darwin-launchd"
	windowsLogin = "windows-service" // pinfold uses no service of Windows; see loginItem
)

// platform is the service manager of this computer. Tests change it.
var platform = service.Platform()

// installedService is the service of a directory. If there is one, no command starts the
// program in any other way, and the service replaces a program that runs already.
type installedService interface {
	state(ctx context.Context) serviceState
	start(ctx context.Context) error
	stop(ctx context.Context) error

	// isThisProcess reports whether the service manager has started this process as the service.
	isThisProcess() bool
}

// serviceState is what the service manager knows about the process of a service.
type serviceState int

const (
	serviceStopped serviceState = iota
	serviceActive
	serviceFailed // the service manager may try again
)

// findService returns the service of dir's home directory, or nil if none is installed.
func findService(ctx context.Context, dir datadir.Dir) installedService {
	path, err := filepath.Abs(string(dir.Home()))
	if err != nil {
		return nil
	}

	home := datadir.Dir(path)
	root := os.Geteuid() == 0
	config := serviceConfig(home, root)
	switch platform {
	case systemd:
		if name := packagedUnit(ctx, home); name != "" {
			return unit{name: name + ".service"}
		}
		if fileContains(definitionFile(config.Name, root), "="+config.Description+"\n") {
			return unit{name: config.Name + ".service", ofUser: !root}
		}
	case launchd:
		s, err := service.New(nil, config)
		if err == nil && fileContains(definitionFile(config.Name, root), plistString(path)) {
			return launchdService{s, home}
		}
	case windowsLogin:
		if item := (loginItem{home, config}); item.isInstalled() {
			return item
		}
	}
	return nil
}

// installer adds a service to the system, and removes it.
type installer interface {
	Install() error
	Uninstall() error
}

func newInstaller(dir datadir.Dir, config *service.Config) (installer, error) {
	if platform == windowsLogin {
		return loginItem{dir, config}, nil
	}
	return service.New(nil, config)
}

func fileContains(path, text string) bool {
	content, _ := os.ReadFile(path) // a missing file contains nothing
	return strings.Contains(string(content), text)
}

// launchdService is a service of launchd.
type launchdService struct {
	service service.Service
	dir     datadir.Dir
}

func (n launchdService) state(context.Context) serviceState {
	status, _ := n.service.Status() // after an error, the lock tells
	if status == service.StatusRunning || n.dir.IsServiceUp() {
		return serviceActive
	}
	return serviceStopped
}

func (n launchdService) start(ctx context.Context) error {
	if err := n.stop(ctx); err != nil { // launchd does not start a service that is still loaded
		return err
	}
	return serviceError("start", n.service.Start())
}

func (n launchdService) stop(ctx context.Context) error {
	err := n.service.Stop()
	if n.state(ctx) != serviceActive { // launchd refuses to stop a service twice
		return nil
	}
	return serviceError("stop", err)
}

func (n launchdService) isThisProcess() bool {
	return os.Getenv("XPC_SERVICE_NAME") == n.service.String()
}

// launchTime is how long a service manager can need to create the process of a service.
const launchTime = 3 * time.Second

// startService starts the service unless it runs, and returns once one of its peers answers.
func startService(ctx context.Context, s installedService, dir datadir.Dir) error {
	forgetStartError(dir)
	if s.state(ctx) != serviceActive {
		if err := s.start(ctx); err != nil {
			return err
		}
	}

	began := time.Now()
	hasEnded := func() bool { return time.Since(began) > launchTime && s.state(ctx) != serviceActive }
	if err := poll(ctx, func() bool { return serviceAnswers(dir) || hasEnded() }); err != nil {
		return err
	}
	if !serviceAnswers(dir) {
		return startError(dir).WithHint("to see its state and its log: %s", dir.Do(pinset.DoService, "status"))
	}
	return nil
}

// serviceAnswers reports whether a peer answers, and the service is the program that runs it.
func serviceAnswers(dir datadir.Dir) bool { return dir.IsServiceUp() && anyPeer(dir) != nil }

// upAsService saves the options, and starts the service in place of a peer in this process.
func upAsService(c *cli.Context, s installedService, options daemon.Options) error {
	dir := options.Dir
	if len(options.Flags) > 0 {
		if err := daemon.SaveSettings(c.Context, options); err != nil {
			return err
		}
	}
	if err := startService(c.Context, s, dir); err != nil {
		return err
	}
	return printDone(c, fmt.Sprintf("pinfold runs as a service, so you can close this terminal.\n\n  log   %s\n  stop  %s", dir.Home().Log(), dir.Do(pinset.DoDown)))
}

// pageLoadTime lets a browser load the answer to "Start pinfold automatically" from the
// program that the service replaces.
const pageLoadTime = 2 * time.Second

// becomeService stops any other program that runs in dir, and marks this process as the service.
func becomeService(ctx context.Context, dir datadir.Dir) (unlock func(), err error) {
	if dir.IsUp() {
		select {
		case <-time.After(pageLoadTime):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if err := stopProgram(ctx, dir); err != nil {
			return nil, err
		}
	}
	return dir.LockService()
}

func serviceError(verb string, err error) error {
	if err == nil {
		return nil
	}
	return pinset.Errorf(pinset.KindUnavailable, "%s the service: %w", verb, err)
}
