package background

import (
	"context"
	"os"
	"os/exec"
	"os/user"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/kardianos/service"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/pinset"
)

const (
	startsAtBoot  = "It starts together with this computer."
	startsAtLogin = "It starts when you log in."
)

// Autostart implements daemon.Autostart with the service that `pinfold service install` installs.
type Autostart struct {
	program string // path of this program, or "" if it is unknown
	dir     datadir.Dir
	config  *service.Config

	mu    sync.Mutex
	state api.Autostart
	until time.Time // an open page often asks for the state, which takes other programs to find out
}

// NewAutostart returns what lets the web page install the service of dir.
func NewAutostart(dir datadir.Dir) *Autostart {
	home, _ := filepath.Abs(string(dir.Home())) // without a working directory, the peer does not start either
	program, _ := os.Executable()
	return &Autostart{program: program, dir: datadir.Dir(home), config: serviceConfig(datadir.Dir(home), os.Geteuid() == 0)}
}

func (a *Autostart) State(ctx context.Context) api.Autostart {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Now().After(a.until) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		a.state = a.findState(ctx)
		a.until = time.Now().Add(10 * time.Second)
	}
	return a.state
}

func (a *Autostart) findState(ctx context.Context) api.Autostart {
	if !slices.Contains([]string{Systemd, launchd, windowsLogin}, Platform) {
		return api.Autostart{Text: "This system has no systemd, so pinfold cannot arrange that. Let its service manager run: pinfold up"}
	}

	s := a.service(ctx)
	u, isUnit := s.(unit)
	switch {
	case s == nil:
	case isUnit && !u.isEnabled(ctx), !s.IsThisProcess() && s.State(ctx) != Active:
		return api.Autostart{Possible: true}
	case u.ofUser && !lingers(ctx):
		return api.Autostart{Enabled: true, Text: startsAtLogin + " It stops when you log out, unless an administrator types: loginctl enable-linger " + userName()}
	case Platform == windowsLogin, Platform == launchd && os.Geteuid() != 0:
		return api.Autostart{Enabled: true, Text: startsAtLogin}
	default:
		return api.Autostart{Enabled: true, Text: startsAtBoot}
	}

	if a.program == "" || checkPermanent(a.program) != nil {
		return api.Autostart{Text: "The program is in a temporary folder. Install it first, or move it to a folder where it can stay."}
	}
	return api.Autostart{Possible: true}
}

// Enable installs and starts the service, which then replaces this process.
func (a *Autostart) Enable(ctx context.Context) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.until = time.Time{}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()

	if state := a.findState(ctx); state.Enabled {
		return nil
	} else if !state.Possible {
		return pinset.Errorf(pinset.KindConflict, "%s", state.Text)
	}

	s, err := a.install(ctx)
	if err != nil {
		return err
	}
	if u, ok := s.(unit); ok && !u.isEnabled(ctx) {
		if err := u.run(ctx, "enable", u.name); err != nil {
			return err
		}
	}

	whenStarted(ctx) // enables lingering; State tells whether that has worked
	if s.IsThisProcess() {
		return nil
	}
	if err := a.dir.SaveEnvironment(nil); err != nil {
		return err
	}
	return s.Start(ctx)
}

// install returns the service, and first installs it if there is none.
func (a *Autostart) install(ctx context.Context) (Service, error) {
	if s := a.service(ctx); s != nil {
		return s, nil
	}
	if Platform == Systemd {
		manager := unit{ofUser: os.Geteuid() != 0}
		if err := manager.run(ctx, "daemon-reload"); err != nil { // see Install
			return nil, err
		}
	}

	s, err := newInstaller(a.dir, a.config)
	if err == nil {
		err = s.Install()
	}
	if err != nil {
		return nil, serviceError("install", err)
	}

	if installed := a.service(ctx); installed != nil {
		return installed, nil
	}
	return nil, serviceError("find", service.ErrNotInstalled)
}

// service returns the unit that has started this process, which the user can have written, or
// else the service of the directory. It returns nil if there is neither.
func (a *Autostart) service(ctx context.Context) Service {
	if os.Getenv("SYSTEMD_EXEC_PID") == strconv.Itoa(os.Getpid()) {
		raw, _ := os.ReadFile("/proc/self/cgroup")
		if group := strings.TrimSpace(string(raw)); strings.HasSuffix(group, ".service") {
			return unit{path.Base(group), strings.Contains(group, "/user@")}
		}
	}
	return FindService(ctx, a.dir)
}

// lingers reports whether systemd runs the services of this user while the user is not logged in.
func lingers(ctx context.Context) bool {
	out, _ := exec.CommandContext(ctx, "loginctl", "show-user", strconv.Itoa(os.Geteuid()), "--property=Linger").Output()
	return strings.TrimSpace(string(out)) == "Linger=yes"
}

func userName() string {
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return "USER"
}
