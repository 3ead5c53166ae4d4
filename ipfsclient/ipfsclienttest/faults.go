package ipfsclienttest

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Op is the name of a method of ipfsclient.Node.
type Op string

const (
	OpPin      Op = "pin"
	OpPinGroup Op = "pingroup"
	OpUnpin    Op = "unpin"
	OpPinOf    Op = "pinof"
	OpPins     Op = "pins"
	OpAdd      Op = "add"
	OpOpen     Op = "open"
	OpList     Op = "list"
	OpDAGSize  Op = "dagsize"
	OpBlock    Op = "block"
	OpRepoStat Op = "repostat"
	OpGC       Op = "gc"
	OpSync     Op = "sync"
	OpIdentity Op = "identity"
	OpSign     Op = "sign"
	OpConnect  Op = "connect"
)

// Call describes a method call. A Fault can use it to decide whether the call fails.
type Call struct {
	Op   Op
	CID  cid.Cid     // CID that the caller has passed; set for OpPin, OpUnpin, OpPinOf, OpDAGSize and OpBlock
	Mode pinset.Mode // pin mode that the caller has passed; set for OpPin, OpUnpin and OpDAGSize
	Name string      // pin name that the caller has passed; set for OpPin and OpAdd
}

// Fault is a function that can make a method call fail or wait. If it returns an error,
// the call fails with that error. It must be safe for concurrent use.
type Fault func(ctx context.Context, c Call) error

// Faults contains the faults of a node. The node calls Before at the beginning of a
// method, when the method has had no effect yet. It calls After when the method has
// succeeded. Both can be nil.
type Faults struct{ Before, After Fault }

// errPretend tells Fake.do to skip a call and report success.
var errPretend = errors.New("skip the call and report success")

// Refuse is a Fault that makes a call fail as if the connection had been refused.
func Refuse(context.Context, Call) error {
	return pinset.Errorf(pinset.KindUnavailable, "ipfs node (fake): connection refused")
}

// Hang is a Fault that makes a call wait until its context ends.
func Hang(ctx context.Context, c Call) error {
	<-ctx.Done()
	return pinset.Errorf(pinset.KindTimeout, "%s (fake): %w", c.Op, context.Cause(ctx))
}

// Pretend is a Fault that makes a call succeed although it does nothing.
func Pretend(context.Context, Call) error { return errPretend }

// Fail returns a fault that makes calls fail with the given error.
func Fail(err error) Fault { return func(context.Context, Call) error { return err } }

// Slow returns a Fault that delays each call by the given time.
func Slow(d time.Duration) Fault {
	return func(ctx context.Context, c Call) error {
		t := time.NewTimer(d)
		defer t.Stop()
		select {
		case <-t.C:
			return nil
		case <-ctx.Done():
			return pinset.Errorf(pinset.KindTimeout, "%s (fake): %w", c.Op, context.Cause(ctx))
		}
	}
}

// On returns a Fault that applies f only to calls of the given methods.
func On(f Fault, ops ...Op) Fault {
	return func(ctx context.Context, c Call) error {
		if !slices.Contains(ops, c.Op) {
			return nil
		}
		return f(ctx, c)
	}
}

// OnCID returns a Fault that applies f only to calls with the given CID.
func OnCID(f Fault, only cid.Cid) Fault {
	return func(ctx context.Context, c Call) error {
		if c.CID != only {
			return nil
		}
		return f(ctx, c)
	}
}
