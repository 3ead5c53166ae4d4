//go:build !linux && !darwin && !windows

package desktop

import (
	"context"
	"errors"
)

func check(context.Context) error { return errors.ErrUnsupported }

func notify(context.Context, string, string) error { return errors.ErrUnsupported }
