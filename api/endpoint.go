package api

import (
	"context"
	"iter"
	"reflect"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Endpoint declares an endpoint of the REST API. The server's route, the check of the
// parameters, the client's call and the entry in docs/openapi.json all come from this
// declaration.
//
// In is a struct whose tagged fields are the parameters; see Parameter. Out is the JSON of
// the response. With None as Out, the response is 204.
type Endpoint[In, Out any] Spec

// Stream declares an endpoint that responds with one line of JSON for each element.
type Stream[In, Out any] Spec

// Spec contains what Endpoint and Stream declare besides their types.
type Spec struct {
	Method string
	Path   string       // pattern of http.ServeMux with at most one variable
	Scope  pinset.Scope // scope that a token needs
	Doc    string       // summary for docs/openapi.json

	// ForOwners admits tokens that are bound to an owner. Set it only if the response shows
	// no pins, or if the handler leaves out those of other owners; see Caller.Bound.
	ForOwners bool

	// BeforePinset admits requests while this peer has not got the pinset. Set it only if the response
	// cannot call a pin absent.
	BeforePinset bool
}

// None stands for no parameters, or for a response without a body.
type None struct{}

// Route is an endpoint with its handler. Package httpapi serves it.
type Route struct {
	Spec
	In, Out reflect.Type

	// One of these functions is set. Its argument has the type In.
	Call   func(ctx context.Context, in any) (any, error)
	Stream func(ctx context.Context, in any) iter.Seq2[any, error]
}

// Handle returns the route on which f answers an endpoint. The kind of an error (see
// pinset.Kind) decides the HTTP status.
func Handle[In, Out any](e Endpoint[In, Out], f func(context.Context, In) (Out, error)) Route {
	return Route{Spec: Spec(e), In: reflect.TypeFor[In](), Out: reflect.TypeFor[Out](),
		Call: func(ctx context.Context, in any) (any, error) { return f(ctx, in.(In)) }}
}

// Answer is like Handle, for an endpoint without parameters.
func Answer[Out any](e Endpoint[None, Out], f func(context.Context) (Out, error)) Route {
	return Handle(e, func(ctx context.Context, _ None) (Out, error) { return f(ctx) })
}

// Act is like Handle, for an endpoint whose response has no body.
func Act[In any](e Endpoint[In, None], f func(context.Context, In) error) Route {
	return Handle(e, func(ctx context.Context, in In) (None, error) { return None{}, f(ctx, in) })
}

// HandleStream returns the route on which f answers a stream. The server stops reading the
// sequence at the first error, or when the client disconnects.
func HandleStream[In, Out any](e Stream[In, Out], f func(context.Context, In) iter.Seq2[Out, error]) Route {
	return Route{Spec: Spec(e), In: reflect.TypeFor[In](), Out: reflect.TypeFor[Out](),
		Stream: func(ctx context.Context, in any) iter.Seq2[any, error] {
			return func(yield func(any, error) bool) {
				f(ctx, in.(In))(func(v Out, err error) bool { return yield(v, err) })
			}
		}}
}

// Failed returns a sequence that yields only the given error.
func Failed[Out any](err error) iter.Seq2[Out, error] {
	return func(yield func(Out, error) bool) { yield(*new(Out), err) }
}

// Parameter is a tagged field of an endpoint's type In. The comment on the field documents
// the parameter. These tags make a field a parameter:
//
//	path:"NAME"   the variable in the path
//	query:"NAME"  a query parameter
//	body:"json"   the body of the request
//
// A query parameter can be a bool, an int, a string, a *string (nil if the parameter is
// missing), a time.Duration, a time.Time in the past, a peer.ID, or a slice of strings, CIDs or peer IDs.
// The variable in the path can be a string, a cid.Cid or a peer.ID. These tags restrict a
// query parameter:
//
//	default:"VALUE"  the value if the parameter is missing or empty
//	max:"N"          the highest int; the lowest is always 0
//	oneof:"A,B"      the possible values of a string
//	required:"true"  the parameter must not be missing or empty
type Parameter struct {
	In    string // "path", "query" or "body"
	Name  string
	Field reflect.StructField
}

// Parameters returns the parameters in a type In, including those of embedded structs.
func Parameters(in reflect.Type) (out []Parameter) {
	for _, f := range reflect.VisibleFields(in) {
		for _, place := range []string{"path", "query", "body"} {
			if name := f.Tag.Get(place); name != "" {
				out = append(out, Parameter{place, name, f})
			}
		}
	}
	return out
}

// Caller describes the token with which a client has sent a request.
type Caller struct {
	Name       string // name of the token in messages
	Admin      bool
	CannotRead bool   // whether the token lacks the scope read, and so must learn no names of items or files
	Local      bool   // whether the request came through the unix socket, and so from the user who runs the peer
	Owner      string // owner of the pins that the token makes; "" for the default owner
	NamePrefix string // the token may change only pins whose names begin with this text
	Cluster    string // value of ClusterHeader, or ""
}

// ClusterHeader is the header in which a request names its cluster, by name or ID. A volunteer's peer
// refuses uploads without it.
const ClusterHeader = "Pinfold-Cluster"

// DecryptHeader, with the value true, asks for the plain files of private items. It counts only on the unix socket, and
// with the scope admin. Every other request gets the encrypted folder.
const DecryptHeader = "Pinfold-Decrypt"

// DownloadHeader has a random ID that all requests of one download share, a space, and a time such as 10m. Their
// reads then wait for a member that has the data and is lost meanwhile, until nothing has come for that time.
const DownloadHeader = "Pinfold-Download"

type callerKey struct{}

// WithCaller returns the context for a handler.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerOf returns the caller of the request that a handler answers. If ctx does not come from
// WithCaller, the program has called a feature itself. That caller is neither local nor an admin.
func CallerOf(ctx context.Context) Caller {
	if c, ok := ctx.Value(callerKey{}).(Caller); ok {
		return c
	}
	return Caller{Name: "pinfold"}
}

// CheckName returns an error of KindForbidden if the token may not change items with the given name.
func (c Caller) CheckName(item string) error {
	if !strings.HasPrefix(item, c.NamePrefix) {
		return pinset.Forbidden("%s may only change items whose name starts with %q, not %q", c.Name, c.NamePrefix, item)
	}
	return nil
}

// Bound returns the owner in the client's token, and whether the client may see only the
// pins of this owner.
func (c Caller) Bound() (owner string, restricted bool) { return c.Owner, c.Owner != "" && !c.Admin }

// Listed returns the owner whose pins the client wants to list, or false if the client wants
// to list the pins of all owners. asked is the parameter "owner", or nil.
func (c Caller) Listed(asked *string) (owner string, restricted bool, err error) {
	switch own, bound := c.Bound(); {
	case bound:
		return own, true, c.checkOwn(asked)
	case asked != nil:
		return *asked, true, nil
	}
	return "", false, nil
}

// OnlyOwner is like Listed, and returns nil for the pins of all owners.
func (c Caller) OnlyOwner(asked *string) (*string, error) {
	owner, only, err := c.Listed(asked)
	if !only {
		return nil, err
	}
	return &owner, err
}

// Changed returns the owner of the pins that the request changes. Only admins can choose
// another owner than that of their token. asked is the parameter "owner", or nil.
func (c Caller) Changed(asked *string) (owner string, err error) {
	if asked != nil && c.Owner == "" && pinset.IsFurtherOwner(*asked) {
		return *asked, pinset.ValidateOwner(*asked)
	}
	if !c.Admin || asked == nil {
		return c.Owner, c.checkOwn(asked)
	}
	return *asked, pinset.ValidateOwner(*asked)
}

func (c Caller) checkOwn(asked *string) error {
	if asked != nil && *asked != c.Owner {
		return pinset.Forbidden("%s may only use items of owner %q, not of %q", c.Name, c.Owner, *asked)
	}
	return nil
}

// VisiblePins returns the pins that the client may see.
func (c Caller) VisiblePins(pins []pinset.Pin) []pinset.Pin {
	owner, only := c.Bound()
	if !only {
		return pins
	}
	return slices.DeleteFunc(slices.Clone(pins), func(p pinset.Pin) bool { return p.Owner != owner })
}

// ByCID is the parameter of an endpoint that is about one CID.
type ByCID struct {
	CID cid.Cid `path:"cid"` // a CID of version 0 or 1
}

// Filter yields the elements for which the function want returns true, and all errors.
func Filter[T any](seq iter.Seq2[T, error], want func(*T) bool) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for v, err := range seq {
			if err == nil && !want(&v) {
				continue
			}
			if !yield(v, err) {
				return
			}
		}
	}
}

// ChangedTrailer is a trailer of a private POST /add. It has the paths in the item of the files that changed while they
// were read, each with a leading slash, escaped as in a query, and separated by spaces.
// They become part of what the version signs.
const ChangedTrailer = "Pinfold-Changed"
