// Package desktop shows notifications on Linux, macOS and Windows. Members choose the names in them, so
// a text always travels as data, and never inside a script.
package desktop

import (
	"context"
	"errors"
	"runtime/debug"
	"strings"
	"time"
)

// timeout limits each call. PowerShell can take seconds to start.
const timeout = 15 * time.Second

var errInTest = errors.New("tests have no desktop")

func isTest() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && strings.HasSuffix(info.Path, ".test")
}

// Session is the desktop of the user who runs this program. A test program never has one.
type Session struct{}

// Check returns an error if there is no desktop. It shows nothing.
func (Session) Check(ctx context.Context) error {
	if isTest() {
		return errInTest
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return check(ctx)
}

// Notify shows a notification.
func (Session) Notify(ctx context.Context, title, text string) error {
	if isTest() {
		return errInTest
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return notify(ctx, title, text)
}
