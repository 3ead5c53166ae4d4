package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/kardianos/service"
	"github.com/urfave/cli/v2"
	"gopkg.in/natefinch/lumberjack.v2"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/pinset"
)

func serviceCommand() *cli.Command {
	return &cli.Command{
		Name: "service", Usage: "keep pinfold running in the background",
		Description: "A service runs without a terminal. The system starts it together with the\n" +
			"computer, and starts it again if it fails.\n\nExample: pinfold service install",
		Subcommands: []*cli.Command{{
			Name: "install", Usage: "start pinfold now and whenever the computer starts",
			Description: "Saves your options, and the settings in environment variables, in the\n" +
				"configuration file. The service would not see the environment variables of this\n" +
				"terminal.\n\nOn macOS and Windows, it starts when you log in.",
			Flags:  append(settingFlags(), kuboFlag(), &cli.StringSliceFlag{Name: "set", Usage: "save `KEY=VALUE`; `pinfold config show` lists the keys"}),
			Action: unlessPackaged(installService),
		}, {
			Name: "status", Usage: "show whether the service runs, and where its log is",
			Action: printServiceStatus,
		}, {
			Name: "uninstall", Usage: "stop the service and remove it; your data stays",
			Action: unlessPackaged(uninstallService),
		}, {
			Name: "run", Usage: "run pinfold as the service does, with a log file",
			Action: runService,
		}},
	}
}

// serviceDirectory returns the absolute path of the directory of all clusters.
func serviceDirectory(c *cli.Context) (datadir.Dir, error) {
	dir, err := givenDirectory(c)
	if err != nil {
		return "", err
	}
	path, err := filepath.Abs(string(dir.Home()))
	return datadir.Dir(path), err
}

// serviceOf returns the directory of all clusters, and the installer of its service.
func serviceOf(c *cli.Context) (datadir.Dir, installer, error) {
	dir, err := serviceDirectory(c)
	if err != nil {
		return "", nil, err
	}
	if !slices.Contains([]string{launchd, windowsLogin, systemd}, platform) {
		return "", nil, pinset.Errorf(pinset.KindUnavailable, "this system has no systemd").WithHint("let your service manager run: pinfold up")
	}

	s, err := newInstaller(dir, serviceConfig(dir, os.Geteuid() == 0))
	return dir, s, err
}

func installService(c *cli.Context) error {
	options, err := daemonOptions(c)
	if err != nil {
		return err
	}

	program, err := os.Executable()
	if err != nil {
		return err
	}
	if err := checkPermanent(program); err != nil {
		return err
	}

	dir, s, err := serviceOf(c)
	if err != nil {
		return err
	}
	if platform == systemd && os.Geteuid() != 0 {
		// Check now whether systemctl works. During the installation, kardianos/service v1.3.0 would hide the
		// error message of systemctl, and leave a file behind.
		if out, err := exec.Command("systemctl", "--user", "daemon-reload").CombinedOutput(); err != nil {
			return pinset.Errorf(pinset.KindUnavailable, "systemd does not answer: %s", strings.TrimSpace(string(out))).
				WithHint("log in as this user directly, not with su or sudo")
		}
	}
	if findService(c.Context, dir) != nil {
		return pinset.Errorf(pinset.KindConflict, "the service for %s is already installed", dir).
			WithHint("to install it again, first type: %s", dir.Do(pinset.DoService, "uninstall"))
	}
	if err := daemon.SaveSettings(c.Context, options); err != nil {
		return err
	}
	if err := s.Install(); err != nil {
		return serviceError("install", err)
	}

	when := whenStarted(c.Context)
	installed := findService(c.Context, dir)
	if installed == nil {
		return serviceError("find", service.ErrNotInstalled)
	}
	if err := startService(c.Context, installed, dir); err != nil {
		return err
	}

	return printResult(c, map[string]string{"directory": string(dir), "log": dir.Log()},
		fmt.Sprintf("pinfold now runs in the background, in %s. %s\n\n  log     %s\n  status  %s\n  stop    %s",
			dir, when, dir.Log(), dir.Do(pinset.DoService, "status"), dir.Do(pinset.DoService, "uninstall")))
}

// checkPermanent refuses a program in a temporary folder, which the system can empty.
func checkPermanent(program string) error {
	temporary, err := filepath.EvalSymlinks(os.TempDir())
	if err != nil {
		temporary = os.TempDir()
	}
	if !strings.Contains(program, "go-build") && !strings.HasPrefix(program, temporary+string(filepath.Separator)) {
		return nil
	}
	return pinset.Invalid("this program is in a temporary folder: %s", program).
		WithHint("install it first, with `go install .` or by moving it to a folder where it can stay")
}

