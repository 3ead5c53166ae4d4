package client

import (
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// The kinds of errors. A fault of pinfold itself is none of these.
var (
	// ErrNotFound means that a pin or a file does not exist. Such an error is also [io/fs.ErrNotExist].
	ErrNotFound = restclient.ErrNotFound

	// ErrUnavailable means that the peer does not answer, has not got the pinset yet, or needs a member
	// who is offline. Try again later. A change may have been made all the same, and repeating it does no harm.
	ErrUnavailable = restclient.ErrUnavailable

	// ErrNotAllowed means that the token, the peer's role or the policy forbids the request. Such an error
	// is also [io/fs.ErrPermission].
	ErrNotAllowed = restclient.ErrNotAllowed

	// ErrNoSpace means that the data exceeds a limit, which is usually the disk space that the members lend.
	ErrNoSpace = restclient.ErrNoSpace

	// ErrConflict means that the request does not fit the present state of the cluster.
	ErrConflict = restclient.ErrConflict

	// ErrInvalid means that an argument is wrong, so that the same request will fail again. Such an error
	// is also [io/fs.ErrInvalid].
	ErrInvalid = restclient.ErrInvalid
)

// Hint returns what a person can do about an error of this package or of package inprocess, or "".
// It is written for the command line.
func Hint(err error) string { return pinset.HintOf(err) }
