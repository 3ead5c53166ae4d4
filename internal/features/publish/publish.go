// Package publish keeps the list of pins under an IPNS name, so that any IPFS node can read it,
// and a group that has lost all its state can import it again.
//
// Each admin publishes under its peer ID. There is no shared key, because an evicted member would
// keep it. Readers get the steward's name, and package listname leads them on if the steward stops.
// Each version is an ordinary pin on all members, and carries its IPNS record, so every member can
// keep the names alive.
package publish

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/boxo/ipns"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/internal/features/publish/listname"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the components that a Publisher uses.
type Config struct {
	Clock wait.Clock

	Key     identity.Key
	Store   ds.Datastore // remembers whether this peer publishes; a writer must not be able to switch that on
	Feed    members.Feed // tells when the admins change
	Cluster Cluster
	Node    Node
	Names   ipfsclient.Namer
	Contact func() []string                                         // the addresses at which volunteers check in
	Reader  func(ctx context.Context, root cid.Cid) ipld.DAGService // see fetch.Fetcher.Reader

	Volunteers Volunteers
}

// Cluster contains methods of package cluster.
type Cluster interface {
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	ExportPublished(ctx context.Context, public cluster.PublicView, head func(e pinset.Export, signature []byte) error, pin func(pinset.Pin) error) (pinset.Export, []byte, error)
	MeasuredSize(ctx context.Context, k cid.Cid) (uint64, error)
	Adopt(ctx context.Context, template pinset.Pin, roots ...pinset.Added) error
	ChangePins(ctx context.Context, pins []pinset.Pin, edit func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool)) error
}

// Node is this peer's IPFS node; see package ipfsclient.
type Node interface {
	LocalBlock(ctx context.Context, c cid.Cid) ([]byte, error)
	DAGSize(ctx context.Context, c cid.Cid, mode pinset.Mode) (pinset.Progress, error)
	ImportBlocks(ctx context.Context, source batch.Source, opts ipfsclient.ImportOptions) error
}

// Publisher publishes this peer's state, and announces the names of all admins. It is safe for
// concurrent use.
type Publisher struct {
	cfg     Config
	self    peer.ID
	members *members.Members
	reader  *exportdag.Reader
	writing sync.Mutex // held while a version is made or removed

	mu          sync.Mutex
	failed      error             // why this peer could not publish last time, or nil
	unannounced map[peer.ID]error // why the name of each admin could not be announced last time
}

// New returns a Publisher. Call Run to keep the names alive.
func New(ms *members.Members, cfg Config) *Publisher {
	return &Publisher{cfg: cfg, self: cfg.Key.ID(), members: ms, reader: exportdag.NewReader(cfg.Reader), unannounced: map[peer.ID]error{}}
}

const (
	firstRound  = time.Minute     // time from the start until the first round, in which the node finds the DHT
	retryRound  = 5 * time.Minute // time between two rounds after an error, and between two looks at the addresses
	nameTimeout = 2 * time.Minute // timeout for announcing or resolving a name
)

func activeKey() ds.Key { return ds.NewKey("/publish/active") }

// Run publishes changes and announces the names once an hour, until ctx ends. New admins and
// addresses do not wait for that.
func (pb *Publisher) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()

	wake := make(chan struct{}, 1)
	tasks.Go(func() { pb.watchAdmins(ctx, wake) })
	tasks.Go(func() { pb.watchContact(ctx, wake) })

	return wait.Loop{Delay: firstRound, Wake: wake}.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		if err := errors.Join(pb.publishIfActive(ctx), pb.announceAll(ctx)); err != nil {
			return retryRound, err
		}
		return time.Hour, nil
	})
}

func (pb *Publisher) watchAdmins(ctx context.Context, wake chan struct{}) {
	for before := pb.members.Authority(); ; {
		if _, err := pb.cfg.Feed.Next(ctx); err != nil {
			return
		}

		now := pb.members.Authority()
		isClosed := before.Policy().Public && !now.Policy().Public
		if isClosed || now.Steward() != before.Steward() || !slices.Equal(now.Admins(), before.Admins()) {
			wait.Signal(wake)
		}
		before = now
	}
}

func (pb *Publisher) watchContact(ctx context.Context, wake chan struct{}) {
	var before []string
	for wait.Sleep(ctx, retryRound) == nil {
		if active, _ := pb.cfg.Store.Has(ctx, activeKey()); !active { // the next round reports an error
			continue
		}

		now := pb.cfg.Contact()
		if !slices.Equal(now, before) {
			wait.Signal(wake)
		}
		before = now
	}
}

