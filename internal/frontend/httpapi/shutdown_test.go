package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

func TestRequestDuringShutdownSaysThatThePeerStopped(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	answer := httptest.NewRecorder()
	c := &call{w: answer, r: httptest.NewRequestWithContext(ctx, http.MethodPost, "/add", nil)}
	cancelled := fmt.Errorf("send part: %w", ctx.Err())
	c.fail(cancelled)
	c.setTrailer(cancelled)
	for where, problem := range map[string]string{"body": answer.Body.String(), "trailer": answer.Header().Get(api.TrailerProblem)} {
		if err := api.DecodeProblem(answer.Code, []byte(problem)); problem == "" || pinset.KindOf(err) != pinset.KindUnavailable || pinset.HintOf(err) == "" {
			t.Errorf("%s: got %q, want an unavailable peer and a hint", where, problem)
		}
	}
}
