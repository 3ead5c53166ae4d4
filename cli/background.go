package cli

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/daemon"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

func downCommand() *cli.Command {
	return &cli.Command{
		Name: "down", Usage: "stop pinfold, with all your clusters",
		Description: "Use this for a peer that `pinfold web` has started in the background. Your data\n" +
			"stays. A service starts again with the computer, unless you uninstall it.",
		Action: down,
	}
}

func down(c *cli.Context) error {
	if c.String("api") != "" {
		return pinset.Invalid("down does not work with --api").WithHint("run the command on the computer of that peer")
	}
	dir, err := givenDirectory(c)
	if err != nil {
		return err
	}

	running := anyPeer(dir)
	if running == nil {
		return printDone(c, "No peer is running.")
	}
	if err := client.Do(c.Context, running, api.StopProgram, api.None{}); err != nil {
		return err
	}
	if err := poll(c.Context, func() bool { return !dir.IsUp() }); err != nil {
		return err
	}
	return printDone(c, "pinfold has stopped. To start it again: "+dir.Program()+" web")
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

// startInBackground starts pinfold as a process that outlives the terminal, unless it runs already.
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

	logged, _ := os.ReadFile(dir.Home().Log()) // there is no log before the first start
	ended := make(chan struct{})
	if dir.IsUp() { // a service is just starting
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

	running := anyPeer(dir)
	if running == nil {
		log, _ := os.ReadFile(dir.Home().Log())
		return pinset.Errorf(pinset.KindUnavailable, "pinfold could not start\n%s", strings.TrimSpace(strings.TrimPrefix(string(log), string(logged)))).
			WithHint("to see all its messages: %s up", dir.Program())
	}
	if !listening(dir.Socket()) {
		if _, err := client.Get(c.Context, running, api.StartClusters); err != nil {
			return err
		}
	}

	printProblem(c.App.ErrWriter, "note", "pinfold now runs in the background, so you can close this terminal. To stop it: "+dir.Program()+" down")
	return nil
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
	cmd.Dir, cmd.SysProcAttr = home, detached()
	if err := cmd.Start(); err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "start pinfold in the background")
	}

	go func() {
		_ = cmd.Wait() // the log says why it has ended
		close(ended)
	}()
	return nil
}
