//go:build unix

package cli

import "errors"

// Only Windows needs these functions.

func hasOwnConsole() bool { return false }

func addToLogin(string, []string) error { return errors.ErrUnsupported }

func removeFromLogin(string) error { return errors.ErrUnsupported }

func runsAtLogin(string, []string) bool { return false }
