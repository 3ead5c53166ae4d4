package cli

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"os/user"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/kardianos/service"

	"github.com/pinfold/pinfold/daemon/datadir"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/pinset"
)

const (
	startsAtBoot  = "It starts together with this computer."
	startsAtLogin = "It starts when you log in."
)

// autostart implements daemon.Autostart with the service that `pinfold service install` installs.
// It does not start the service, because the program runs already.
type autostart struct {
	platform string // as in service.Platform
	program  string // path of this program, or "" if it is unknown
	dir      datadir.Dir
	config   *service.Config

	mu    sync.Mutex
	state api.Autostart
	until time.Time // an open page often asks for the state, which takes other programs to find out
}

func newAutostart(dir datadir.Dir) *autostart {
	home, _ := filepath.Abs(string(dir.Home())) // without a working directory, the peer does not start either
	program, _ := os.Executable()
	return &autostart{program: program, dir: datadir.Dir(home), platform: service.Platform(), config: serviceConfig(datadir.Dir(home), os.Geteuid() == 0)}
}

func (a *autostart) State(ctx context.Context) api.Autostart {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Now().After(a.until) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		a.state, a.until = a.findState(ctx), time.Now().Add(10*time.Second)
	}
	return a.state
}

func (a *autostart) findState(ctx context.Context) api.Autostart {
	switch a.platform {
	case "linux-systemd":
		if unit := a.unit(ctx); unit.state(ctx) == "enabled" {
			if unit.ofUser && !lingers(ctx) {
				return api.Autostart{Enabled: true, Text: startsAtLogin + " It stops when you log out, unless an administrator types: loginctl enable-linger " + userName()}
			}
			return api.Autostart{Enabled: true, Text: startsAtBoot}
		}
	case "darwin-launchd", "windows-service":
		if s, err := service.New(nil, a.config); err == nil {
			if _, err := s.Status(); err == nil && a.platform == "darwin-launchd" && os.Geteuid() != 0 {
				return api.Autostart{Enabled: true, Text: startsAtLogin}
			} else if err == nil {
				return api.Autostart{Enabled: true, Text: startsAtBoot}
			}
		}
	default:
		return api.Autostart{Text: "This system has no systemd, so pinfold cannot arrange that. Let its service manager run: pinfold up"}
	}

	if a.program == "" || checkPermanent(a.program) != nil {
		return api.Autostart{Text: "The program is in a temporary folder. Install it first, or move it to a folder where it can stay."}
	}
	return api.Autostart{Possible: true}
}

func (a *autostart) Enable(ctx context.Context) error {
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
	if a.platform != "linux-systemd" {
		return a.install()
	}

	unit := a.unit(ctx)
	err := unit.run(ctx, "daemon-reload") // see installService
	if err == nil && unit.state(ctx) == "disabled" {
		err = unit.run(ctx, "enable", unit.name)
	} else if err == nil {
		err = a.install()
	}
	if err == nil {
		whenStarted(ctx) // enables lingering; State tells whether that has worked
	}
	return err
}

func (a *autostart) install() error {
	s, err := service.New(nil, a.config)
	if err == nil {
		err = s.Install()
	}
	if err != nil && a.platform == "windows-service" {
		return pinset.Errorf(pinset.KindUnavailable, "install the service: %w", err).
			WithHint("in a terminal with administrator rights, type `pinfold down`, and then: pinfold service install")
	}
	return pinset.Wrap(pinset.KindUnavailable, err, "install the service")
}

// unit is a service of systemd.
type unit struct {
	name   string
	ofUser bool
}

// unit returns the unit that has started this process, or that of the packages if it is in use, or
// else the one that Enable installs.
func (a *autostart) unit(ctx context.Context) unit {
	if os.Getenv("SYSTEMD_EXEC_PID") == strconv.Itoa(os.Getpid()) {
		raw, _ := os.ReadFile("/proc/self/cgroup")
		if group := strings.TrimSpace(string(raw)); strings.HasSuffix(group, ".service") {
			return unit{path.Base(group), strings.Contains(group, "/user@")}
		}
	}
	if name := packagedUnit(ctx, a.dir); name != "" {
		return unit{name + ".service", false}
	}
	return unit{a.config.Name + ".service", os.Geteuid() != 0}
}

func (u unit) systemctl(ctx context.Context, args ...string) *exec.Cmd {
	if u.ofUser {
		args = append([]string{"--user"}, args...)
	}
	return exec.CommandContext(ctx, "systemctl", args...)
}

// state returns "enabled", "disabled", or something else if there is no such unit.
func (u unit) state(ctx context.Context) string {
	out, _ := u.systemctl(ctx, "is-enabled", u.name).Output() // the exit code says the same
	return strings.TrimSpace(string(out))
}

func (u unit) run(ctx context.Context, args ...string) error {
	if out, err := u.systemctl(ctx, args...).CombinedOutput(); err != nil {
		return pinset.Wrap(pinset.KindUnavailable, errors.Join(errors.New(strings.TrimSpace(string(out))), err), "systemctl %s", strings.Join(args, " "))
	}
	return nil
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
