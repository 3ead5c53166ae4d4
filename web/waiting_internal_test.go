package web

import (
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/features/overview"
	"github.com/pinfold/pinfold/pinset"
)

func TestAnswerSaysWhyItemsWait(t *testing.T) {
	limit := overview.MissingCopy{Cause: overview.CausePaused, Reason: pinset.ReasonTraffic, Name: "bob"}
	o := overview.Overview{State: overview.SafetyBusy, Items: 1, Obstacles: []overview.Obstacle{{MissingCopy: limit}}}
	if text := answerTo(&o, time.Now(), false).Text; !strings.Contains(text, "traffic limit") {
		t.Errorf("the answer is %q", text)
	}
}
