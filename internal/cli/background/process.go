package background

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// StopProgram asks the program that runs in dir to stop, and waits until it has.
func StopProgram(ctx context.Context, dir datadir.Dir) error {
	err := askToStop(ctx, dir)
	if pinset.KindOf(err) == pinset.KindUnavailable { // a peer that restarts drops its requests
		err = askToStop(ctx, dir)
	}
	if err != nil {
		return err
	}
	return poll(ctx, func() bool { return !dir.IsUp() })
}

// askToStop sends the request as soon as a peer listens, unless the program ends first.
func askToStop(ctx context.Context, dir datadir.Dir) error {
	var running *restclient.Client
	answersOrEnded := func() bool {
		running = AnyPeer(dir)
		return running != nil || !dir.IsUp()
	}
	if err := poll(ctx, answersOrEnded); err != nil || running == nil {
		return err
	}
	return running.Do(ctx, api.StopProgram, api.None{})
}

// poll returns once done reports true, or ctx has ended.
func poll(ctx context.Context, done func() bool) error {
	for tick := time.Tick(50 * time.Millisecond); !done(); {
		select {
		case <-tick:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// StartProcess starts pinfold without a service, and returns once one of its peers answers.
func StartProcess(ctx context.Context, options daemon.Options) error {
	dir := options.Dir
	forgetStartError(dir)
	ended := make(chan struct{})
	if dir.IsUp() { // another command has just started it
		close(ended)
	} else if err := spawn(ctx, options, ended); err != nil {
		return err
	}
	if err := poll(ctx, func() bool {
		select {
		case <-ended:
			return AnyPeer(dir) != nil || !dir.IsUp()
		default:
			return AnyPeer(dir) != nil
		}
	}); err != nil {
		return err
	}

	if AnyPeer(dir) == nil {
		return startError(dir).WithHint("to see all its messages: %s", dir.Do(pinset.DoUp))
	}
	return nil
}

// SaveStartError leaves the reason of a failure for the command that has started this process.
func SaveStartError(dir datadir.Dir, err error) {
	text := pinset.Message(err)
	if hint := pinset.HintOf(err); hint != "" {
		text += "\nto do: " + hint
	}
	_ = os.WriteFile(dir.ServiceError(), []byte(text), 0o600) // without it, the command still says where to look
}

// forgetStartError keeps startError from giving the reason of an earlier failure.
func forgetStartError(dir datadir.Dir) { _ = os.Remove(dir.ServiceError()) }

// startError returns the reason that SaveStartError has left.
func startError(dir datadir.Dir) *pinset.Error {
	reason, _ := os.ReadFile(dir.ServiceError()) // a process that was killed has left none
	return pinset.Errorf(pinset.KindUnavailable, "%s", strings.TrimSpace("pinfold could not start\n"+string(reason)))
}

// spawn runs `pinfold service run` without a terminal, and closes ended when that process ends.
func spawn(ctx context.Context, options daemon.Options, ended chan<- struct{}) error {
	if err := daemon.PrepareFirstStart(ctx, options); err != nil {
		return err
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}

	home, err := filepath.Abs(string(options.Dir.Home()))
	if err != nil {
		return err
	}

	cmd := exec.Command(program, "--dir", home, "service", "run")
	cmd.Dir = home
	cmd.SysProcAttr = detached()
	cmd.Env = config.EnvironWithSecrets()
	if err := cmd.Start(); err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "start pinfold in the background")
	}

	go func() {
		_ = cmd.Wait() // the log says why it has ended
		close(ended)
	}()
	return nil
}
