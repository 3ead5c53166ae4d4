package events

import (
	"context"

	"github.com/pinfold/pinfold/internal/health"
)

// This file gives the tests in package events_test access to unexported names.

func (ev *Log) AddEvent(ctx context.Context, text string) error {
	return ev.recorder.Add(ctx, health.Event{ID: ev.recorder.Latest().ID + 1, Text: text})
}

func (ev *Log) EventState(ctx context.Context) State { return ev.eventState(ctx) }
