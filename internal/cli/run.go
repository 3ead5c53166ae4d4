// Package cli is the command line of pinfold.
//
// `pinfold up` runs a peer, and `pinfold testnet` runs several. All other commands
// are clients of a running peer: they use its HTTP API over the Unix socket in the
// peer's directory. `init` and `join` also work while the peer does not run.
//
// Commands print text for people, or JSON with --json. Errors go to standard error as
// "pinfold: error: …", followed by "pinfold: hint: …" if the user can do something.
// With --json, an error is one line of JSON there, as in the API.
// A peer that runs without a terminal writes its error to its log instead.
// The kind of the error determines the exit code (see pinset.Kind).
package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cli/background"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Streams are the standard input, output and error of a command.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// Main runs the command line of this process and returns its exit code.
func Main() int {
	s := Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}
	if err := config.TakeSecrets(); err != nil {
		return printError(app(s), os.Args, s, err)
	}
	if !slices.Contains(os.Args, "--verbose") {
		silenceLibraries()
	}
	silenceBadger()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	defer context.AfterFunc(ctx, exitAtNextSignal)()
	if len(os.Args) == 1 && background.HasOwnConsole() && onTerminal(s.Out) {
		return runDoubleClick(ctx, s)
	}
	if !slices.Contains(os.Args, completeRequest) {
		spawnTime = time.Second
	}
	return Run(ctx, os.Args, s)
}

// exitInterrupted is the exit code of a command that a signal has ended.
const exitInterrupted = 130

// exitAtNextSignal ends the program at a second signal, whatever it still waits for.
func exitAtNextSignal() {
	time.Sleep(100 * time.Millisecond) // timeout and sudo can deliver one signal twice
	next := make(chan os.Signal, 1)
	signal.Notify(next, os.Interrupt, syscall.SIGTERM)
	<-next
	os.Exit(exitInterrupted)
}

// runDoubleClick opens the page. The window closes with the program, so it waits after an error.
func runDoubleClick(ctx context.Context, s Streams) int {
	fmt.Fprintln(s.Out, "Opening pinfold in your browser…")
	code := Run(ctx, []string{"pinfold", "web"}, s)
	if code != 0 {
		fmt.Fprintln(s.Err, "\nPress Enter to close this window.")
		_, _ = fmt.Fscanln(wait.Reader(ctx, s.In)) // any answer will do
	}
	return code
}

// Run runs the command in args and returns its exit code.
func Run(ctx context.Context, args []string, s Streams) int {
	config.UseEnvironment()
	a := app(s)
	if len(args) > 1 && args[1] == completeRequest {
		complete(ctx, s.Out, a, args[2:])
		return 0
	}

	var failed *cli.Context // of the command that has returned the error
	a.ExitErrHandler = func(c *cli.Context, err error) {
		if failed == nil && err != nil {
			failed = c
		}
	}

	err := a.RunContext(ctx, reorderFlags(a, unescapeArgs(expandHome(runtime.GOOS, args))))
	if err == nil {
		return 0
	}

	_, isLogged := errors.AsType[loggedError](err)
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		if !isLogged {
			fmt.Fprintln(s.Err, "pinfold: interrupted")
		}
		return exitInterrupted
	}
	if isLogged {
		return pinset.KindOf(err).Info().Exit
	}

	if _, ok := errors.AsType[cli.ExitCoder](err); ok {
		err = pinset.Invalid("%v", err).WithHint("pinfold help --all")
	}
	if failed != nil {
		err = lookElsewhere(failed, args[1:], err)
	}
	return printError(a, args, s, err)
}

// printError prints the error of the command in args, and returns its exit code.
func printError(a *cli.App, args []string, s Streams, err error) int {
	text := strings.Replace(pinset.Message(err), "query parameter status:", "query parameter filter:", 1) // see pinFilter
	if parameter, ok := strings.CutPrefix(text, "query parameter "); ok {
		text = "--" + parameter // the error comes from the API, where each flag is a query parameter of the same name
	}

	if wantsJSON(args) {
		problem := api.NewProblem(err, 0)
		problem.Message = text
		problem.Hint = layOut(a, pinset.TodoOf(err))
		_ = json.NewEncoder(a.ErrWriter).Encode(problem) // there is no other place to report a failure
		return pinset.KindOf(err).Info().Exit
	}

	printProblem(s.Err, "error", text)
	if hint := pinset.TodoOf(err); hint.Advice != "" {
		printProblem(s.Err, "hint", layOut(a, hint))
	}
	return pinset.KindOf(err).Info().Exit
}

