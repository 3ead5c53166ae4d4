package ipfsclienttest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// PinningService is a fake Pinning Service. It follows the specification at
// https://ipfs.github.io/pinning-services-api-spec/
type PinningService struct {
	Token string
	// Fetch fetches the data of a pin. Until it returns, the status is "pinning". After an
	// error, it is "failed". If Fetch is nil, the status remains "queued".
	Fetch    func(PinRequest) error
	PageSize int // maximum number of pins in a response; 0 means 1000

	mu       sync.Mutex
	requests []*PinRequest
	created  int
}

// PinRequest is the pin object of a request, with its status.
type PinRequest struct {
	ID, Status string
	Created    time.Time
	Detail     string

	CID     string            `json:"cid"`
	Name    string            `json:"name"`
	Origins []string          `json:"origins"`
	Meta    map[string]string `json:"meta"`
}

// Requests returns all requests, the latest one first.
func (s *PinningService) Requests() []PinRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []PinRequest
	for _, r := range slices.Backward(s.requests) {
		out = append(out, *r)
	}
	return out
}

// ServeHTTP implements http.Handler.
func (s *PinningService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/pins"), "/")
	at := slices.IndexFunc(s.requests, func(p *PinRequest) bool { return p.ID == id })
	var pin PinRequest
	switch {
	case r.Header.Get("Authorization") != "Bearer "+s.Token:
		refuse(w, http.StatusUnauthorized, "UNAUTHORIZED")
	case id != "" && at < 0:
		refuse(w, http.StatusNotFound, "NOT_FOUND")
	case r.Method == http.MethodGet && id == "":
		s.list(w, r)
	case r.Method == http.MethodGet:
		reply(w, http.StatusOK, s.requests[at].object())
	case r.Method == http.MethodPost && json.NewDecoder(r.Body).Decode(&pin) != nil || len(pin.Origins) > 20 || len(pin.Name) > 255:
		refuse(w, http.StatusBadRequest, "BAD_REQUEST")
	case r.Method == http.MethodPost:
		reply(w, http.StatusAccepted, s.add(pin, at).object())
	case r.Method == http.MethodDelete:
		s.requests = slices.Delete(s.requests, at, at+1)
		w.WriteHeader(http.StatusAccepted)
	}
}

// add adds a request. The argument replaced is the index of the request that the new one
// replaces, or -1.
func (s *PinningService) add(pin PinRequest, replaced int) *PinRequest {
	if replaced >= 0 {
		s.requests = slices.Delete(s.requests, replaced, replaced+1)
	}
	s.created++
	pin.ID, pin.Status, pin.Created = fmt.Sprint("request", s.created), "queued", time.Unix(int64(s.created), 0).UTC()
	s.requests = append(s.requests, &pin)
	if s.Fetch != nil {
		pin.Status = "pinning"
		request := pin
		go func() {
			err := s.Fetch(request)
			s.mu.Lock()
			defer s.mu.Unlock()
			pin.Status = "pinned"
			if err != nil {
				pin.Status, pin.Detail = "failed", err.Error()
			}
		}()
	}
	return &pin
}

func (s *PinningService) list(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	statuses := strings.Split(q.Get("status"), ",")
	if q.Get("status") == "" {
		statuses = []string{"pinned"}
	}

	limit, _ := strconv.Atoi(q.Get("limit"))
	limit = min(limit, cmp.Or(s.PageSize, 1000))
	before, err := time.Parse(time.RFC3339, q.Get("before"))
	results, count := []any{}, 0
	for _, p := range slices.Backward(s.requests) {
		if !slices.Contains(statuses, p.Status) || q.Has("cid") && !slices.Contains(strings.Split(q.Get("cid"), ","), p.CID) || err == nil && !p.Created.Before(before) {
			continue
		}
		count++
		if len(results) < limit {
			results = append(results, p.object())
		}
	}
	reply(w, http.StatusOK, map[string]any{"count": count, "results": results})
}

func (p *PinRequest) object() any {
	pin := map[string]any{"cid": p.CID, "name": p.Name, "origins": p.Origins, "meta": p.Meta}
	return map[string]any{
		"requestid": p.ID, "status": p.Status, "created": p.Created, "pin": pin, "delegates": []string{},
		"info": map[string]string{"status_details": p.Detail},
	}
}

func refuse(w http.ResponseWriter, status int, reason string) {
	reply(w, status, map[string]any{"error": map[string]string{"reason": reason, "details": "the fake refuses this"}})
}

func reply(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body)
}
