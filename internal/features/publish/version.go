package publish

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"iter"
	"time"

	"github.com/ipfs/boxo/ipns"
	"github.com/ipfs/boxo/path"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/internal/features/publish/listname"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

const (
	pinName    = "published state"
	keep       = 10                         // number of versions that stay
	recordLife = 100 * 365 * 24 * time.Hour // validity of an IPNS record, which must outlive its publisher

	// renewAfter is the age at which a version is replaced without a change, to show that its
	// publisher is alive. It must be well below listname.StaleAfter.
	renewAfter = 23 * time.Hour

	allMembers = 1000 // number of copies; with pinset.Everywhere, each offline member would make the pin unsafe
)

// publish makes a new version, unless today's is still true. It returns the newest version.
// New reports of volunteers alone make a version only if a person has asked for one, or if they
// cover twice as much, or a further tenth of the archive.
// pb.writing must be held.
func (pb *Publisher) publish(ctx context.Context, asked bool) (pinset.Pin, error) {
	self := pb.self
	if err := pb.mayPublish(); err != nil {
		return pinset.Pin{}, cmp.Or(pb.cfg.Volunteers.Stop(ctx), err)
	}

	all, err := pb.versions(ctx)
	if err != nil {
		return pinset.Pin{}, err
	}

	var last pinset.Pin
	if own := all[self]; len(own) > 0 {
		last = own[len(own)-1]
	}

	end, contents, err := pb.measure(ctx)
	if err != nil {
		return last, err
	}

	sums, page, err := pb.summarise(ctx, contents)
	if err != nil {
		return last, err
	}

	authority := pb.members.Authority()
	about := exportdag.About{Steward: authority.Steward(), Admins: authority.Admins(), Contact: pb.cfg.Contact(), Units: contents.Units}
	digest := sha256.Sum256(fmt.Appendf(nil, "%x %v %v", end.Digest, end.Records, about))
	next := pinset.Pin{
		Owner: pinset.StateOwner + self.String(), Name: pinName, Replication: pinset.Replication{Min: 1, Max: allMembers},
		Notes: &pinset.Notes{Digest: hex.EncodeToString(digest[:]), Items: end.Pins, Volunteers: sums},
	}

	shown := last.Noted().Volunteers
	hasNews := asked && sums != shown || sums.Once > shown.Once+min(shown.Once, sums.Bytes/10)
	hasChanged := hasNews || last.Noted().Digest != next.Noted().Digest
	if !hasChanged && pb.cfg.Clock.Now().Sub(last.Created).Abs() < renewAfter {
		return last, pb.cfg.Volunteers.Serve(ctx, last.CID, contents)
	}

	about.Page = page
	if next, err = pb.addVersion(ctx, next, last, about); err != nil {
		return last, err
	}
	if err := pb.cfg.Volunteers.Serve(ctx, next.CID, contents); err != nil {
		return next, err
	}
	return next, pb.retire(ctx, all[self][:max(0, len(all[self])+1-keep)])
}

func (pb *Publisher) mayPublish() error {
	if err := pb.members.CheckAdmin(pb.self); err != nil {
		return err
	}
	if pb.members.Authority().Policy().Isolated {
		return pinset.Isolated("publish its list of items")
	}
	if !pb.members.Authority().Policy().Public {
		return pinset.Errorf(pinset.KindConflict, "only a public cluster can publish its list of items").
			WithHint("open the cluster with %q, or save the list in a file: %s", pinset.DoPolicySet.With("public=true"), pinset.DoStateExport.With("FILE"))
	}
	return nil
}

// measure returns the last line and the contents that a new version would have.
func (pb *Publisher) measure(ctx context.Context) (pinset.Export, exportdag.Contents, error) {
	var lines []exportdag.Line
	end, _, err := pb.cfg.Cluster.ExportPublished(ctx, publicView{pb.cfg.Cluster.QueryPins}, func(pinset.Export, []byte) error { return nil }, func(p pinset.Pin) error {
		lines = append(lines, exportdag.LineOf(p))
		return nil
	})
	if err != nil {
		return end, exportdag.Contents{}, err
	}

	contents, err := pb.reader.Measure(ctx, lines, func(k cid.Cid) (uint64, error) { return pb.cfg.Cluster.MeasuredSize(ctx, k) })
	return end, contents, err
}

