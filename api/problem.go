package api

import (
	"encoding/json"
	"errors"
	"net/http"

	"github.com/pinfold/pinfold/pinset"
)

// Trailers of a streamed response.
const (
	TrailerError   = "X-Stream-Error"  // text of the error, as in ipfs-cluster
	TrailerProblem = "Pinfold-Problem" // the whole Problem as JSON
	TrailerCursor  = "Pinfold-Cursor"  // cursor with which the client can request the rest of a list that was cut off at its limit
)

// Problem is the body of every error response. It has the fields of ipfs-cluster and of RFC
// 9457.
type Problem struct {
	Code    int             `json:"code"`
	Message string          `json:"message"`
	Type    string          `json:"type"` // name of the error's pinset.Kind
	Cause   pinset.Cause    `json:"cause,omitempty"`
	Title   string          `json:"title"`
	Status  int             `json:"status"`
	Hint    string          `json:"hint,omitempty"`
	Actions []pinset.Action `json:"actions,omitempty"` // the commands in the hint, in their order
}

// NewProblem returns the Problem for an error. If status is 0, the error
// determines it.
func NewProblem(err error, status int) Problem {
	info := pinset.KindOf(err).Info()
	if status == 0 {
		status = pinset.HTTPStatus(err)
	}
	todo := pinset.TodoOf(err)
	cause, _ := errors.AsType[pinset.Cause](err)
	return Problem{Code: status, Message: pinset.Message(err), Type: info.Name, Cause: cause,
		Title: http.StatusText(status), Status: status, Hint: todo.Advice, Actions: todo.Actions}
}

// Err converts the problem back to a *pinset.Error.
func (p Problem) Err() error {
	err := &pinset.Error{Kind: pinset.KindNamed(p.Type), Msg: p.Message}
	if p.Cause != "" {
		err = err.WithCause(p.Cause)
	}
	return err.WithHint("%s", pinset.Todo{Advice: p.Hint, Actions: p.Actions})
}

// DecodeProblem returns the error in a response. The body can come from a reverse proxy, and
// then the error quotes it.
func DecodeProblem(status int, body []byte) error {
	var p Problem
	if err := json.Unmarshal(body, &p); err != nil || p.Message == "" {
		if len(body) > 200 {
			body = body[:200]
		}
		return pinset.Errorf(pinset.KindUnavailable, "%d %s: %q", status, http.StatusText(status), body).
			WithHint("check that this is the address of pinfold's REST API; the default of api.listen is 127.0.0.1:9094")
	}
	return p.Err()
}
