package background

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kardianos/service"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
)

// loginItem is the service on Windows: one of the programs that start when the user logs in.
// It needs no administrator, and has only the user's rights.
//
// Windows gives such a program a console, and never starts it again. So that process only starts
// a watcher without a console, and ends. The watcher runs the peer.
type loginItem struct {
	dir    datadir.Dir
	config *service.Config
}

// All three processes run `pinfold service run`. This variable tells them apart.
const (
	roleVariable = "_PINFOLD_SERVICE_ROLE"
	roleWatcher  = "watcher"
	rolePeer     = "peer"
)

func (l loginItem) Install() error { return addToLogin(l.config.Name, l.words()) }

func (l loginItem) Uninstall() error { return removeFromLogin(l.config.Name) }

func (l loginItem) isInstalled() bool { return runsAtLogin(l.config.Name, l.words()) }

func (l loginItem) IsThisProcess() bool { return os.Getenv(roleVariable) == rolePeer }

func (l loginItem) words() []string {
	return append([]string{l.config.Executable}, l.config.Arguments...)
}

func (l loginItem) State(context.Context) State {
	if l.dir.IsWatched() || l.dir.IsServiceUp() {
		return Active
	}
	return Stopped
}

// Start returns once the watcher runs, or has ended.
func (l loginItem) Start(ctx context.Context) error {
	watcher := l.process(roleWatcher)
	if err := watcher.Start(); err != nil {
		return serviceError("start", err)
	}

	var ended atomic.Bool
	go func() {
		_ = watcher.Wait() // the log says why it has ended
		ended.Store(true)
	}()
	return poll(ctx, func() bool { return l.dir.IsWatched() || ended.Load() })
}

func (l loginItem) Stop(ctx context.Context) error {
	hasStopped := func() bool { return l.State(ctx) == Stopped }
	for {
		if err := poll(ctx, func() bool { return hasStopped() || l.dir.IsUp() }); err != nil || hasStopped() {
			return err
		}
		if err := StopProgram(ctx, l.dir); err != nil {
			return err
		}
	}
}

// process returns a process without a console. Like any service, it does not see the settings in
// the variables of a terminal.
func (l loginItem) process(role string) *exec.Cmd {
	environ := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "PINFOLD_") })

	cmd := exec.Command(l.config.Executable, l.config.Arguments...)
	cmd.Dir = string(l.dir)
	cmd.Env = append(environ, roleVariable+"="+role)
	cmd.SysProcAttr = detached()
	return cmd
}

// IsWatcher reports whether this process was started to call Watch.
func IsWatcher() bool { return os.Getenv(roleVariable) == roleWatcher }

// Watch runs the peer of a login item, and starts it again after a failure.
func Watch(ctx context.Context, dir datadir.Dir) error {
	l := loginItem{dir, serviceConfig(dir, os.Geteuid() == 0)}
	unlock, err := l.dir.LockWatcher(ctx)
	if err != nil {
		return err
	}
	defer unlock()

	return restartAfterFailures(ctx, func() error { return l.process(rolePeer).Run() })
}

// shortestRun separates a peer that has failed from one that cannot start.
const shortestRun = 30 * time.Second

// restartAfterFailures calls run until it succeeds, or fails right after its start.
func restartAfterFailures(ctx context.Context, run func() error) error {
	for {
		began := time.Now()
		err := run()
		if err == nil || ctx.Err() != nil || time.Since(began) < shortestRun {
			return err
		}
	}
}