func (pb *Publisher) publishIfActive(ctx context.Context) error {
	pb.writing.Lock()
	defer pb.writing.Unlock()
	active, err := pb.cfg.Store.Has(ctx, activeKey())
	if active {
		_, err = pb.publish(ctx, false)
	}
	pb.setFailed(err)
	return err
}

func (pb *Publisher) setFailed(err error) {
	pb.mu.Lock()
	defer pb.mu.Unlock()
	pb.failed = err
}

// StartPublishing publishes the state now, and again when it has changed. The error is
// KindForbidden unless this peer is an admin, and KindConflict unless the cluster is public.
func (pb *Publisher) StartPublishing(ctx context.Context) (Published, error) {
	pb.writing.Lock()
	defer pb.writing.Unlock()
	p, err := pb.publish(ctx, true)
	if err == nil {
		err = errors.Join(pb.cfg.Store.Put(ctx, activeKey(), []byte{1}), pb.cfg.Store.Sync(ctx, activeKey()))
	}
	if err != nil {
		return Published{}, err
	}
	pb.setFailed(nil)
	_ = pb.announce(ctx, pb.self, p) // describe reports the error, and Run tries again

	publishers, err := pb.publishers(ctx)
	return pb.describe(pb.self, p, publishers), err
}

// StopPublishing lets this peer's versions expire, so that the members stop announcing its name.
func (pb *Publisher) StopPublishing(ctx context.Context) error {
	pb.writing.Lock()
	defer pb.writing.Unlock()
	if err := errors.Join(pb.cfg.Store.Delete(ctx, activeKey()), pb.cfg.Volunteers.Stop(ctx), pb.cfg.Store.Sync(ctx, activeKey())); err != nil {
		return err
	}

	pb.mu.Lock()
	pb.failed = nil
	delete(pb.unannounced, pb.self)
	pb.mu.Unlock()
	all, err := pb.versions(ctx)
	if err != nil {
		return err
	}
	return pb.retire(ctx, all[pb.self])
}

// versions returns the versions of each present or former admin that are not about to expire, the newest last.
func (pb *Publisher) versions(ctx context.Context) (map[peer.ID][]pinset.Pin, error) {
	all := map[peer.ID][]pinset.Pin{}
	for _, id := range pb.members.Authority().EverMembers() {
		list, err := pb.pinsOf(ctx, id)
		if err != nil {
			return nil, err
		}

		list = slices.DeleteFunc(list, func(p pinset.Pin) bool { return !isSignedBy(id, p) })
		slices.SortFunc(list, pinset.CompareVersions)
		if len(list) > 0 {
			all[id] = list
		}
	}
	return all, nil
}

// pinsOf returns the pins that claim to be versions of an admin, and are not about to expire.
func (pb *Publisher) pinsOf(ctx context.Context, admin peer.ID) (out []pinset.Pin, err error) {
	for p, err := range pb.cfg.Cluster.QueryPins(ctx, pinset.PinQuery{Owner: pinset.StateOwner + admin.String(), Owned: true}) {
		if err != nil {
			return nil, err
		}
		if p.ExpireAt.IsZero() {
			out = append(out, p)
		}
	}
	return out, nil
}

// isSignedBy reports whether an admin has signed the CID and the sequence number of a version, even
// if the record has ended. Any writer can make a pin with the owner of the admin's versions.
func isSignedBy(admin peer.ID, version pinset.Pin) bool {
	record, err := ipns.UnmarshalRecord(version.Noted().Record)
	if err != nil {
		return false
	}
	if err := ipns.ValidateWithName(record, ipns.NameFromPeer(admin)); err != nil && !errors.Is(err, ipns.ErrExpiredRecord) {
		return false
	}
	seq, seqErr := record.Sequence()
	value, err := record.Value()
	return seqErr == nil && err == nil && seq == version.Number && value.String() == "/ipfs/"+version.CID.String()
}

func (pb *Publisher) announceAll(ctx context.Context) error {
	if !pb.members.Authority().Policy().Public {
		return nil
	}
	all, err := pb.versions(ctx)
	if err != nil {
		return err
	}

	var g errgroup.Group
	for id, list := range all {
		g.Go(func() error { return pb.announce(ctx, id, list[len(list)-1]) })
	}
	return g.Wait()
}

