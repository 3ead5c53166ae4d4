package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"
	"gopkg.in/natefinch/lumberjack.v2"

	"github.com/pinfold/pinfold/internal/cli/background"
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

func installService(c *cli.Context) error {
	options, err := daemonOptions(c)
	if err != nil {
		return err
	}

	dir, err := serviceDirectory(c)
	if err != nil {
		return err
	}
	when, err := background.Install(c.Context, dir, options)
	if err != nil {
		return err
	}

	return printResult(c, map[string]string{"directory": string(dir), "log": dir.Log()},
		fmt.Sprintf("pinfold now runs in the background, in %s. %s\n\n  log     %s\n  status  %s\n  stop    %s",
			dir, when, dir.Log(), dir.Do(pinset.DoService, "status"), dir.Do(pinset.DoService, "uninstall")))
}

func uninstallService(c *cli.Context) error {
	dir, err := serviceDirectory(c)
	if err != nil {
		return err
	}
	if err := background.Uninstall(c.Context, dir); err != nil {
		return err
	}
	return printDone(c, fmt.Sprintf("The service is stopped and removed. Your data stays in %s\nTo start pinfold in this terminal: %s", dir, dir.Do(pinset.DoUp)))
}

type serviceStatus struct {
	Installed bool   `json:"installed"`
	Running   bool   `json:"running"`
	Log       string `json:"log,omitempty"`
}

func printServiceStatus(c *cli.Context) error {
	dir, err := serviceDirectory(c)
	if err != nil {
		return err
	}
	if err := background.CheckPlatform(); err != nil {
		return err
	}

	s := background.FindService(c.Context, dir)
	if s == nil {
		return printResult(c, serviceStatus{}, fmt.Sprintf("not installed\nto install it: %s", dir.Do(pinset.DoService, "install")))
	}

	now := serviceStatus{Installed: true, Running: background.ServiceAnswers(dir), Log: dir.Log()}
	var text string
	switch state := s.State(c.Context); {
	case now.Running:
		text = "running"
	case state == background.Active:
		text = "starting"
	case state == background.Failed:
		text = "failed; the log says why"
	case dir.IsUp():
		text = "not running, but pinfold runs outside the service\nto replace it with the service: " + dir.Do(pinset.DoUp).String()
	default:
		text = "not running\nto start it: " + dir.Do(pinset.DoUp).String()
	}

	text += "\nlog: " + now.Log
	if name := background.SystemUnit(s); name != "" {
		text += "\nmore: systemctl status " + name
	}
	return printResult(c, now, text)
}

func runService(c *cli.Context) error {
	// pinfold may still be installed as a service of Windows. That has all rights, but any program of the user can change its files.
	if background.IsWindowsService() {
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

	if background.IsWatcher() {
		return background.Watch(c.Context, dir)
	}

	installed := background.FindService(c.Context, dir)
	isService := installed != nil && installed.IsThisProcess()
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

		err := runPeers(ctx, daemon.Options{Dir: dir, Version: buildVersion(), Log: log.Logger, Autostart: background.NewAutostart(dir)}, log)
		if err != nil && ctx.Err() == nil {
			background.SaveStartError(dir, err)
		}
		return log.close(err)
	}

	return background.Run(c.Context, dir, run)
}

// upAsService saves the options, and starts the service in place of a peer in this process.
func upAsService(c *cli.Context, s background.Service, options daemon.Options) error {
	dir := options.Dir
	if len(options.Flags) > 0 {
		if err := daemon.SaveSettings(c.Context, options); err != nil {
			return err
		}
	}
	if err := background.StartService(c.Context, s, dir); err != nil {
		return err
	}
	return printDone(c, fmt.Sprintf("pinfold runs as a service, so you can close this terminal.\n\n  log   %s\n  stop  %s", dir.Home().Log(), dir.Do(pinset.DoDown)))
}

// unlessPackaged refuses an action if the packaged unit runs this peer. Two services would
// compete for one directory.
func unlessPackaged(act cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if dir, err := givenDirectory(c); err == nil {
			if unit := background.PackagedUnit(c.Context, dir.Home()); unit != "" {
				return pinset.Errorf(pinset.KindConflict, "the system already runs pinfold as the service %s", unit).
					WithHint("to stop that: sudo systemctl disable --now %s", unit)
			}
		}
		return act(c)
	}
}
