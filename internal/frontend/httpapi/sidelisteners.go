package httpapi

import (
	"errors"
	"net/http"
	"strings"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// sideListeners offer one part of the API on a port of its own.
type sideListeners struct {
	metrics, pinning httpserver.Listeners
}

func openSideListeners(cfg Config) (out sideListeners, err error) {
	metrics := httpserver.Config{Name: "metrics", AllowRemote: true} // its clients send no token that others could read
	if out.metrics, err = metrics.Open("", []string{cfg.MetricsListen}); err != nil {
		return out, err
	}
	pinning := httpserver.Config{Name: "api", AllowRemote: cfg.AllowRemote, Public: cfg.Public}
	if out.pinning, err = pinning.Open("", []string{cfg.PinningListen}); err != nil {
		return out, errors.Join(pinset.Wrap(pinset.KindOf(err), err, "pinning.listen"), out.metrics.Close())
	}
	return out, nil
}

func (l sideListeners) close() error { return errors.Join(l.metrics.Close(), l.pinning.Close()) }

// metricsHandler answers GET /metrics, and nothing else. Prometheus can know this machine under
// any name, so only browsers must pass the guard.
func (s *Server) metricsHandler(guard httpserver.Rules) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		if err := guard.Check(r, s.deps.Authorise); err != nil && httpserver.FromBrowser(r) {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		s.deps.Metrics.ServeHTTP(w, r)
	})
	return mux
}

// pinningHandler offers the Pinning Service API as ipfs-cluster does, without a path in front.
func (s *Server) pinningHandler(guard httpserver.Rules) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := &call{w: w, r: r, s: s, guard: guard}
		if r.ContentLength != 0 {
			c.setBodyDeadline(s.now().Add(bodyTimeout))
		}
		if err := guard.Check(r, s.deps.Authorise); err != nil && !guard.IsProbe(r) {
			c.fail(err)
			return
		}
		if r.URL.Path == "/health" {
			w.WriteHeader(http.StatusNoContent)
			return
		}

		ctx := r.Context()
		if anonymous, ok := s.anonymous(guard, r); ok && !s.hasRealToken(r) {
			ctx = httpserver.WithGrant(ctx, anonymous)
		}

		r = r.Clone(ctx)
		r.URL.Path = "/psa" + r.URL.Path
		s.deps.PinningAPI(w, r)
	})
}

// hasRealToken reports whether a request has a token that is valid, or that pinfold once made.
// Kubo insists on a token for every service, so clients of ipfs-cluster send any word.
func (s *Server) hasRealToken(r *http.Request) bool {
	token, given, _ := httpserver.Token(r) // after an error, the token is empty
	if !given {
		return false
	}
	_, err := s.deps.Authorise(r.Context(), token)
	return err == nil || strings.HasPrefix(token, s.cfg.TokenPrefix)
}
