package httpapi

import (
	"context"
	"io"
	"iter"
	"net/http"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/pinner"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/pinset"
)

// Daemon contains what the endpoints of ipfs-cluster, uploads and downloads need. The methods
// are those of the packages cluster, status and members, and are documented there.
//
// The kind of an error (see pinset.Kind) decides the HTTP status of the response. When the
// client disconnects, the API stops reading a sequence.
type Daemon interface {
	// Pins
	CheckPinset() error
	PinOf(ctx context.Context, c cid.Cid, owner string) (pinset.Pin, error)
	// MeasuredSize returns the size of a DAG in bytes that a member has published, or 0.
	MeasuredSize(ctx context.Context, c cid.Cid) (uint64, error)
	Pins(ctx context.Context) iter.Seq2[pinset.Pin, error]
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	Export(ctx context.Context, begin func(e pinset.Export, signature []byte) error, pin func(pinset.Pin) error) (e pinset.Export, signature []byte, err error)
	Import(ctx context.Context, lines iter.Seq2[pinset.ImportLine, error], o pinset.ImportOptions) (pinset.Import, error)

	// Copies. If local is true, the results cover only this peer.
	Status(ctx context.Context, c cid.Cid, local bool) (pinset.Summary, error)
	StatusAll(ctx context.Context, local bool) iter.Seq2[pinset.Summary, error]
	Recover(ctx context.Context, c cid.Cid) (pinset.Summary, error)
	RecoverAll(ctx context.Context) error

	// Allocation
	Allocate(p pinset.Pin) []peer.ID
	Replication() pinset.Replication

	// Data. Paths have the form /ipfs/CID/name/name.
	Add(ctx context.Context, dir files.Directory, opts pinset.AddOptions, template pinset.Pin) iter.Seq2[pinset.Added, error]
	AddCARs(ctx context.Context, dir files.Directory, opts pinset.AddOptions, template pinset.Pin) iter.Seq2[pinset.Added, error]
	AddToFolder(ctx context.Context, by api.Caller, at api.FolderAdd, dir files.Directory) (api.NewVersion, error)
	Open(ctx context.Context, path string) (files.Node, error)
	Preview(ctx context.Context, path string) (files.Node, error)
	List(ctx context.Context, path string) iter.Seq2[pinset.Link, error]
	OpenEntry(ctx context.Context, path string, k cid.Cid) (files.Node, error)
	ListEntry(ctx context.Context, path string, k cid.Cid) iter.Seq2[pinset.Link, error]
	Stat(ctx context.Context, path string) (pinset.Link, error)
	PinsOf(ctx context.Context, k cid.Cid) ([]pinset.Pin, error)
	Resolve(ctx context.Context, path string) (cid.Cid, error)
	ResolveName(ctx context.Context, path string) (string, error) // turns /ipns/NAME/name into such a path
	// ResolveKept does not wait for a search, and returns the CID of the address's alias instead.
	ResolveKept(ctx context.Context, at pinset.Address) (cid.Cid, error)
	BlockLinks(ctx context.Context, path string) iter.Seq2[pinset.Link, error]
	OpenCAR(ctx context.Context, path string) (io.ReadCloser, error)
	DialOrigins(ctx context.Context, origins []string)
	GC(ctx context.Context) iter.Seq2[cid.Cid, error]
	RepoStat(ctx context.Context) (pinset.RepoStat, error)
	Work() *progress.Board
	Verify(ctx context.Context) iter.Seq2[cid.Cid, error]

	// Members
	Self(ctx context.Context) pinset.Peer
	Peers(ctx context.Context) iter.Seq2[pinset.Peer, error]
	KnownPeers(ctx context.Context) []pinset.Peer
	IsMember(id peer.ID) bool
	Agreement(ctx context.Context) (pinset.Agreement, error)
	Remove(ctx context.Context, id peer.ID, force bool) error

	// This peer
	Health(ctx context.Context) (api.Health, error)
	Faults() []health.Finding // the problems because of which this peer cannot work; quicker than Health
	Bandwidth() map[string]pinset.Bandwidth
}

// Pinner writes pins and waits for their copies; see package pinner.
type Pinner interface {
	Pin(ctx context.Context, r pinner.Request) (pinner.Result, error)
	Replace(ctx context.Context, r pinner.Request, goal pinner.Goal) (pinner.Result, error)
	Find(ctx context.Context, means pinner.Means, k cid.Cid, owner string) (pinset.Pin, error)
	Remove(ctx context.Context, by api.Caller, means pinner.Means, r pinset.Removal) (pinset.Pin, pinset.ChangeID, error)
	Wait(ctx context.Context, of pinner.Result, goal pinner.Goal, report func(pinner.Progress) error) error
}

// Web is the web page. It answers all requests for / and for paths below /web.
type Web interface {
	http.Handler
	StripPrefix(*http.Request) *http.Request // removes the secret prefix that the paths of a session have
	Session(*http.Request) (token string)    // returns "" if the browser is not logged in
	LoginLinks(context.Context) []string     // the rights of a link depend on api.CallerOf
}
