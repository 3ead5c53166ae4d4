package background

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/kardianos/service"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/pinset"
)

// CheckPlatform returns an error if pinfold knows no service manager of this computer.
func CheckPlatform() error {
	if !slices.Contains([]string{launchd, windowsLogin, Systemd}, Platform) {
		return pinset.Errorf(pinset.KindUnavailable, "this system has no systemd").WithHint("let your service manager run: pinfold up")
	}
	return nil
}

func installerOf(dir datadir.Dir) (installer, error) {
	if err := CheckPlatform(); err != nil {
		return nil, err
	}
	return newInstaller(dir, serviceConfig(dir, os.Geteuid() == 0))
}

// Install saves the options, and installs and starts the service of dir, which is an absolute
// path. It returns a message that says when the system starts the service.
func Install(ctx context.Context, dir datadir.Dir, options daemon.Options) (string, error) {
	program, err := os.Executable()
	if err != nil {
		return "", err
	}
	if err := checkPermanent(program); err != nil {
		return "", err
	}

	s, err := installerOf(dir)
	if err != nil {
		return "", err
	}
	if Platform == Systemd && os.Geteuid() != 0 {
		// Check now whether systemctl works. During the installation, kardianos/service v1.3.0 would hide the
		// error message of systemctl, and leave a file behind.
		if out, err := exec.Command("systemctl", "--user", "daemon-reload").CombinedOutput(); err != nil {
			return "", pinset.Errorf(pinset.KindUnavailable, "systemd does not answer: %s", strings.TrimSpace(string(out))).
				WithHint("log in as this user directly, not with su or sudo")
		}
	}
	if FindService(ctx, dir) != nil {
		return "", pinset.Errorf(pinset.KindConflict, "the service for %s is already installed", dir).
			WithHint("to install it again, first type: %s", dir.Do(pinset.DoService, "uninstall"))
	}
	if err := daemon.SaveSettings(ctx, options); err != nil {
		return "", err
	}
	if err := s.Install(); err != nil {
		return "", serviceError("install", err)
	}

	when := whenStarted(ctx)
	installed := FindService(ctx, dir)
	if installed == nil {
		return "", serviceError("find", service.ErrNotInstalled)
	}
	if err := StartService(ctx, installed, dir); err != nil {
		return "", err
	}
	return when, nil
}

// Uninstall stops and removes the service of dir, which is an absolute path.
func Uninstall(ctx context.Context, dir datadir.Dir) error {
	s, err := installerOf(dir)
	if err != nil {
		return err
	}

	installed := FindService(ctx, dir)
	if installed == nil {
		return pinset.Errorf(pinset.KindNotFound, "no service is installed for %s", dir)
	}
	if err := installed.Stop(ctx); err != nil {
		return err
	}
	return serviceError("uninstall", s.Uninstall())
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
	case Platform == launchd, Platform == windowsLogin:
		return startsAtLogin
	case exec.CommandContext(ctx, "loginctl", "enable-linger").Run() == nil:
		return startsAtBoot
	}
	return "It starts when you log in, and stops when you log out.\nTo keep it running, type: sudo loginctl enable-linger $USER"
}
