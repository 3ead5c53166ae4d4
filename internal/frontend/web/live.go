package web

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	aliveInterval = 4 * time.Second  // time between two signs of life; must be well below maxSilence in app.js
	maxPageAge    = 30 * time.Second // time after which a page is updated anyway, for times, events and settings
)

// live tells the browser to update the page whenever pins, copies or members have changed.
func (s *Server) live(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	out := http.NewResponseController(w)
	send := func(event string) bool {
		_, err := w.Write([]byte(event))
		return err == nil && out.Flush() == nil
	}
	if !send("retry: 2000\n\n") {
		return
	}

	var following sync.WaitGroup
	defer following.Wait()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()

	changed := make(chan struct{}, 1)
	following.Go(func() {
		defer cancel()
		for _, err := range s.API.Stream(ctx, overview.Follow, overview.Query{Follow: true}) {
			if err != nil {
				return
			}
			wait.Signal(changed)
		}
	})

	for updated := time.Now(); ; {
		event := "change"
		select {
		case <-changed:
		case <-time.After(aliveInterval):
			if time.Since(updated) < maxPageAge && !s.firstPasses.endedAfter(updated) {
				event = "alive"
			}
		case <-ctx.Done():
			return
		}

		if event == "change" {
			updated = time.Now()
		}
		if !s.loggedIn(r) || !send("event: "+event+"\ndata:\n\n") {
			return
		}
	}
}

// state returns what the tab of a hidden page shows: the beginning of its title, and its icon.
func (s *Server) state(w http.ResponseWriter, r *http.Request) {
	// Only a request with Follow makes the peer check who is online.
	for o, err := range s.API.Stream(r.Context(), overview.Follow, overview.Query{Follow: true}) {
		var a answer
		if err == nil {
			a, err = s.answer(r, &view{Overview: o, Findings: o.Findings, Now: time.Now()})
		}
		if err != nil {
			http.Error(w, err.Error(), pinset.KindOf(err).Info().HTTP)
			return
		}

		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "no-store")
		_ = json.NewEncoder(w).Encode(map[string]string{"title": a.Title, "state": string(a.Tone)})
		return
	}
}