// secretOption returns the value of a flag, or else that of its variable. The library cannot find
// the variable, because Main has taken all secrets from the environment.
func secretOption(c *cli.Context, flag, variable string) string {
	if c.IsSet(flag) {
		return c.String(flag)
	}
	return config.Getenv(variable)
}

// wantsJSON reports whether a command line has the flag --json. It also works for a line that cannot be parsed.
func wantsJSON(args []string) (wants bool) {
	for _, arg := range args {
		switch arg {
		case "--":
			return wants
		case "--json", "-json", "--json=true":
			wants = true
		}
	}
	return wants
}

// printProblem wraps lines only on a terminal, so that scripts can search for messages.
func printProblem(out io.Writer, kind, text string) {
	text = "pinfold: " + kind + ": " + text
	if onTerminal(out) {
		text = wrap(text, 2)
	}
	fmt.Fprintln(plain{W: out}, text)
}

func app(s Streams) *cli.App {
	return &cli.App{
		Name:        "pinfold",
		Usage:       "keep files on IPFS together with friends",
		Version:     buildVersion(),
		Description: "pinfold keeps files on IPFS together with friends.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "dir", Usage: "use the pinfold in this `DIRECTORY`", DefaultText: "~/.pinfold", EnvVars: []string{"PINFOLD_PATH"}},
			&cli.StringFlag{Name: "cluster", Usage: "use the cluster with this `NAME`, if you are in several", EnvVars: []string{clusterEnv}},
			&cli.StringFlag{Name: "api", Usage: "use the pinfold at this `ADDRESS`, as in nas:9094"},
			&cli.StringFlag{Name: "token", Usage: "access `TOKEN` for --api", EnvVars: []string{"PINFOLD_TOKEN"}},
			&cli.BoolFlag{Name: "json", Usage: "print JSON", DisableDefaultText: true},
			&cli.BoolFlag{Name: "wide", Usage: "show all columns of tables", DisableDefaultText: true},
			&cli.BoolFlag{Name: "verbose", Usage: "log more to standard error", DisableDefaultText: true},
			cli.HelpFlag, // urfave/cli v2.27.7 adds this flag only together with its own help command
		},
		Commands: slices.Concat(
			section("Start", upCommand(), webCommand(), inviteCommand(), joinCommand(), serviceCommand(), initCommand(), downCommand(), testnetCommand()),
			section("Keep", addCommand(), followCommand(), pinCommand(), addressListCommand(), mirrorCommand(), volunteerCommand(),
				ruleCommand(), trashCommand(), withdrawCommand(), unlistedCommand()),
			section("Read", lsCommand(), findFilesCommand(), getCommand(), shareCommand(), catCommand()),
			section("Check", statusCommand(), peersCommand(), healthCommand(), eventsCommand(), queueCommand(), networkCommand(), idCommand(),
				auditCommand(), verifyCommand(), planCommand()),
			section("Manage", policyCommand(), stateCommand(), configCommand(), tokenCommand(), keyCommand(), stewardCommand(), drainCommand(), leaveCommand(),
				clusterCommand(), linkCommand(), gcCommand(), relayCommand(), completionCommand(), versionCommand(), helpCommand()),
		),
		Reader: s.In, Writer: plain{W: s.Out}, ErrWriter: plain{W: s.Err},
		EnableBashCompletion:   true,
		UseShortOptionHandling: true, // allow users to write -Qr instead of -Q -r
		// do not split values at commas, because a value can be a list of addresses
		DisableSliceFlagSeparator: true,
		ExitErrHandler:            func(*cli.Context, error) {}, // do not exit here, because Run returns the exit code
		OnUsageError:              usageError,
		Action:                    commandMissing,
	}
}

func section(title string, commands ...*cli.Command) []*cli.Command {
	for _, c := range commands {
		c.Category = title
		prepare(c)
	}
	return commands
}

