package restclient

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/pinfold/pinfold/pinset"
)

// The errors for which other modules can test. Package api/client documents them.
var (
	ErrNotFound    = fmt.Errorf("not found: %w", fs.ErrNotExist)
	ErrUnavailable = errors.New("not available")
	ErrNotAllowed  = fmt.Errorf("not allowed: %w", fs.ErrPermission)
	ErrNoSpace     = errors.New("no space")
	ErrConflict    = errors.New("conflict")
	ErrInvalid     = fmt.Errorf("invalid: %w", fs.ErrInvalid)
)

var publicErrors = map[pinset.Kind]error{
	pinset.KindNotFound:     ErrNotFound,
	pinset.KindUnavailable:  ErrUnavailable,
	pinset.KindTimeout:      ErrUnavailable,
	pinset.KindForbidden:    ErrNotAllowed,
	pinset.KindUnauthorised: ErrNotAllowed,
	pinset.KindRefused:      ErrNoSpace,
	pinset.KindConflict:     ErrConflict,
	pinset.KindInvalid:      ErrInvalid,
}

// Public returns err for the stable packages: with the same text and hint, but errors.Is also finds the
// error above that stands for its kind. It returns nil if err is nil.
func Public(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, pinset.ErrMassRemoval): // it is refused, but not for want of space
		return publicError{err, ErrNotAllowed}
	}
	return publicError{err, publicErrors[pinset.KindOf(err)]}
}

// publicError has no method Unwrap, because Is must hide one cause.
type publicError struct {
	cause error
	kind  error // nil for a fault of pinfold itself, and after a cancellation
}

func (e publicError) Error() string { return e.cause.Error() }

func (e publicError) As(target any) bool { return errors.As(e.cause, target) }

func (e publicError) Is(target error) bool {
	if target == fs.ErrNotExist && e.kind == ErrUnavailable {
		return false // the socket of a stopped peer does not exist, and that says nothing about the item
	}
	return errors.Is(e.kind, target) || errors.Is(e.cause, target)
}
