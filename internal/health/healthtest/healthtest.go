// Package healthtest lets a test show that an alarm begins and ends. TestEveryAlarmHasATest wants a call
// of Raised or Await for each code that can alarm.
package healthtest

import (
	"slices"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/health"
)

// Alarm is a problem that a test has raised.
type Alarm struct {
	health.Finding
	t        testing.TB
	hasEnded bool
}

// Raised fails the test unless the findings have an alarm with this code, or one that is pending. The
// test must then apply the cure or let the problem heal, and call Ended. Write the code as a literal.
func Raised(t testing.TB, code string, findings []health.Finding) *Alarm {
	t.Helper()
	i := index(findings, code)
	if i < 0 {
		t.Fatalf("there is no alarm %s, only %+v", code, findings)
	}

	a := &Alarm{Finding: findings[i], t: t}
	t.Cleanup(func() {
		if !a.hasEnded && !t.Failed() {
			t.Errorf("the test has not seen the alarm %s end", code)
		}
	})
	return a
}

// Ended fails the test if the findings still have the alarm.
func (a *Alarm) Ended(findings []health.Finding) {
	a.t.Helper()
	a.hasEnded = true
	if i := index(findings, a.Code); i >= 0 {
		a.t.Errorf("the alarm %s has not ended: %+v", a.Code, findings[i])
	}
}

// Await is like Raised, but polls until the alarm is there. Use it for whole peers.
func Await(t testing.TB, code string, findings func() []health.Finding) *Alarm {
	t.Helper()
	return Raised(t, code, poll(findings, code, true))
}

// AwaitEnd is like Ended, but polls until the alarm is gone.
func (a *Alarm) AwaitEnd(findings func() []health.Finding) {
	a.t.Helper()
	a.Ended(poll(findings, a.Code, false))
}

func poll(findings func() []health.Finding, code string, want bool) []health.Finding {
	deadline := time.Now().Add(2 * time.Minute)
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		found := findings()
		isThere := index(found, code) >= 0
		if isThere == want || time.Now().After(deadline) {
			return found
		}
		time.Sleep(pause)
	}
}

func index(findings []health.Finding, code string) int {
	return slices.IndexFunc(findings, func(f health.Finding) bool {
		return f.Code == code && (f.Severity.AtLeast(health.Unknown) || f.State != "")
	})
}
