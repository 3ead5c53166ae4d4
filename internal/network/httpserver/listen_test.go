package httpserver_test

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

func TestOpenFailsWithoutLeftovers(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()

	socket := filepath.Join(t.TempDir(), "s")
	listen := httpserver.Config{Name: "api"}
	if _, err := listen.Open(socket, []string{"127.0.0.1:0", taken.Addr().String()}); pinset.KindOf(err) != pinset.KindConflict {
		t.Errorf("open a taken address: %v", err)
	}
	if _, err := os.Stat(socket); !os.IsNotExist(err) {
		t.Errorf("the socket is still there: %v", err)
	}

	listeners, err := listen.Open(socket, []string{"", "127.0.0.1:0"})
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	if got := listeners.Addrs(); len(got) != 2 || got[0] != socket {
		t.Errorf("addresses %q, want the socket and one of TCP", got)
	}

	for range 2 {
		if err := listeners.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	}
}

// A stream that would never end is cancelled when the server stops.
func TestServeCancelsStreams(t *testing.T) {
	listeners, err := httpserver.Config{Name: "api"}.Open("", []string{"127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(context.Background())
	begun := make(chan struct{})
	ended := make(chan error, 1)
	stream := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(begun)
		<-r.Context().Done()
	})
	go func() {
		ended <- listeners.Serve(ctx, slog.Default(), func(httpserver.Rules) http.Handler { return stream })
	}()
	go get(listeners[0])
	<-begun
	stop()
	if err := <-ended; err != nil {
		t.Errorf("serve: %v", err)
	}
	if again, err := net.Listen("tcp", listeners[0].Listener.Addr().String()); err != nil {
		t.Errorf("the address is not free: %v", err)
	} else {
		_ = again.Close()
	}
}

// If one listener fails, the requests on the others are cancelled.
func TestServeStopsWhenAListenerFails(t *testing.T) {
	listeners, err := httpserver.Config{Name: "api"}.Open("", []string{"127.0.0.1:0", "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}

	begun := make(chan struct{})
	ended := make(chan error, 1)
	stream := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(begun)
		<-r.Context().Done()
	})
	go func() {
		ended <- listeners.Serve(context.Background(), slog.Default(), func(httpserver.Rules) http.Handler { return stream })
	}()
	go get(listeners[0])
	<-begun
	_ = listeners[1].Listener.Close()
	if err, want := <-ended, "serve "+listeners[1].Addr+": "; err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("serve: %v, want %s…", err, want)
	}
}

func get(d httpserver.Listener) {
	if answer, err := http.Get(d.Addr); err == nil {
		_ = answer.Body.Close()
	}
}