// addVersion stores and pins the present state. last is the previous version, or zero.
func (pb *Publisher) addVersion(ctx context.Context, next, last pinset.Pin, about exportdag.About) (_ pinset.Pin, err error) {
	if next.CID, err = pb.store(ctx, last.CID, about); err != nil {
		return next, fmt.Errorf("store the published list: %w", err)
	}
	next.Created, next.PlacementKey = pb.cfg.Clock.Now().UTC().Truncate(time.Second), allocation.PlacementKeyOf(next)
	if last.CID.Defined() {
		next.PlacementKey = allocation.PlacementKeyOf(last)
	}

	next.Item = pinset.ItemIDFor(next.Owner)
	next.Number = max(last.Number+1, uint64(next.Created.Unix())) // the time keeps the numbers rising after the state was lost
	record, err := ipns.NewRecord(pb.cfg.Key.Private(), path.FromCid(next.CID), next.Number, next.Created.Add(recordLife), ipns.DefaultRecordTTL, listname.WithEarlier(last.Noted().Record))
	if err != nil {
		return next, err
	}

	signed, err := ipns.MarshalRecord(record)
	if err != nil {
		return next, err
	}

	next = next.WithNotes(func(n *pinset.Notes) { n.Record = signed })
	return next, pb.cfg.Cluster.Adopt(ctx, next, pinset.Added{CID: next.CID})
}

// store writes the blocks of the present state to the IPFS node, except the chunks that the
// previous version has there.
func (pb *Publisher) store(ctx context.Context, previous cid.Cid, about exportdag.About) (root cid.Cid, err error) {
	stored := map[cid.Cid]bool{}
	parent := ""
	if previous.Defined() {
		parent = previous.String()
		if _, err := pb.cfg.Node.DAGSize(ctx, previous, pinset.Recursive); err == nil {
			_, chunks, _ := exportdag.Index(func(k cid.Cid) ([]byte, error) { return pb.cfg.Node.LocalBlock(ctx, k) }, previous) // after an error, all chunks are written
			for _, k := range chunks {
				stored[k] = true
			}
		}
	}

	err = pb.cfg.Node.ImportBlocks(ctx, func(put func(blocks.Block) error) (err error) {
		root, err = exportdag.Write(pb.lines(ctx), about, parent, func(b blocks.Block) error {
			if stored[b.Cid()] {
				return nil
			}
			return put(b)
		})
		return err
	}, ipfsclient.ImportOptions{})
	return root, err
}

// lines yields the JSON lines of an export.
func (pb *Publisher) lines(ctx context.Context) iter.Seq2[[]byte, error] {
	return api.ExportLines(func(writeHeader func(pinset.Export, []byte) error, writePin func(pinset.Pin) error) (pinset.Export, []byte, error) {
		return pb.cfg.Cluster.ExportPublished(ctx, publicView{pb.cfg.Cluster.QueryPins}, writeHeader, writePin)
	})
}

// retire lets versions expire in an hour, in which their readers can finish.
func (pb *Publisher) retire(ctx context.Context, versions []pinset.Pin) error {
	return pb.cfg.Cluster.ChangePins(ctx, versions, func(_ int, p pinset.Pin, exists bool) (pinset.Pin, bool) {
		p.ExpireAt = pb.cfg.Clock.Now().Add(time.Hour)
		return p, exists
	})
}

// About returns the members, and the inputs of the allocation, for a private export.
func (pb *Publisher) About(context.Context) (about exportdag.About, err error) {
	type entry struct {
		Key   string `json:"key"`
		Value []byte `json:"value"`
	}
	a := pb.members.Authority()
	var evidence []entry
	for _, e := range a.Evidence() {
		evidence = append(evidence, entry{e.Key, e.Value})
	}

	policy, err := a.Policy().Encode()
	if err != nil {
		return about, err
	}
	if about.Members, err = json.Marshal(map[string]any{"founding": a.Founding().Marshal(), "evidence": evidence}); err != nil {
		return about, err
	}

	view := pb.members.Reports().View().Digest()
	about.Allocations, err = json.Marshal(map[string]any{"algo": a.Policy().Algo, "policy": policy, "view": hex.EncodeToString(view[:])})
	return about, err
}
