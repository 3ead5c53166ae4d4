package web

import (
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/pinset"
)

func TestAnswerSaysWhyItemsWait(t *testing.T) {
	limit := judge.MissingCopy{Cause: judge.CausePaused, Reason: pinset.ReasonTraffic, Name: "bob"}
	o := overview.Overview{State: pinset.StateWaiting, Obstacles: []overview.Obstacle{{MissingCopy: limit}}}
	if text := answerTo(concluded(o), time.Now(), false).Text; !strings.Contains(text, "traffic limit") {
		t.Errorf("the answer is %q", text)
	}
}
