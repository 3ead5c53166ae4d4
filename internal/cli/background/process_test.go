package background

import (
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"testing"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
)

func TestDownAsksAgainAfterARestart(t *testing.T) {
	home, err := os.MkdirTemp("", "pf") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(home)
	dir := datadir.Dir(home)
	socket, err := net.Listen("unix", dir.Socket())
	if err != nil {
		t.Fatal(err)
	}

	var requests atomic.Int32
	restarting := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && requests.Add(1) == 1 {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusNoContent)
	})}
	go func() { _ = restarting.Serve(socket) }()
	defer restarting.Close()

	if err := StopProgram(t.Context(), dir); err != nil || requests.Load() != 2 {
		t.Errorf("StopProgram: %v after %d requests, want success after 2", err, requests.Load())
	}
}
