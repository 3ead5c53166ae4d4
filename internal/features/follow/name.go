package follow

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/boxo/ipns"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

const (
	resolveTimeout = 3 * time.Minute
	renewInterval  = 4 * time.Hour // how often a watcher announces an IPNS record; the DHT forgets it after two days
)

var errOlderRecord = errors.New("only one with a lower number was found")

// forgetRecords removes the IPNS records from the pins, so that the next pass accepts any valid one.
func (s source) forgetRecords(ctx context.Context) error {
	pins, err := s.pins(ctx)
	if err != nil {
		return err
	}
	var changed []pinset.Pin
	for _, p := range pins {
		if p.Noted().Record != nil {
			changed = append(changed, p.WithNotes(func(n *pinset.Notes) { n.IPNS, n.Record = "", nil }))
		}
	}
	return s.commit(ctx, pins, changed)
}

// readName resolves a name, and keeps its IPNS record alive.
func (s source) readName(ctx context.Context, versions []pinset.Pin) (content, error) {
	lookup, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	names := &bestRecords{Namer: ipfsclient.NamerOf(s.cfg.Node), versions: versions}
	resolved, err := ipfsclient.ResolveName(lookup, names, s.def.Source)
	if err != nil {
		return content{}, err
	}
	if r := resolved.Record; r != nil && isOutdated(*r, versions) {
		return content{}, pinset.Errorf(pinset.KindConflict, "the newest record of /ipns/%s has ended, and %w", r.Name, errOlderRecord).
			WithHint("ask its owner to publish it with a higher number: ipfs name publish --sequence %d --lifetime 8760h CID. If the numbers have begun again, and you trust the record for %s: %s",
				highestSeq(r.Name, versions)+1, resolved.Path, pinset.DoFollowSyncForce.With(shell.Quote(s.name)))
	}

	root, err := s.resolvePath(lookup, resolved.Path)
	if r := resolved.Record; r != nil && (names.nodeIsBehind || s.cfg.Clock.Now().Sub(s.renewed).Abs() >= renewInterval) {
		s.renew(ctx, names, *r)
	}
	return content{root: root, record: resolved.Record, unordered: resolved.Record == nil}, err
}

func (s source) renew(ctx context.Context, names ipfsclient.Namer, r ipfsclient.NameRecord) {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	if err := names.PutNameRecord(ctx, r.Name, r.Data); err != nil {
		s.cfg.Log.Debug("cannot announce an IPNS record, will retry", "source", s.name, "err", err)
		return
	}
	s.renewed = s.cfg.Clock.Now()
}

// resolvePath returns the CID at a path that begins with /ipfs/CID.
func (s source) resolvePath(ctx context.Context, at string) (cid.Cid, error) {
	if root, err := cid.Decode(strings.TrimPrefix(at, "/ipfs/")); err == nil {
		return root, nil
	}
	link, err := s.cfg.Pins.Stat(ctx, at)
	return link.CID, err
}

// bestRecords is a Namer that also knows the records which the members have stored with the
// versions.
type bestRecords struct {
	ipfsclient.Namer
	versions     []pinset.Pin
	nodeIsBehind bool // whether a stored record was better than that of the IPFS node
}

func (b *bestRecords) NameRecord(ctx context.Context, name ipns.Name) ([]byte, error) {
	found, err := b.Namer.NameRecord(ctx, name)
	if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
		return nil, err
	}

	var best ipfsclient.NameRecord
	if err == nil {
		if best, err = ipfsclient.CheckNameRecord(name, found); err != nil {
			return nil, err
		}
	}

	for _, v := range b.versions {
		r, invalid := ipfsclient.CheckNameRecord(name, storedRecord(v, name))
		if invalid == nil && (best.Data == nil || r.Seq > best.Seq || r.Seq == best.Seq && r.Ends.After(best.Ends)) {
			best = r
			err = nil
			b.nodeIsBehind = true
		}
	}
	return best.Data, err
}

// storedRecord returns the record of a name that is stored with a version, or nil.
func storedRecord(v pinset.Pin, name ipns.Name) []byte {
	if v.Noted().IPNS != name.String() {
		return nil
	}
	return v.Noted().Record
}

// isOutdated reports whether a version has a record of the same name with a higher sequence
// number, even one that has ended.
func isOutdated(r ipfsclient.NameRecord, versions []pinset.Pin) bool {
	return highestSeq(r.Name, versions) > r.Seq
}

// highestSeq returns the highest sequence number among the stored records of a name.
func highestSeq(name ipns.Name, versions []pinset.Pin) (highest uint64) {
	for _, v := range versions {
		stored, err := ipns.UnmarshalRecord(storedRecord(v, name))
		if err != nil {
			continue
		}
		if err := ipns.ValidateWithName(stored, name); err != nil && !errors.Is(err, ipns.ErrExpiredRecord) { // any writer can have stored it
			continue
		}
		if seq, err := stored.Sequence(); err == nil {
			highest = max(highest, seq)
		}
	}
	return highest
}

// recordEnd returns when the IPNS record of a version ends, or zero if it has none.
func recordEnd(v pinset.Pin) (end time.Time) {
	if r, err := ipns.UnmarshalRecord(v.Noted().Record); err == nil {
		end, _ = r.Validity()
	}
	return end
}

// readMFS returns what is at the source's path in the mutable file system.
func (s source) readMFS(ctx context.Context, versions []pinset.Pin) (content, error) {
	lookup, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	root, err := s.mfsRoot(lookup)
	if err == nil {
		root, err = s.resolvePath(lookup, path.Join("/ipfs", root.String(), s.at.Path))
	}
	if err != nil || isEmpty(root) || slices.ContainsFunc(versions, func(v pinset.Pin) bool { return isRoot(v, root) }) {
		return content{root: root}, err
	}

	// The MFS can link to data that the node has never fetched. The holders then fetch it.
	if err := s.adopt(ctx, content{root: root}, versions); err != nil && pinset.KindOf(err) != pinset.KindNotFound {
		return content{}, err
	}
	return content{root: root}, nil
}
