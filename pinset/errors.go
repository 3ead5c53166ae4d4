package pinset

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pinfold/pinfold/internal/text/spelling"
)

// Kind classifies an error. Info returns the exit code and the HTTP status for it.
type Kind uint8

const (
	KindInternal     Kind = iota // a bug in pinfold, or a problem with the computer
	KindInvalid                  // the request is wrong, and will fail again if it is repeated
	KindNotFound                 // the pin, peer or file does not exist
	KindConflict                 // the request conflicts with the current state
	KindRefused                  // the request would exceed a limit, such as disk space or traffic
	KindForbidden                // the caller is known but does not have the permission
	KindUnauthorised             // the caller has no valid token
	KindUnavailable              // the IPFS node or a peer does not answer; try again later
	KindTimeout                  // the operation did not finish in time, but may still succeed later
)

// KindInfo contains the name, the exit code and the HTTP status for a kind of error.
type KindInfo struct {
	Name string // value of "type" in problem JSON
	Exit int    // exit code of the pinfold command
	HTTP int    // HTTP status of a response with this kind of error
}

var kinds = [...]KindInfo{
	KindInternal:     {"internal", 1, 500},
	KindInvalid:      {"invalid", 2, 400},
	KindNotFound:     {"not-found", 3, 404},
	KindConflict:     {"conflict", 4, 409},
	KindRefused:      {"refused", 5, 507},
	KindForbidden:    {"forbidden", 6, 403},
	KindUnauthorised: {"unauthorised", 6, 401},
	KindUnavailable:  {"unavailable", 7, 503},
	KindTimeout:      {"timeout", 8, 504},
}

// Info returns the name, exit code and HTTP status of a kind.
func (k Kind) Info() KindInfo { return kinds[k] }

// KindNamed returns the kind with the given name, or KindInternal.
func KindNamed(name string) Kind {
	return Kind(max(0, slices.IndexFunc(kinds[:], func(i KindInfo) bool { return i.Name == name })))
}

// Error is an error with a kind, and a hint that tells the user what to do next.
type Error struct {
	Kind Kind
	Msg  string
	Hint string // set it with WithHint
	Err  error  // cause of the error, or nil; Error() appends the text of the cause to Msg

	actions []Action // the commands in Hint
	cause   error    // cause of the error, if its text is already part of Msg
}

func (e *Error) Error() string {
	if e.Err == nil {
		return e.Msg
	}
	return e.Msg + ": " + e.Err.Error()
}

func (e *Error) Unwrap() error {
	if e.Err != nil {
		return e.Err
	}
	return e.cause
}

// WithHint returns a copy of the error that tells the user what to do next. The arguments
// are those of Advise.
func (e *Error) WithHint(format string, args ...any) *Error {
	c := *e
	todo := Advise(format, args...)
	c.Hint = todo.Advice
	c.actions = todo.Actions
	return &c
}

// Cause is the code of an error that callers treat in a way of its own. Unlike other errors, it
// passes through the REST API, so that clients can test it with errors.Is.
type Cause string

const (
	ErrHiddenFiles       Cause = "hidden-files"       // a person must decide whether the hidden files of a folder are stored
	ErrSecrets           Cause = "secrets"            // the same for hidden files that their owner has made private
	ErrOtherFolder       Cause = "other-folder"       // a person must confirm that another folder continues an item
	ErrOthersFiles       Cause = "others-files"       // a person must agree that a version in parts lacks the files of others
	ErrUnknownFiles      Cause = "unknown-files"      // a person must say whether files that a folder lacks were deleted, or are from others
	ErrClosedWithdrawals Cause = "closed-withdrawals" // a person must agree that a private version can have what was withdrawn with another key
	ErrRiskyFiles        Cause = "risky-files"        // a person must agree that hidden files or symbolic links of others are saved
	ErrLacksPins         Cause = "lacks-pins"         // a person must decide whether a new Kubo gets the saved pins
	ErrStillShared       Cause = "still-shared"       // a person must decide whether the share links to a removed file end
	ErrPrivate           Cause = "private"            // an item is encrypted, and the caller has no key or may not use it
	ErrMayBePrivate      Cause = "may-be-private"     // a person must say whether all members may read files that seem to be private
	ErrOneKey            Cause = "one-key"            // only this computer could open a new private item
	ErrNoSuchPath        Cause = "no-such-path"       // a folder has no entry of this name
	ErrNotPinned         Cause = "not-pinned"         // the owner has no pin of this CID
	ErrOtherData         Cause = "other-data"         // the data is neither a file nor a directory
	ErrIPNSAddress       Cause = "ipns-address"       // an IPNS address stands where a CID must
	ErrJoinLater         Cause = "join-later"         // no member who can let a newcomer in is online
	ErrMassRemoval       Cause = "mass-removal"       // a removal would exceed the policy mass_removal; it has KindRefused
	ErrStillNeeded       Cause = "still-needed"       // a peer may not leave, because the cluster needs what it has; it has KindRefused
)

func (c Cause) Error() string { return string(c) }