// whenStarted returns a message that says whether the service starts with the computer or
// when the user logs in. Under systemd, it first enables lingering, so that the service
// also runs while the user is not logged in.
func whenStarted(ctx context.Context) string {
	switch {
	case os.Geteuid() == 0:
		return startsAtBoot
	case platform == launchd, platform == windowsLogin:
		return startsAtLogin
	case exec.CommandContext(ctx, "loginctl", "enable-linger").Run() == nil:
		return startsAtBoot
	}
	return "It starts when you log in, and stops when you log out.\nTo keep it running, type: sudo loginctl enable-linger $USER"
}

func uninstallService(c *cli.Context) error {
	dir, s, err := serviceOf(c)
	if err != nil {
		return err
	}

	installed := findService(c.Context, dir)
	if installed == nil {
		return pinset.Errorf(pinset.KindNotFound, "no service is installed for %s", dir)
	}
	if err := installed.stop(c.Context); err != nil {
		return err
	}
	if err := s.Uninstall(); err != nil {
		return serviceError("uninstall", err)
	}
	return printDone(c, fmt.Sprintf("The service is stopped and removed. Your data stays in %s\nTo start pinfold in this terminal: %s", dir, dir.Do(pinset.DoUp)))
}

type serviceStatus struct {
	Installed bool   `json:"installed"`
	Running   bool   `json:"running"`
	Log       string `json:"log,omitempty"`
}

func printServiceStatus(c *cli.Context) error {
	dir, _, err := serviceOf(c)
	if err != nil {
		return err
	}

	s := findService(c.Context, dir)
	if s == nil {
		return printResult(c, serviceStatus{}, fmt.Sprintf("not installed\nto install it: %s", dir.Do(pinset.DoService, "install")))
	}

	now := serviceStatus{Installed: true, Running: serviceAnswers(dir), Log: dir.Log()}
	var text string
	switch state := s.state(c.Context); {
	case now.Running:
		text = "running"
	case state == serviceActive:
		text = "starting"
	case state == serviceFailed:
		text = "failed; the log says why"
	case dir.IsUp():
		text = "not running, but pinfold runs outside the service\nto replace it with the service: " + dir.Do(pinset.DoUp).String()
	default:
		text = "not running\nto start it: " + dir.Do(pinset.DoUp).String()
	}

	text += "\nlog: " + now.Log
	if u, ok := s.(unit); ok && !u.ofUser {
		text += "\nmore: systemctl status " + u.name
	}
	return printResult(c, now, text)
}

func runService(c *cli.Context) error {
	// An earlier version has installed this service. It has all rights, but any program of the user can change its files.
	if platform == windowsLogin && !service.Interactive() {
		return pinset.Invalid("pinfold no longer runs as a service of Windows").WithHint("see %s", pinset.Document("guide/upgrade.md"))
	}

	dir, err := serviceDirectory(c)
	if err != nil {
		return err
	}

	// Without this check, pinfold would create a new peer if the disk is not mounted yet.
	if _, err := os.Stat(dir.Config()); errors.Is(err, fs.ErrNotExist) {
		return pinset.Errorf(pinset.KindUnavailable, "%s does not exist", dir.Config()).WithHint("check whether its disk is connected")
	}
	if err := dir.CheckUser(); err != nil { // before the log is created
		return err
	}

	definition := serviceConfig(dir, os.Geteuid() == 0)
	if os.Getenv(roleVariable) == roleWatcher {
		return loginItem{dir, definition}.watch(c.Context)
	}

	installed := findService(c.Context, dir)
	isService := installed != nil && installed.isThisProcess()
	if installed != nil && !isService {
		return upAsService(c, installed, daemon.Options{Dir: dir})
	}

	run := func(ctx context.Context) error {
		if !isService {
			defer dir.LockBackground()()
		}

		file := &lumberjack.Logger{Filename: dir.Log(), MaxSize: 10, MaxBackups: 1} // MaxSize is in megabytes
		defer file.Close()
		log := openServiceLog(c, dir, file)

		err := runPeers(ctx, daemon.Options{Dir: dir, Version: Version, Log: log.Logger, Autostart: newAutostart(dir)}, log)
		if err != nil && ctx.Err() == nil {
			saveStartError(dir, err)
		}
		return log.close(err)
	}

	s, err := service.New(&serviceRun{ctx: c.Context, run: run}, definition)
	if err != nil {
		return err
	}
	return s.Run()
}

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
