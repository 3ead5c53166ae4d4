// Package listname finds the newest published list of a cluster, starting from any of its names.
// Volunteers and imports use it.
//
// Each admin publishes under its own key, and each list names the steward and the admins. A reader
// saves the name of the steward. While the list there is stale, the admins in it stand in. The
// reader does not save their names, so a steward who returns wins.
package listname

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/boxo/ipns"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

const (
	timeout  = 2 * time.Minute // for one record or block
	parallel = 8               // number of names that are looked up at the same time
	maxNames = 256             // limits the admins of a list, and the lists that a reader remembers
)

// List is what the root block of a published list says about its origin.
type List struct {
	Root      cid.Cid   `json:"root"`
	Publisher peer.ID   `json:"publisher"`
	Record    []byte    `json:"record"` // the signed IPNS record; nil if no key has led to Root
	Cluster   string    `json:"cluster"`
	At        time.Time `json:"at"` // when it was written, but not later than it was first read
	Steward   peer.ID   `json:"steward,omitempty"`
	Admins    []peer.ID `json:"admins"`
}

// Saved is what a reader keeps between two calls of Resolve. At first, it has only Address.
type Saved struct {
	Address string  `json:"address"`           // what the person has given: /ipns/KEY, /ipns/DOMAIN or /ipfs/CID
	First   peer.ID `json:"first,omitempty"`   // the key to which Address has led
	Name    peer.ID `json:"name,omitempty"`    // the key at which the search begins
	Cluster string  `json:"cluster,omitempty"` // ID of the cluster

	// Way has the newest known list under each name on the way. Other readers need their records
	// and root blocks, so a volunteer announces the former and pins the latter.
	Way []List `json:"way,omitempty"`
}

// Found is the list to follow.
type Found struct {
	List
	Saved Saved // for the next call
}

// Resolver reads names and root blocks.
type Resolver struct {
	Names ipfsclient.Namer
	Get   func(ctx context.Context, k cid.Cid) ([]byte, error) // returns a checked block; called concurrently
	Now   func() time.Time

	// Fetch gets all blocks of a list. If it is set, a name stands for the newest of its lists for which
	// that succeeds. Do not save such a result, because the next call would not look for a newer one.
	Fetch func(ctx context.Context, root cid.Cid) error
}

// Of returns the address /ipns/KEY under which a peer publishes.
func Of(id peer.ID) string { return ipns.NameFromPeer(id).AsPath().String() }

// Resolve returns the list to follow. The error is KindConflict if a person must choose a name,
// because this one leads to another cluster, or to admins who exclude each other.
func (r Resolver) Resolve(ctx context.Context, saved Saved) (Found, error) {
	s := &search{Resolver: r, saved: saved, lists: map[peer.ID]List{}, asked: map[peer.ID]error{}}
	for _, l := range saved.Way {
		s.lists[l.Publisher] = l
	}

	l, err := s.begin(ctx)
	if err != nil {
		return Found{}, err
	}
	if saved.Cluster != "" && l.Cluster != saved.Cluster {
		return Found{}, pinset.Errorf(pinset.KindConflict, "%s now leads to the list of another cluster", saved.Address).
			WithHint("ask the people of the archive for its name")
	}
	s.saved.Cluster = l.Cluster
	if l.Record == nil {
		return Found{List: l, Saved: s.saved}, nil
	}

	find := func(names ...peer.ID) map[peer.ID]List { return s.find(ctx, names) }
	l = ofSteward(l, find, r.Now())
	s.saved.Name = l.Publisher

	l, rivals := standIn(l, find, r.Now())
	if rivals != nil {
		return Found{}, pinset.Errorf(pinset.KindConflict, "the archive's steward has stopped publishing, and two of its admins exclude each other: %s and %s", Of(rivals[0]), Of(rivals[1])).
			WithHint("ask the people of the archive which name is right")
	}
	if err := errors.Join(ctx.Err(), s.asked[l.Publisher]); err != nil {
		return Found{}, err
	}

	s.saved.Way = s.way()
	return Found{List: l, Saved: s.saved}, nil
}

// Announce puts the records of the way into the DHT, which forgets them after two days. A node
// refuses a record if it knows a newer one, so an error is no reason for alarm.
func (r Resolver) Announce(ctx context.Context, saved Saved) error {
	var g errgroup.Group
	g.SetLimit(parallel)
	for _, l := range saved.Way {
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			return r.Names.PutNameRecord(ctx, ipns.NameFromPeer(l.Publisher), l.Record)
		})
	}
	return g.Wait()
}

// search is one call of Resolve.
type search struct {
	Resolver
	saved Saved

	mu    sync.Mutex
	lists map[peer.ID]List  // the newest readable list under each name
	asked map[peer.ID]error // the names that were looked up, and why their newest list is not in lists
}