// announce puts the IPNS record of a version into the DHT.
func (pb *Publisher) announce(ctx context.Context, admin peer.ID, version pinset.Pin) error {
	ctx, cancel := context.WithTimeout(ctx, nameTimeout)
	defer cancel()
	record, err := recordOf(admin, version)
	if err == nil {
		err = pb.cfg.Names.PutNameRecord(ctx, record.Name, record.Data)
	}
	pb.mu.Lock()
	defer pb.mu.Unlock()
	pb.unannounced[admin] = err
	return err
}

func recordOf(admin peer.ID, version pinset.Pin) (ipfsclient.NameRecord, error) {
	return ipfsclient.CheckNameRecord(ipns.NameFromPeer(admin), version.Noted().Record)
}

// ListPublished returns the newest version of each admin.
func (pb *Publisher) ListPublished(ctx context.Context) ([]Published, error) {
	all, err := pb.versions(ctx)
	if err != nil {
		return nil, err
	}

	publishers, err := pb.publishers(ctx)
	out := []Published{}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		out = append(out, pb.describe(id, all[id][len(all[id])-1], publishers))
	}
	return out, err
}

func (pb *Publisher) describe(admin peer.ID, version pinset.Pin, publishers []peer.ID) Published {
	out := Published{Name: listname.Of(admin), By: pb.members.NameOf(admin), CID: version.CID.String(), At: version.Created}
	out.Pins = version.Noted().Items
	out.Volunteers = version.Noted().Volunteers
	out.Stale = !slices.Contains(publishers, admin)
	out.Share, out.Warning = pb.nameToShare(admin, publishers)

	pb.mu.Lock()
	defer pb.mu.Unlock()
	if err := pb.unannounced[admin]; err != nil {
		out.Error = pinset.Message(err)
	}
	return out
}

// ReadPublished yields the lines of the export at /ipns/NAME, /ipfs/CID or a CID. It does not
// check the export's signatures; an import does.
func (pb *Publisher) ReadPublished(ctx context.Context, path string) iter.Seq2[json.RawMessage, error] {
	path = pinset.ContentPath(path)
	if at, err := pinset.ParseAddress(path); err == nil {
		path = "/ipfs/" + at.String()
	}
	if strings.HasPrefix(path, "/ipns/") && pb.members.Authority().Policy().Isolated {
		return api.Failed[json.RawMessage](pinset.Isolated("look up a name"))
	}

	resolver := listname.Resolver{
		Names: pb.cfg.Names, Now: pb.cfg.Clock.Now,
		Get:   func(ctx context.Context, root cid.Cid) ([]byte, error) { return pb.getter(ctx, root)(root) },
		Fetch: func(ctx context.Context, root cid.Cid) error { return exportdag.Fetch(pb.getter(ctx, root), root) },
	}
	found, err := resolver.Resolve(ctx, listname.Saved{Address: path})
	if kind := pinset.KindOf(err); err != nil && kind != pinset.KindInvalid && kind != pinset.KindConflict {
		err = pinset.Errorf(kind, "%w", err).WithHint("ask a volunteer or a former member to go online. A name ends two days after the last of them has stopped. "+
			"You can also import a list by its CID: a volunteer finds that with %s, and a member in %q, as \"%s\"", pinset.DoPinLs.Elsewhere(), pinset.DoOtherProgram.With("ipfs", "pin", "ls", "--names"), pinName)
	}
	if err != nil {
		return api.Failed[json.RawMessage](err)
	}
	return exportdag.Read(pb.getter(ctx, found.Root), found.Root)
}

// getter fetches the blocks of a list.
func (pb *Publisher) getter(ctx context.Context, root cid.Cid) exportdag.Getter {
	dag := pb.cfg.Reader(ctx, root)
	return func(k cid.Cid) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, nameTimeout)
		defer cancel()
		nd, err := dag.Get(ctx, k)
		if err != nil {
			return nil, pinset.Wrap(pinset.KindOf(err), err, "fetch the published list")
		}
		return nd.RawData(), nil
	}
}

// Health returns the problems of the published list.
func (pb *Publisher) Health() []health.Finding {
	return append(pb.checkOwnList(), pb.checkPublishers()...)
}

// checkOwnList reports that this peer cannot publish, or cannot announce its own name.
func (pb *Publisher) checkOwnList() []health.Finding {
	pb.mu.Lock()
	defer pb.mu.Unlock()
	err := pb.failed
	if err == nil {
		err = pb.unannounced[pb.self]
	}
	if err == nil {
		return nil
	}

	return []health.Finding{kindPublishFailed.Found(nil).Because(err.Error())}
}
