package pinningapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

const maxBody = 1 << 20 // in bytes

// Serve answers a request for a path below Path, and returns the HTTP status of the response.
func (s *Service) Serve(w http.ResponseWriter, r *http.Request) int {
	status, body, err := s.answer(w, r)
	if err != nil {
		status, body = failure(err)
	}
	if status == http.StatusUnauthorized {
		w.Header().Set("Www-Authenticate", `Bearer realm="pinfold"`)
	}
	if body == nil {
		w.WriteHeader(status)
		return status
	}

	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has hung up
	return status
}

func (s *Service) answer(w http.ResponseWriter, r *http.Request) (status int, body any, err error) {
	g, err := s.authorise(r)
	if err = cmp.Or(err, s.cfg.State.CheckPinset()); err != nil {
		return 0, nil, err
	}

	ctx := r.Context()
	path := strings.TrimSuffix(r.URL.Path, "/")
	id, hasID := strings.CutPrefix(path, Path+"/pins/")
	if !hasID {
		id = ""
	}

	allowed := "GET, POST"
	if hasID {
		allowed = "DELETE, GET, POST"
	} else if path != Path+"/pins" {
		return 0, nil, pinset.NotFound("%s does not exist", r.URL.Path).WithHint("the address of the service ends in %s, and clients add /pins", Path)
	}

	switch {
	case r.Method == http.MethodGet && !hasID:
		body, err = s.getList(ctx, g.Owner, r.URL.RawQuery)
		return http.StatusOK, body, err
	case r.Method == http.MethodGet:
		body, err = s.get(ctx, g.Owner, id)
		return http.StatusOK, body, err
	case r.Method == http.MethodPost:
		r.Body = http.MaxBytesReader(w, r.Body, maxBody)
		body, err = s.post(r, g, id)
		return http.StatusAccepted, body, err
	case r.Method == http.MethodDelete && hasID:
		if err := s.cfg.Members.CheckWriter(); err != nil {
			return 0, nil, err
		}
		return http.StatusAccepted, nil, s.delete(ctx, g, id)
	}

	w.Header().Set("Allow", allowed)
	return 0, nil, &httpserver.StatusError{Status: http.StatusMethodNotAllowed, Err: pinset.Invalid("%s %s: this path supports only %s", r.Method, r.URL.Path, allowed)}
}

var tokenHint = pinset.Advise("the user who runs pinfold can create a token: %s", pinset.DoTokenAdd.With("--psa", "NAME").Elsewhere())

// authorise returns what the client's token allows, or an error if that is not enough.
func (s *Service) authorise(r *http.Request) (g httpserver.Grant, err error) {
	g, err = s.grantOf(r)
	if err != nil {
		return g, pinset.Errorf(pinset.KindUnauthorised, "%w", err).WithHint("%s", tokenHint)
	}
	scope := pinset.ScopePin
	if r.Method == http.MethodGet {
		scope = pinset.ScopeRead
	}
	if !g.Has(pinset.ScopePSA) && !g.Has(scope) {
		return g, pinset.Forbidden("%s needs scope %s or %s, but has only %s", g.Name(), pinset.ScopePSA, scope, g.ScopeList()).WithHint("%s", tokenHint)
	}
	return g, nil
}

// grantOf returns what the listener allows without a token, or else what the token allows.
func (s *Service) grantOf(r *http.Request) (httpserver.Grant, error) {
	if g, ok := httpserver.GrantOf(r.Context()); ok {
		return g, nil
	}
	token, given, err := httpserver.Token(r)
	if !given {
		err = errors.New("the request has no token")
	}
	if err != nil {
		return httpserver.Grant{}, err
	}
	return s.cfg.Authorise(r.Context(), token)
}

// failure returns the response for an error.
func failure(err error) (status int, body any) {
	status = pinset.HTTPStatus(err)
	reason := ""
	special, isSpecial := errors.AsType[*httpserver.StatusError](err)
	switch {
	case isSpecial:
		status = special.Status
	case errors.Is(err, errOverQuota):
		status = http.StatusConflict
		reason = "INSUFFICIENT_FUNDS"
	case status == http.StatusInsufficientStorage: // clients would take 507 for a fault of the server
		status = http.StatusConflict
	}

	details := pinset.Message(err)
	if hint := pinset.HintOf(err); hint != "" {
		details += " (" + hint + ")"
	}

	reason = cmp.Or(reason, strings.ToUpper(strings.ReplaceAll(http.StatusText(status), " ", "_")))
	return status, map[string]any{"error": map[string]string{"reason": reason, "details": details}}
}

func (s *Service) get(ctx context.Context, owner, id string) (pinStatus, error) {
	r, err := s.find(ctx, owner, id)
	if err != nil {
		return pinStatus{}, err
	}
	at, err := s.progressOf(ctx, r, true)
	return s.present(ctx, r, at, delegates{}), err
}

// post adds a request. It replaces the request with the given ID, unless that is "".
func (s *Service) post(h *http.Request, g httpserver.Grant, replaces string) (pinStatus, error) {
	ctx := h.Context()
	r, err := parseRequest(h.Body)
	if err = cmp.Or(err, g.Caller().CheckName(r.Name), s.cfg.Members.CheckWriter()); err != nil {
		return pinStatus{}, err
	}

	r, again, err := s.add(ctx, g, r, replaces)
	if err != nil {
		return pinStatus{}, err
	}

	at, err := s.progressOf(ctx, r, true)
	if err != nil { // the request is stored, so the client must get its ID
		at = progress{status: queued, details: pinset.Message(err)}
	}
	if again && at.status != pinned {
		_, _ = s.cfg.Status.Recover(ctx, r.cid) // the data may be there now; after an error, the members retry later
	}
	return s.present(ctx, r, at, delegates{}), nil
}

type pinResults struct {
	Count   int         `json:"count"` // number of requests that pass the filters, on this page and all later ones
	Results []pinStatus `json:"results"`
}

func (s *Service) getList(ctx context.Context, owner, rawQuery string) (out pinResults, err error) {
	q, err := parseQuery(rawQuery)
	if err != nil {
		return out, err
	}

	all, err := s.list(ctx, owner, q.cids)
	if err != nil {
		return out, err
	}

	all = slices.DeleteFunc(all, func(r request) bool { return !q.selects(r) })
	at, err := s.progressOfAll(ctx, all)
	if err != nil {
		return out, err
	}

	out.Results = []pinStatus{}
	known := delegates{}
	for i, r := range all {
		if !slices.Contains(q.statuses, at[i].status) {
			continue
		}
		out.Count++
		if len(out.Results) < q.limit {
			out.Results = append(out.Results, s.present(ctx, r, at[i], known))
		}
	}
	return out, nil
}

const (
	maxAsked = 1000 // number of requests in one list about which the members are asked
	askLimit = 16   // number of these at a time
)

// progressOfAll uses the members' reports. These come late, so it asks the members about the first
// requests that are not pinned according to them.
func (s *Service) progressOfAll(ctx context.Context, all []request) ([]progress, error) {
	out := make([]progress, len(all))
	g := new(errgroup.Group)
	asked := 0
	g.SetLimit(askLimit)
	for i, r := range all {
		var err error
		if out[i], err = s.progressOf(ctx, r, false); err != nil {
			return nil, errors.Join(err, g.Wait())
		}
		if out[i].status != pinned && asked < maxAsked {
			asked++
			g.Go(func() (err error) {
				out[i], err = s.progressOf(ctx, r, true)
				return err
			})
		}
	}
	return out, g.Wait()
}