// begin returns the list under the saved name. A domain is looked up each time, because its owner
// can choose another key. If the domain has gone, the saved name stays.
func (s *search) begin(ctx context.Context) (List, error) {
	key, path, err := s.resolveAddress(ctx)
	switch {
	case err != nil && s.saved.Name == "":
		return List{}, err
	case err == nil && key == "":
		return s.read(ctx, path)
	case err == nil && key != s.saved.First:
		s.saved.First = key
		s.saved.Name = key
	}

	s.ask(ctx, s.saved.Name)
	l, ok := s.lists[s.saved.Name]
	if !ok {
		return List{}, s.asked[s.saved.Name]
	}
	return l, nil
}

// resolveAddress returns the last key on the way from the address, or without one, the path /ipfs/CID.
func (s *search) resolveAddress(ctx context.Context) (key peer.ID, path string, err error) {
	if name, err := ipns.NameFromString(strings.TrimSuffix(s.saved.Address, "/")); err == nil {
		return name.Peer(), "", nil
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	to, err := ipfsclient.ResolveName(ctx, s.Names, s.saved.Address)
	if err != nil || to.Record == nil {
		return "", to.Path, err
	}
	return to.Record.Name.Peer(), "", nil
}

// find is a lookup.
func (s *search) find(ctx context.Context, names []peer.ID) map[peer.ID]List {
	var g errgroup.Group
	g.SetLimit(parallel)
	for _, name := range names {
		g.Go(func() error {
			s.ask(ctx, name)
			return nil
		})
	}
	_ = g.Wait() // the functions return no errors

	found := map[peer.ID]List{}
	for _, name := range names {
		if l, ok := s.lists[name]; ok && l.Cluster == s.saved.Cluster {
			found[name] = l
		}
	}
	return found
}

// ask looks up a name, at most once.
func (s *search) ask(ctx context.Context, name peer.ID) {
	s.mu.Lock()
	known := s.lists[name]
	if _, done := s.asked[name]; done || name == "" || len(s.asked) >= maxNames {
		s.mu.Unlock()
		return
	}
	s.asked[name] = nil
	s.mu.Unlock()

	l, err := s.newest(ctx, name, known)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked[name] = err
	if err == nil {
		s.lists[name] = l
	}
}

// newest returns the list under a name. known is the one that the reader has, or zero. It stays
// unless the network has a later record.
func (s *search) newest(ctx context.Context, id peer.ID, known List) (List, error) {
	name := ipns.NameFromPeer(id)
	record, err := s.record(ctx, name)
	if old, invalid := ipfsclient.CheckNameRecord(name, known.Record); invalid == nil && (err != nil || record.Seq <= old.Seq) {
		return known, nil
	}
	if err != nil {
		return List{}, err
	}

	var l List
	if s.Fetch != nil {
		l, err = s.survivor(ctx, rootsIn(record.Data))
	} else {
		l, err = s.read(ctx, record.Value)
	}
	l.Publisher = id
	l.Record = record.Data
	return l, err
}

func (s *search) record(ctx context.Context, name ipns.Name) (ipfsclient.NameRecord, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	data, err := s.Names.NameRecord(ctx, name)
	if err != nil {
		return ipfsclient.NameRecord{}, err
	}
	return ipfsclient.CheckNameRecord(name, data)
}

// read fetches the root block at /ipfs/CID.
func (s *search) read(ctx context.Context, path string) (List, error) {
	k, err := cid.Decode(strings.Trim(strings.TrimPrefix(path, "/ipfs/"), "/"))
	if err != nil {
		return List{}, pinset.Invalid("%s is not a published list", path)
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	root, err := exportdag.ReadRoot(func(k cid.Cid) ([]byte, error) { return s.Get(ctx, k) }, k)
	if err != nil {
		return List{}, err
	}

	var head pinset.Export
	if json.Unmarshal(root.Head, &head) != nil || head.Cluster == "" || len(root.Admins) > maxNames {
		return List{}, pinset.Invalid("%s is not a published list", path)
	}

	l := List{Root: k, Publisher: head.By, Cluster: head.Cluster, At: head.At, Steward: root.Steward, Admins: root.Admins}
	if now := s.Now(); l.At.After(now) { // otherwise nobody would stand in for a publisher whose clock was wrong
		l.At = now
	}
	return l, nil
}

// way returns the lists of the cluster that the reader knows now, the newest first.
func (s *search) way() []List {
	way := slices.Collect(maps.Values(s.lists))
	way = slices.DeleteFunc(way, func(l List) bool { return l.Cluster != s.saved.Cluster })
	slices.SortFunc(way, func(a, b List) int {
		return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Publisher, b.Publisher))
	})
	return way[:min(len(way), maxNames)]
}
