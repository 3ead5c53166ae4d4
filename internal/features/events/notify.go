package events

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/user"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
)

const (
	notifyTimeout = time.Minute     // timeout of one request or command
	notifyRetry   = 5 * time.Second // time until the first retry; it doubles with each further one
	notifyMaxWait = 10 * time.Minute
	notifyFor     = 24 * time.Hour // older events are no longer sent
)

// notifier sends events to the user's webhook or command, and repeats failed attempts.
type notifier struct {
	// send returns errRejected if a retry would not help, and errUnset if the settings name no receiver.
	send func(context.Context, Notify, health.Event) error

	mu      sync.Mutex
	failure error
	failed  Notify // the settings with which it has failed
	since   time.Time
}

var (
	errRejected = errors.New("the receiver rejects it")
	errUnset    = errors.New("there is no receiver")
)

func (ev *Log) runNotifier(ctx context.Context, n *notifier) error {
	return ev.eachNewEvent(ctx, func(e health.Event) {
		if n.notify(ctx, ev.receivers, e) {
			ev.cfg.Problems.Delivered(ctx, e)
		}
	})
}

// eachNewEvent handles the events since the start, until ctx ends.
func (ev *Log) eachNewEvent(ctx context.Context, handle func(health.Event)) error {
	for e, err := range ev.Events(ctx, Query{After: ev.lastOld, Follow: true}) {
		if err != nil {
			return err
		}
		handle(e)
	}
	return nil
}

// notify sends an event, and retries until the event is accepted, rejected or too old.
func (n *notifier) notify(ctx context.Context, config func() Notify, e health.Event) (isDelivered bool) {
	backoff := wait.Backoff{First: notifyRetry, Max: notifyMaxWait}
	for {
		cfg := config() // read the settings each time, because the user can have corrected them
		if !cfg.wants(e.Severity) || time.Since(e.Time) > notifyFor {
			return false
		}
		try, cancel := context.WithTimeout(ctx, notifyTimeout)
		err := n.send(try, cfg, e)
		cancel()
		if errors.Is(err, errUnset) {
			return false
		}

		n.setFailure(cfg, err)
		if err == nil || errors.Is(err, errRejected) || wait.Sleep(ctx, backoff.Next()) != nil {
			return err == nil
		}
	}
}

func (n *notifier) setFailure(cfg Notify, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.failure == nil {
		n.since = time.Now()
	}
	n.failure = err
	n.failed = cfg
}

func (n *notifier) Health(cfg Notify) []health.Finding {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.failure == nil || n.failed != cfg {
		return nil
	}
	return []health.Finding{kindNotifications.Found(nil).From(n.since).Because(n.failure.Error())}
}

func runCommand(ctx context.Context, cfg Notify, e health.Event) error {
	if cfg.Command == "" {
		return errUnset
	}
	if runtime.GOOS == "windows" {
		if err := checkWindowsAccount(user.Current()); err != nil {
			return err
		}
	}

	cmd := shellCommand(ctx, cfg.Command)
	cmd.WaitDelay = time.Second // the command can have started other programs that keep its output open
	cmd.Env = append(os.Environ(), eventEnv(e)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("notify.command: %w: %s", err, bytes.TrimSpace(out[max(0, len(out)-500):]))
	}
	return nil
}

// localSystem is the ID of the account under which Windows runs services and some scheduled tasks.
const localSystem = "S-1-5-18"

// checkWindowsAccount refuses to run a command as LocalSystem, or under an unknown account. A user
// without administrator rights can change the command, and would gain all rights with it.
func checkWindowsAccount(account *user.User, err error) error {
	if err != nil {
		return fmt.Errorf("notify.command: find the account of this program: %w", err)
	}
	if account.Uid == localSystem {
		return errors.New("notify.command: pinfold runs no commands as LocalSystem, because they would have all rights on this computer. Use notify.webhook")
	}
	return nil
}

// eventEnv returns a variable for each field of an event, such as PINFOLD_EVENT_TEXT.
func eventEnv(e health.Event) (env []string) {
	raw, _ := json.Marshal(e) // cannot fail, because JSON supports all fields
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(raw, &fields)
	for name, value := range fields {
		text := string(value)
		if json.Unmarshal(value, &text) != nil { // the value is not a string, so use its JSON
			text = string(value)
		}
		env = append(env, "PINFOLD_EVENT_"+strings.ToUpper(name)+"="+text)
	}
	return env
}

// watchMembers logs when members join, leave, come online or go offline. Unlike the
// history of events, it also reports short absences.
func (ev *Log) watchMembers(ctx context.Context) error {
	tell := func(code health.EventCode, id peer.ID, what string) {
		name := ev.members.NameOf(id)
		ev.log.Info(name+" "+what, logs.Event(code), "member", name, "peer", id)
	}

	var before map[peer.ID]bool // whether each member was online; nil until this peer is a member
	for wait.Sleep(ctx, 2*time.Second) == nil {
		authority := ev.members.Authority()
		offline := ev.members.Offline()
		if !authority.IsMember(ev.self) {
			continue
		}

		now := map[peer.ID]bool{}
		for _, m := range authority.Members() {
			if m.Peer == ev.self {
				continue
			}
			now[m.Peer] = !slices.Contains(offline, m.Peer)
			was, known := before[m.Peer]
			switch {
			case !known && before != nil:
				tell(health.EventJoined, m.Peer, "has joined the cluster")
			case now[m.Peer] && !was:
				tell(health.EventOnline, m.Peer, "is online")
			case !now[m.Peer] && was:
				tell(health.EventOffline, m.Peer, "is offline")
			}
		}

		for id := range before {
			if _, ok := now[id]; !ok {
				tell(health.EventLeft, id, "is no longer a member")
			}
		}
		before = now
	}
	return nil
}
