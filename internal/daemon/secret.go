package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// foundedBySecretFile is in the directory of a cluster that this peer has founded as the first host.
// It is written together with the founding record, so the secret is also opened after a crash.
const foundedBySecretFile = "founded-by-secret"

// returningFile is in the directory of a peer during its rights.Return.
const returningFile = "returning"

// joinPause is the time between two attempts to join with the invite of a secret.
const joinPause = 2 * time.Second

// ErrStoppedWaiting means that the context of New has ended while the peer waited for other hosts.
var ErrStoppedWaiting = errors.New("stopped waiting for the other hosts")

func usesSecret(cfg config.Config) bool { return cfg.Secret != "" || len(cfg.Peers) > 0 }

// findClusterBySecret waits until a peer with a secret has joined or founded a cluster. It does
// nothing for other peers, and for one that has a cluster. It updates cfg, which a cluster can restrict.
func (o Options) findClusterBySecret(ctx context.Context, cfg *config.Config) error {
	have, err := o.Dir.CurrentClusters()
	switch {
	case err != nil || len(have) > 0 || !usesSecret(*cfg):
		return err
	case cfg.Secret == "":
		return pinset.Invalid("the setting peers names hosts, but there is no secret").
			WithHint("give all computers the same value for the setting secret (PINFOLD_SECRET). To make one: openssl rand -hex 32")
	case o.Dir.HasLeft():
		return pinset.Errorf(pinset.KindConflict, "this computer has left its cluster, so it does not use the secret by itself").
			WithHint("to join again, ask for an invite, and type: %s. Or, if you need no data from it, delete %s", o.Dir.Do(pinset.DoJoin), o.Dir)
	}

	waiting, err := o.beginWaiting()
	if err != nil {
		return err
	}
	defer waiting.end()

	o.Ask = nil // the other hosts would wait for the answers
	o.AskText = nil
	o.joinsBySecret = true
	err = o.joinOrFound(ctx, *cfg, waiting)
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", ErrStoppedWaiting, ctx.Err())
	}
	if err != nil {
		return err
	}

	waiting.logEnd()
	*cfg, err = o.configure(ctx)
	return err
}

func (o Options) joinOrFound(ctx context.Context, cfg config.Config, waiting *waitingPeer) error {
	key, err := o.futureKey(cfg)
	if err != nil {
		return err
	}
	network := o.network(cfg, key, o.publicNodes(cfg))
	network.Secret = cfg.SharedSecret()
	network.Hosts = cfg.Hosts()

	for {
		invite, err := gossip.AwaitInvite(ctx, network, waiting.forHosts)
		if err != nil {
			return err
		}
		if invite == "" {
			_, err := o.createCluster(ctx, o.ClusterName, cfg, map[string][]byte{foundedBySecretFile: nil})
			return err
		}

		if o.keyOutlivesDisk(cfg, key) { // so it may have been here before
			if err := disk.WriteFile(o.Dir.Path(returningFile), nil); err != nil {
				return err
			}
		}

		_, err = o.joinAs(ctx, invite, nil, nil)
		if err == nil || pinset.KindOf(err) != pinset.KindUnavailable {
			return err
		}

		waiting.tell("waiting for a member who can let this computer in: "+pinset.Message(err), pinset.TodoOf(err))
		if err := wait.Sleep(ctx, joinPause); err != nil {
			return err
		}
	}
}

// waitingPeer says why a peer has no cluster yet, in the log and at the socket of the API. A
// container's health check must pass meanwhile, or the other hosts may never be started.
type waitingPeer struct {
	log       *slog.Logger
	server    http.Server
	serving   sync.WaitGroup
	finding   atomic.Pointer[health.Finding]
	hasWarned atomic.Bool
}

func (o Options) beginWaiting() (*waitingPeer, error) {
	listeners, err := httpserver.Config{Name: "api"}.Open(o.Dir.Socket(), nil)
	if err != nil {
		return nil, err
	}

	w := &waitingPeer{log: o.Logger()}
	w.finding.Store(new(kindNoClusterYet.Found(nil).From(time.Now())))

	mux := http.NewServeMux()
	mux.HandleFunc("/", w.refuse)
	mux.HandleFunc("GET /health", func(rw http.ResponseWriter, _ *http.Request) {
		writeJSON(rw, http.StatusOK, api.Health{Entries: []health.Finding{*w.finding.Load()}})
	})
	if o.Program != nil {
		mux.HandleFunc(api.StopProgram.Method+" "+api.StopProgram.Path, func(rw http.ResponseWriter, _ *http.Request) {
			rw.WriteHeader(http.StatusNoContent)
			o.Program.Stop()
		})
	}

	w.server.Handler = mux
	w.server.ReadHeaderTimeout = httpserver.HeaderTimeout
	w.serving.Go(func() { _ = w.server.Serve(listeners[0].Listener) }) // returns when end is called
	return w, nil
}

func (w *waitingPeer) refuse(rw http.ResponseWriter, _ *http.Request) {
	f := w.finding.Load()
	err := pinset.Errorf(pinset.KindUnavailable, "this computer has no cluster yet, and is %s", f.Title).
		WithHint("%s. To change its settings, first stop it: %s", f.Todo.Or("wait a moment"), pinset.DoDown)
	writeJSON(rw, http.StatusServiceUnavailable, api.NewProblem(err, 0))
}

func writeJSON(rw http.ResponseWriter, status int, value any) {
	rw.Header().Set("Content-Type", "application/json")
	rw.WriteHeader(status)
	_ = json.NewEncoder(rw).Encode(value) // fails only if the client has gone
}

func (w *waitingPeer) forHosts(obstacles []gossip.Obstacle) {
	var reasons, advice []string
	for _, o := range obstacles {
		reasons = append(reasons, o.Host+": "+o.Reason)
		if !slices.Contains(advice, o.Advice) {
			advice = append(advice, o.Advice)
		}
	}
	w.tell("waiting for "+strings.Join(reasons, "; and for "), pinset.Advise("%s", strings.Join(advice, "; ")))
}

// tell logs a reason, unless it is the same as before.
func (w *waitingPeer) tell(title string, todo pinset.Todo) {
	f := *w.finding.Load()
	if f.Title == title {
		return
	}

	f.Title = title
	f.Todo = todo
	w.finding.Store(&f)
	w.hasWarned.Store(true)
	w.log.Warn(title, "do", todo.Advice)
}

// logEnd ends the last warning of tell, which has replaced the earlier ones.
func (w *waitingPeer) logEnd() {
	if w.hasWarned.Load() {
		w.log.Info("this computer has a cluster now", logs.Ends(w.finding.Load().Title))
	}
}

func (w *waitingPeer) end() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = w.server.Shutdown(ctx) // after the timeout, Close ends the requests
	_ = w.server.Close()
	w.serving.Wait()
}
