package cli

import (
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cli/background"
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

	wasUp := background.AnyPeer(dir) != nil
	if s := background.FindService(c.Context, dir); s != nil {
		state := s.State(c.Context)
		wasUp = wasUp || state != background.Stopped

		// A user who may not stop the service can still ask a peer that answers. The service
		// then ends without a failure, and so stays stopped.
		err := s.Stop(c.Context)
		if err != nil && state != background.Stopped && !background.ServiceAnswers(dir) {
			return err
		}
	}
	if !wasUp {
		return printDone(c, "pinfold is not running.")
	}

	if err := background.StopProgram(c.Context, dir); err != nil {
		return err
	}
	return printDone(c, "pinfold has stopped. To start it again: "+dir.Do(again).String())
}

// startInBackground starts the service, or else a process that outlives the terminal, unless pinfold runs already.
// It returns once the selected peer answers, or has failed while others run.
func startInBackground(c *cli.Context) error {
	options, err := daemonOptions(c)
	dir := options.Dir
	if err != nil || background.AnyPeer(dir) != nil {
		return err
	}
	if err := dir.CheckUser(); err != nil {
		return err
	}

	if s := background.FindService(c.Context, dir); s != nil {
		err = background.StartService(c.Context, s, dir)
	} else {
		err = background.StartProcess(c.Context, options)
	}
	if err != nil {
		return err
	}

	if running := background.AnyPeer(dir); running != nil && !background.Listening(dir.Socket()) {
		if _, err := running.Get(c.Context, api.StartClusters); err != nil {
			return err
		}
	}

	printProblem(c.App.ErrWriter, "note", "pinfold now runs in the background, so you can close this terminal. To stop it: "+dir.Do(pinset.DoDown).String())
	return nil
}
