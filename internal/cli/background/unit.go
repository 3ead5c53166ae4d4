package background

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

// unit is a service of systemd.
type unit struct {
	name   string
	ofUser bool
}

// SystemUnit returns the name of a service if it is a unit of the whole system, and otherwise "".
func SystemUnit(s Service) string {
	if u, ok := s.(unit); ok && !u.ofUser {
		return u.name
	}
	return ""
}

func (u unit) State(ctx context.Context) State {
	switch u.ask(ctx, "is-active") {
	case "active", "deactivating":
		return Active
	case "activating", "failed": // a unit is "activating" while it waits for the next attempt
		return Failed
	}
	return Stopped
}

// Start uses "restart", because "start" would wait for the next attempt of a unit that has failed.
func (u unit) Start(ctx context.Context) error { return u.run(ctx, "restart", u.name) }

func (u unit) Stop(ctx context.Context) error { return u.run(ctx, "stop", u.name) }

func (u unit) IsThisProcess() bool { return fileContains("/proc/self/cgroup", "/"+u.name+"\n") }

// isEnabled reports whether systemd starts the unit by itself.
func (u unit) isEnabled(ctx context.Context) bool { return u.ask(ctx, "is-enabled") == "enabled" }

// ask returns the answer of systemctl to a question such as "is-active".
func (u unit) ask(ctx context.Context, question string) string {
	out, _ := u.systemctl(ctx, question, u.name).Output() // the exit code says the same
	return strings.TrimSpace(string(out))
}

func (u unit) run(ctx context.Context, args ...string) error {
	out, err := u.systemctl(ctx, args...).CombinedOutput()
	if err == nil {
		return nil
	}

	command := "systemctl " + strings.Join(args, " ")
	reason := cmp.Or(strings.TrimSpace(string(out)), err.Error()) // Run would take a wrapped exit code for a mistake in the command line
	e := pinset.Errorf(pinset.KindUnavailable, "%s: %s", command, reason)
	switch {
	case u.ofUser:
		return e.WithHint("log in as this user directly, not with su or sudo")
	case os.Geteuid() != 0:
		return e.WithHint("sudo %s", command)
	}
	return e
}

func (u unit) systemctl(ctx context.Context, args ...string) *exec.Cmd {
	options := []string{"--no-ask-password"}
	if u.ofUser {
		options = append(options, "--user")
	}
	return exec.CommandContext(ctx, "systemctl", append(options, args...)...)
}
