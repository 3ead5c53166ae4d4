//go:build unix

package background

import "errors"

// Only Windows needs these functions.

// HasOwnConsole reports whether a double click has started this process.
func HasOwnConsole() bool { return false }

func addToLogin(string, []string) error { return errors.ErrUnsupported }

func removeFromLogin(string) error { return errors.ErrUnsupported }

func runsAtLogin(string, []string) bool { return false }