// WithCause returns a copy of the error that has the same text, and also wraps cause.
func (e *Error) WithCause(cause error) *Error {
	c := *e
	c.Msg = e.Error()
	c.Err = nil
	c.cause = errors.Join(e.Unwrap(), cause)
	return &c
}

// Suggest adds the hint "did you mean X?" if a known word is similar to the typed one.
func (e *Error) Suggest(typed string, known []string) *Error {
	if near := spelling.Nearest(typed, known); near != "" {
		return e.WithHint("did you mean %s?", near)
	}
	return e
}

// Errorf returns an error of the given kind. The format works as in fmt.Errorf, with %w for causes.
func Errorf(k Kind, format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	cause := errors.Unwrap(err)
	if _, several := err.(interface{ Unwrap() []error }); several {
		cause = err
	}
	return &Error{Kind: k, Msg: err.Error(), cause: cause}
}

// DescribeIncomplete tells a client that an imported DAG is pinned, but lacks the block that cause names.
func DescribeIncomplete(root fmt.Stringer, cause error) string {
	return fmt.Sprintf("the CAR file does not contain all blocks of %s: %v. The cluster keeps those that it has, and searches for the rest", root, cause)
}

// Invalid returns an error of KindInvalid.
func Invalid(format string, args ...any) *Error { return Errorf(KindInvalid, format, args...) }

// NotFound returns an error of KindNotFound.
func NotFound(format string, args ...any) *Error { return Errorf(KindNotFound, format, args...) }

// Forbidden returns an error of KindForbidden.
func Forbidden(format string, args ...any) *Error { return Errorf(KindForbidden, format, args...) }

// NotPinned returns an error of KindNotFound that wraps ErrNotPinned. what is a CID or a name.
func NotPinned(what any) *Error { return NotFound("%s is not pinned", what).WithCause(ErrNotPinned) }

// ErrNoSpace tells a refusal for want of disk space from other refusals.
var ErrNoSpace = errors.New("there is not enough space")

// NoSpace returns an error of KindRefused that wraps ErrNoSpace.
func NoSpace(format string, args ...any) *Error {
	return Errorf(KindRefused, format, args...).WithCause(ErrNoSpace)
}

// Wrap adds a kind and a prefix such as "read config" to an error, unless it is nil.
func Wrap(k Kind, err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return &Error{Kind: k, Msg: fmt.Sprintf(format, args...), Err: err}
}

// KindOf returns the kind of the outermost Error in err's chain. Without one, it is
// KindTimeout for an exceeded deadline, and KindInternal for everything else.
func KindOf(err error) Kind {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Kind
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return KindTimeout
	}
	return KindInternal
}

// ErrPersonal means that a request names only a CID, and would remove a person's item. It has KindConflict.
var ErrPersonal = errors.New("a person has added the item")

// ErrRecursive means that a request about a direct pin has met a recursive one. It has KindConflict.
var ErrRecursive = errors.New("the pin is recursive")

// HTTPStatus returns the HTTP status of a response with an error.
func HTTPStatus(err error) int {
	if errors.Is(err, ErrMassRemoval) {
		return 429 // nothing is full, and the request works again later
	}
	if errors.Is(err, ErrStillNeeded) {
		return 409
	}
	return KindOf(err).Info().HTTP
}

// HintOf returns the text of TodoOf.
func HintOf(err error) string { return TodoOf(err).Advice }

// TodoOf returns the hint of the outermost error in err's chain that has one, with its actions.
func TodoOf(err error) Todo {
	for err != nil {
		e, ok := errors.AsType[*Error](err)
		if !ok {
			return Todo{}
		}
		if e.Hint != "" {
			return Todo{e.Hint, e.actions}
		}
		err = e.Unwrap()
	}
	return Todo{}
}

// ErrDiskLimit means that the embedded node has filled the lent space.
var ErrDiskLimit = errors.New("disk limit reached")

// Reasons why an IPFS node cannot write to its disk.
var (
	ErrDiskFull = errors.New("the disk is full")
	ErrReadOnly = errors.New("the repository cannot be written")
)

// ErrReference means that Kubo has a block only as a reference to somebody's file.
var ErrReference = errors.New("this Kubo has only a reference to a file with this data, from ipfs add --nocopy, and that is no copy")

// ErrDiskAway means that an IPFS node can read none of its blocks.
var ErrDiskAway = errors.New("the disk with the data is not mounted, or has failed")

// NothingLent returns the error of a peer that lends no space, and is asked to store data.
func NothingLent() error {
	return NoSpace("this computer lends no disk space, so it cannot store the data").
		WithHint("add it at another member, or lend some space: %s", DoConfigSetGive.With("SIZE"))
}

// Isolated returns the error for something that an isolated cluster refuses. action continues the
// sentence "an isolated cluster cannot".
func Isolated(action string) error {
	return Errorf(KindConflict, "an isolated cluster cannot %s, because it keeps its CIDs and data among its members", action).
		WithHint("use another cluster for this: %s", DoClusterNew.With("NAME"))
}