// prepare makes a command and its subcommands check the number of arguments.
func prepare(cmd *cli.Command) {
	cmd.OnUsageError = usageError
	for _, f := range cmd.Flags {
		if b, ok := f.(*cli.BoolFlag); ok {
			b.DisableDefaultText = true
		}
	}

	for _, sub := range cmd.Subcommands {
		prepare(sub)
	}
	if cmd.Action == nil {
		cmd.Action = commandMissing
		return
	}

	cmd.HideHelpCommand = true // do not add urfave/cli's subcommand "help", because the user can have named a file or a member "help"
	act := cmd.Action
	cmd.Action = func(c *cli.Context) error {
		noteCluster(c)
		if err := cmp.Or(checkNotEmpty(c), checkArguments(c)); err != nil {
			return err
		}
		return act(c)
	}
}

// runsAlone reports whether a command does more than group its subcommands. prepare has marked such commands.
func runsAlone(cmd *cli.Command) bool { return cmd.HideHelpCommand }

// checkArguments returns an error if the number of arguments does not match the usage
// text, such as "CID [CID …]".
func checkArguments(c *cli.Context) error {
	usage := c.Command.ArgsUsage
	words := strings.Fields(usage)
	least := slices.IndexFunc(append(words, "["), func(word string) bool { return word[0] == '[' })
	n := c.Args().Len()
	switch {
	case n >= least && (n <= len(words) || strings.Contains(usage, "…")):
		return nil
	case usage == "" && cmp.Or(otherName(c), similarCommand(c.Command.Subcommands, c.Args().First())) != "":
		return commandMissing(c)
	case usage == "":
		return pinset.Invalid("%s %s: this command takes no arguments", c.Command.HelpName, c.Args().First()).WithHint("%s --help", c.Command.HelpName)
	}
	return pinset.Invalid("%s: wrong number of arguments (%d)", c.Command.HelpName, n).WithHint("usage: %s %s", c.Command.HelpName, usage)
}

// longFlag matches a long flag with a single dash, as in the errors of urfave/cli v2.27.7.
var longFlag = regexp.MustCompile(`(^| )-(\w[\w-]+)`)

func usageError(c *cli.Context, err error, _ bool) error {
	text := longFlag.ReplaceAllString(err.Error(), "$1--$2")
	if start, ok := strings.CutSuffix(text, ": parse error"); ok && strings.HasPrefix(text, "invalid value") {
		text = start + ": want a whole number" // flags of other types explain themselves
	}
	if flag, unknown := strings.CutPrefix(text, "flag provided but not defined: "); unknown {
		text = "unknown flag " + flag
		if slices.Contains([]string{"--secret", "--peers", "--bootstrap"}, flag) {
			return pinset.Invalid("%s", text).WithHint(secretHint, pinset.DoUp)
		}
		if near := similarFlag(slices.Concat(c.Command.Flags, c.App.Flags), flag); near != "" && near != flag {
			return pinset.Invalid("%s", text).WithHint("did you mean %s?", near)
		}
	}
	return pinset.Invalid("%s", text).WithHint("%s --help", c.Command.HelpName)
}

// commandMissing runs if the user types a command without a valid subcommand. It prints
// the help, or returns an error if the subcommand is unknown.
func commandMissing(c *cli.Context) error {
	if c.Args().Len() == 0 {
		if len(c.Lineage()) <= 2 { // the user has typed only `pinfold`
			return cli.ShowAppHelp(c)
		}
		return cli.ShowSubcommandHelp(c)
	}

	noteCluster(c)
	given := c.Args().First()
	parent := c.Command.HelpName
	e := pinset.Invalid("unknown command %q", strings.TrimPrefix(parent+" "+given, "pinfold "))
	if other := otherName(c); other != "" {
		return e.WithHint("%s %s", c.App.HelpName, other)
	}
	if near := similarCommand(c.Command.Subcommands, given); near != "" {
		return e.WithHint("%s %s", parent, near)
	}
	if parent == c.App.HelpName {
		return e.WithHint("pinfold help --all")
	}
	return e.WithHint("%s --help", parent)
}
