package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cli/background"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

func configCommand() *cli.Command {
	return &cli.Command{
		Name: "config", Usage: "show or change this computer's settings",
		Subcommands: []*cli.Command{{
			Name: "show", Usage: "list all settings, their values and where these come from",
			Action: showSettings,
		}, {
			Name: "get", Usage: "print the value of a setting", ArgsUsage: "KEY",
			Description: "Passwords and other secrets are not printed.\n\nExample: pinfold config get give",
			Action:      getSetting,
		}, {
			Name: "set", Usage: "change settings, such as the disk space that you lend", ArgsUsage: assignmentsUsage,
			Description: "This works whether pinfold runs or not. If a setting needs a restart, pinfold\n" +
				"restarts by itself. If it cannot start with the new values, the old ones return.\n" +
				"`pinfold config show` lists the keys. KEY VALUE works like KEY=VALUE.\n" +
				"For the settings of the whole cluster, see `pinfold policy set`.\n\n" +
				"Example: pinfold config set give 2TB traffic.schedule 22:00-07:00",
			Action: setSettings,
		}, {
			Name: "unset", Usage: "give settings their default values again", ArgsUsage: "KEY [KEY …]",
			Description: "Example: pinfold config unset traffic.schedule",
			Action: func(c *cli.Context) error {
				keys := c.Args().Slice()
				if i := slices.IndexFunc(keys, isPolicyKey); i >= 0 {
					return policyKeyError(keys[i]).WithHint("%s", pinset.DoPolicySet.With(keys[i]+"=VALUE"))
				}
				return changeConfig(c, api.ConfigChange{Unset: keys})
			},
		}},
	}
}

// readSettings returns the settings of the peer at --api, or else those in the peer's directory.
func readSettings(c *cli.Context) ([]api.Setting, error) {
	if c.String("api") != "" {
		running, err := connect(c)
		if err != nil {
			return nil, err
		}
		return running.Config(c.Context)
	}

	dir, err := directory(c)
	if err != nil {
		return nil, err
	}

	cfg, err := dir.LoadConfig(nil)
	if err != nil {
		return nil, err
	}
	return dir.Settings(cfg)
}

func showSettings(c *cli.Context) error {
	settings, err := readSettings(c)
	if err != nil {
		return err
	}
	if c.Bool("json") {
		return printJSON(c, settings)
	}

	out := c.App.Writer
	for _, s := range settings {
		fmt.Fprintf(out, "%s = %s  (%s)\n    %s\n", s.Key, cmp.Or(readableValue(s.Value), `""`), s.Source, wrap(s.Doc, 4))
	}

	_, err = fmt.Fprintln(out, inCluster(c.App, "\nTo change a setting: pinfold config set KEY VALUE"))
	return err
}

func getSetting(c *cli.Context) error {
	key := c.Args().First()
	if isPolicyKey(key) {
		return policyKeyError(key).WithHint("pinfold policy show")
	}

	settings, err := readSettings(c)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(settings, func(s api.Setting) bool { return s.Key == key })
	if i < 0 {
		return cmp.Or[error](config.CheckKey(key), pinset.NotFound("this computer has no setting %q", key))
	}
	return show(c, settings[i], func(c *cli.Context, s api.Setting) { fmt.Fprintln(c.App.Writer, readableValue(s.Value)) })
}

func setSettings(c *cli.Context) error {
	given, err := parseAssignments(c.Args().Slice())
	if err != nil {
		return err
	}

	change := api.ConfigChange{Set: map[string]string{}}
	for _, a := range given {
		if isPolicyKey(a.key) {
			return policyKeyError(a.key).WithHint("%s", pinset.DoPolicySet.With(a))
		}

		key, value := a.key, a.value
		if earlier := change.Set[key]; key == "tags" && earlier != "" { // like the option --tags, it can be repeated
			value = earlier + "," + value
		}
		change.Set[key] = value
	}
	return changeConfig(c, change)
}

const webhookKey = "notify.webhook"

