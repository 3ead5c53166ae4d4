package background

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/kardianos/service"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/pinset"
)

// The service managers, as service.Platform names them.
const (
	Systemd      = "linux-systemd"
	launchd      = "darwin-launchd"
	windowsLogin = "windows-service" // pinfold uses no service of Windows; see loginItem
)

// Platform is the service manager of this computer. Tests change it.
var Platform = service.Platform()

// Service is the service of a directory. If there is one, no command starts the
// program in any other way, and the service replaces a program that runs already.
type Service interface {
	State(ctx context.Context) State
	Start(ctx context.Context) error
	Stop(ctx context.Context) error

	// IsThisProcess reports whether the service manager has started this process as the service.
	IsThisProcess() bool
}

// State is what the service manager knows about the process of a service.
type State int

const (
	Stopped State = iota
	Active
	Failed // the service manager may try again
)

// FindService returns the service of dir's home directory, or nil if none is installed.
func FindService(ctx context.Context, dir datadir.Dir) Service {
	path, err := filepath.Abs(string(dir.Home()))
	if err != nil {
		return nil
	}

	home := datadir.Dir(path)
	root := os.Geteuid() == 0
	config := serviceConfig(home, root)
	switch Platform {
	case Systemd:
		if name := PackagedUnit(ctx, home); name != "" {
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
	if Platform == windowsLogin {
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

func (n launchdService) State(context.Context) State {
	status, _ := n.service.Status() // after an error, the lock tells
	if status == service.StatusRunning || n.dir.IsServiceUp() {
		return Active
	}
	return Stopped
}

func (n launchdService) Start(ctx context.Context) error {
	if err := n.Stop(ctx); err != nil { // launchd does not start a service that is still loaded
		return err
	}
	return serviceError("start", n.service.Start())
}

func (n launchdService) Stop(ctx context.Context) error {
	err := n.service.Stop()
	if n.State(ctx) != Active { // launchd refuses to stop a service twice
		return nil
	}
	return serviceError("stop", err)
}

func (n launchdService) IsThisProcess() bool {
	return os.Getenv("XPC_SERVICE_NAME") == n.service.String()
}

// launchTime is how long a service manager can need to create the process of a service.
const launchTime = 3 * time.Second

// StartService starts the service unless it runs, and returns once one of its peers answers.
func StartService(ctx context.Context, s Service, dir datadir.Dir) error {
	forgetStartError(dir)
	if s.State(ctx) != Active {
		if err := s.Start(ctx); err != nil {
			return err
		}
	}

	began := time.Now()
	hasEnded := func() bool { return time.Since(began) > launchTime && s.State(ctx) != Active }
	if err := poll(ctx, func() bool { return ServiceAnswers(dir) || hasEnded() }); err != nil {
		return err
	}
	if !ServiceAnswers(dir) {
		return startError(dir).WithHint("to see its state and its log: %s", dir.Do(pinset.DoService, "status"))
	}
	return nil
}

// ServiceAnswers reports whether a peer answers, and the service is the program that runs it.
func ServiceAnswers(dir datadir.Dir) bool { return dir.IsServiceUp() && AnyPeer(dir) != nil }

// pageLoadTime lets a browser load the answer to "Start pinfold automatically" from the
// program that the service replaces.
const pageLoadTime = 2 * time.Second

// BecomeService stops any other program that runs in dir, and marks this process as the service.
func BecomeService(ctx context.Context, dir datadir.Dir) (unlock func(), err error) {
	if dir.IsUp() {
		select {
		case <-time.After(pageLoadTime):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if err := StopProgram(ctx, dir); err != nil {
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
