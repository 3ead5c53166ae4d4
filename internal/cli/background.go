package cli

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func downCommand() *cli.Command {
	return &cli.Command{
		Name: "down", Usage: "stop pinfold, with all your clusters",
		Description: "Use this if pinfold runs in the background or as a service. Your data\n" +
			"stays. A service starts again with the computer, unless you uninstall it.",
		Action: down,
	}
}

func down(c *cli.Context) error {
	if c.String("api") != "" {
		return pinset.Invalid("down does not work with --api").WithHint("run the command on the computer where pinfold runs")
	}
	dir, err := givenDirectory(c)
	if err != nil {
		return err
	}

	again := pinset.DoUp // also starts a service
	if dir.IsInBackground() {
		again = pinset.DoWeb
	}

	wasUp := anyPeer(dir) != nil
	if s := findService(c.Context, dir); s != nil {
		state := s.state(c.Context)
		wasUp = wasUp || state != serviceStopped

		// A user who may not stop the service can still ask a peer that answers. The service
		// then ends without a failure, and so stays stopped.
		err := s.stop(c.Context)
		if err != nil && state != serviceStopped && !serviceAnswers(dir) {
			return err
		}
	}
	if !wasUp {
		return printDone(c, "pinfold is not running.")
	}

	if err := stopProgram(c.Context, dir); err != nil {
		return err
	}
	return printDone(c, "pinfold has stopped. To start it again: "+dir.Do(again).String())
}

// stopProgram asks the program that runs in dir to stop, and waits until it has.
func stopProgram(ctx context.Context, dir datadir.Dir) error {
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
		running = anyPeer(dir)
		return running != nil || !dir.IsUp()
	}
	if err := poll(ctx, answersOrEnded); err != nil || running == nil {
		return err
	}
	return restclient.Do(ctx, running, api.StopProgram, api.None{})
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

// startInBackground starts the service, or else a process that outlives the terminal, unless pinfold runs already.
// It returns once the selected peer answers, or has failed while others run.
func startInBackground(c *cli.Context) error {
	options, err := daemonOptions(c)
	dir := options.Dir
	if err != nil || anyPeer(dir) != nil {
		return err
	}
	if err := dir.CheckUser(); err != nil {
		return err
	}

	if s := findService(c.Context, dir); s != nil {
		err = startService(c.Context, s, dir)
	} else {
		err = startProcess(c, options)
	}
	if err != nil {
		return err
	}

	if running := anyPeer(dir); running != nil && !listening(dir.Socket()) {
		if _, err := restclient.Get(c.Context, running, api.StartClusters); err != nil {
			return err
		}
	}

	printProblem(c.App.ErrWriter, "note", "pinfold now runs in the background, so you can close this terminal. To stop it: "+dir.Do(pinset.DoDown).String())
	return nil
}

// startProcess starts pinfold without a service, and returns once one of its peers answers.
func startProcess(c *cli.Context, options daemon.Options) error {
	dir := options.Dir
	forgetStartError(dir)
	ended := make(chan struct{})
	if dir.IsUp() { // another command has just started it
		close(ended)
	} else if err := spawn(c, options, ended); err != nil {
		return err
	}
	if err := poll(c.Context, func() bool {
		select {
		case <-ended:
			return anyPeer(dir) != nil || !dir.IsUp()
		default:
			return anyPeer(dir) != nil
		}
	}); err != nil {
		return err
	}

	if anyPeer(dir) == nil {
		return startError(dir).WithHint("to see all its messages: %s", dir.Do(pinset.DoUp))
	}
	return nil
}

// saveStartError leaves the reason of a failure for the command that has started this process.
func saveStartError(dir datadir.Dir, err error) {
	text := pinset.Message(err)
	if hint := pinset.HintOf(err); hint != "" {
		text += "\nto do: " + hint
	}
	_ = os.WriteFile(dir.ServiceError(), []byte(text), 0o600) // without it, the command still says where to look
}

// forgetStartError keeps startError from giving the reason of an earlier failure.
func forgetStartError(dir datadir.Dir) { _ = os.Remove(dir.ServiceError()) }

// startError returns the reason that saveStartError has left.
func startError(dir datadir.Dir) *pinset.Error {
	reason, _ := os.ReadFile(dir.ServiceError()) // a process that was killed has left none
	return pinset.Errorf(pinset.KindUnavailable, "%s", strings.TrimSpace("pinfold could not start\n"+string(reason)))
}

// spawn runs `pinfold service run` without a terminal, and closes ended when that process ends.
func spawn(c *cli.Context, options daemon.Options, ended chan<- struct{}) error {
	if err := daemon.PrepareFirstStart(c.Context, options); err != nil {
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