// changeConfig changes settings of the selected peer, and returns once they apply.
func changeConfig(c *cli.Context, change api.ConfigChange) error {
	if c.String("api") == "" {
		dir, err := directory(c)
		if err != nil {
			return err
		}
		if !background.Listening(dir.Socket()) {
			err := changeStopped(c, dir, change)
			if !errors.Is(err, datadir.ErrRunning) || !background.Listening(dir.Socket()) { // otherwise the peer was only restarting
				return err
			}
		}
	}

	running, err := connect(c)
	if err != nil {
		return err
	}

	changed, err := running.Call(c.Context, api.ChangeConfig, api.BodyOf(change))
	if err != nil {
		return err
	}

	done := savedText(change)
	if changed.Restarts {
		if changed, err = awaitChange(c, running); err != nil {
			return err
		}
		done += " pinfold has restarted."
	}
	if change.Set[webhookKey] != "" {
		running.Notify = nil
		test, _ := running.Call(c.Context, events.TestWebhook, api.None{}) // an error counts as no answer
		done += " " + test.String()
	}
	return printDone(c, done, changed.Warnings...)
}

func savedText(change api.ConfigChange) string {
	size, err := pinset.ParseTypedSize(change.Set["give"])
	switch {
	case len(change.Set)+len(change.Unset) > 1:
		return "The settings are saved."
	case err != nil:
		return "The setting is saved."
	case size == 0:
		return "This computer now lends nothing, and hands its copies over to the other members."
	}
	return "This computer now lends " + pinset.FormatSize(size) + "."
}

// changeStopped changes the settings of a peer that does not run. If other clusters of this
// computer run, the peer has failed, so changeStopped also lets it try again.
func changeStopped(c *cli.Context, dir datadir.Dir, change api.ConfigChange) error {
	if err := daemon.ChangeConfig(c.Context, daemon.Options{Dir: dir, Log: logger(c)}, change); err != nil {
		return err
	}
	if address := change.Set[webhookKey]; address != "" {
		fmt.Fprintln(c.App.ErrWriter, events.SendTest(c.Context, address))
	}
	if background.AnyPeer(dir) == nil {
		return printDone(c, fmt.Sprintf("Saved for the next start: %s", dir.Do(pinset.DoUp)))
	}
	if _, err := startCluster(c, dir, pinset.DoStatus); err != nil {
		return fmt.Errorf("the change is saved, but: %w", err)
	}
	return printDone(c, savedText(change)+" pinfold has started.")
}

// restartTimeout is how long a command waits for a peer that restarts.
const restartTimeout = 5 * time.Minute

// awaitChange waits until the peer has restarted. It returns an error if the old settings are back.
func awaitChange(c *cli.Context, running *restclient.Client) (api.ConfigChanged, error) {
	for end := time.Now().Add(restartTimeout); time.Now().Before(end) && !hasFailed(c); {
		if err := wait.Sleep(c.Context, 100*time.Millisecond); err != nil {
			return api.ConfigChanged{}, err
		}
		changed, err := running.Get(c.Context, api.LastChange)
		if err == nil && !changed.Restarts || pinset.KindOf(err) == pinset.KindConflict {
			return changed, err
		}
	}
	return api.ConfigChanged{}, pinset.Errorf(pinset.KindUnavailable, "pinfold has not come back after its restart").
		WithHint("to see why, read its log, or type: pinfold cluster ls")
}

// hasFailed reports whether the selected peer of this computer neither runs nor starts.
func hasFailed(c *cli.Context) bool {
	dir, err := directory(c)
	if err != nil || c.String("api") != "" {
		return false
	}
	other := background.AnyPeer(dir)
	if other == nil {
		return !dir.IsUp()
	}
	all, _ := other.Get(c.Context, api.ListClusters) // after an error, the caller asks again
	return slices.ContainsFunc(all, func(k api.Cluster) bool { return datadir.Dir(k.Directory) == dir && k.Error != "" })
}
