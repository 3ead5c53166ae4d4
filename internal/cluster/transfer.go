package cluster

import (
	"bytes"
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// Export passes the pins to writePin, sorted by key, after one call of writeHeader. The
// returned signature proves that no pin is missing.
func (c *Cluster) Export(ctx context.Context, writeHeader func(e pinset.Export, signature []byte) error, writePin func(pinset.Pin) error) (e pinset.Export, signature []byte, err error) {
	return ExportState(ctx, c.state, c.cfg.Key, c.cfg.Clock.Now(), writeHeader, writePin)
}

// ExportState is like Cluster.Export, for a peer that is not running.
func ExportState(ctx context.Context, state State, key identity.Key, now time.Time, writeHeader func(e pinset.Export, signature []byte) error, writePin func(pinset.Pin) error) (e pinset.Export, signature []byte, err error) {
	if e, err = beginExport(ctx, state, key, now); err != nil {
		return e, nil, err
	}
	if e.Records[identity.PolicyKey], err = state.Authority().Policy().Encode(); err != nil {
		return e, nil, err
	}
	for p, err := range api.Filter(state.Pins(ctx, ""), isExported) {
		if err == nil {
			err = pinset.ExportRoles(e.Records, p)
		}
		if err != nil {
			return e, nil, err
		}
	}
	if state.SigningPaused() != nil {
		e.Warning = "the export can lack items: this computer's state was restored, moved or damaged, and has not caught up with another member"
	}

	pins := asExported(ctx, state, api.Filter(state.Pins(ctx, ""), isExported))
	return export(e, key, pins, writeHeader, writePin)
}

// beginExport returns the head of an export, with the records that an import adds.
func beginExport(ctx context.Context, state State, key identity.Key, now time.Time) (pinset.Export, error) {
	if err := state.CheckPinset(); err != nil {
		return pinset.Export{}, err
	}
	records, err := exportedRecords(ctx, state)
	founding := state.Authority().Founding()
	return pinset.Export{Cluster: string(founding.ID()), Name: founding.Name(), By: key.ID(), At: now.UTC().Truncate(time.Second), Records: records}, err
}

// asExported sets Pin.Had, Pin.Uploaded and Pin.Resolution. It adds no sizes, because an import would make a guest's
// number a trusted one.
func asExported(ctx context.Context, state State, pins iter.Seq2[pinset.Pin, error]) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		for p, err := range pins {
			if err == nil {
				p.Uploaded = p.IsUploaded() && !p.WithoutUnlisted().IsUploaded()
				p.Had, err = pinset.EverHad(ctx, state, p.CID, p)
			}
			if err == nil {
				p, err = withResolution(ctx, state, p)
			}
			if !yield(p, err) {
				return
			}
		}
	}
}

// PublicView returns what strangers may see of an export.
type PublicView interface {
	Pin(pinset.Pin) pinset.Pin
	Records(ctx context.Context, all map[string][]byte) (map[string][]byte, error)
}

// ExportPublished is like Export, but for the published list. Its pins contain the sizes that members
// have measured.
func (c *Cluster) ExportPublished(ctx context.Context, public PublicView, writeHeader func(e pinset.Export, signature []byte) error, writePin func(pinset.Pin) error) (e pinset.Export, signature []byte, err error) {
	e, err = beginExport(ctx, c.state, c.cfg.Key, c.cfg.Clock.Now())
	if err == nil {
		e.Records, err = public.Records(ctx, e.Records)
	}
	if err != nil {
		return e, nil, err
	}

	pins := func(yield func(pinset.Pin, error) bool) {
		for p, err := range asExported(ctx, c.state, api.Filter(c.state.SizedPins(ctx, ""), isPublished)) {
			if !yield(public.Pin(p), err) {
				return
			}
		}
	}
	return export(e, c.cfg.Key, pins, writeHeader, writePin)
}

// MeasuredSize returns the size of a DAG that a member has published, or 0.
func (c *Cluster) MeasuredSize(ctx context.Context, k cid.Cid) (uint64, error) {
	return c.state.Size(ctx, k)
}

// rowLinks is the prefix of the records that say which rows of a list belong together.
const rowLinks = pinset.RecordPrefix + "rowlink/"

// exportedPrefixes contains the prefixes of the records that an export carries.
var exportedPrefixes = slices.Concat(countedPrefixes, []string{rowLinks, item.ChoiceRecords.Prefix()}, item.RecordPrefixes)

// countedPrefixes contains those of the sources and the rules; see pinset.Import.Records.
var countedPrefixes = []string{pinset.RecordPrefix + "follow/", pinset.RecordPrefix + "rule/"}

func hasAnyPrefix(key string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

func isExported(p *pinset.Pin) bool { return p.Type().Exported() }

func isPublished(p *pinset.Pin) bool { return p.Type().Published() }

func exportedRecords(ctx context.Context, state State) (map[string][]byte, error) {
	all := map[string][]byte{}
	for _, prefix := range exportedPrefixes {
		entries, err := state.Records(ctx, prefix)
		if err != nil {
			return nil, err
		}
		maps.Copy(all, entries)
	}
	return all, nil
}

func export(e pinset.Export, key identity.Key, pins iter.Seq2[pinset.Pin, error], writeHeader func(pinset.Export, []byte) error, writePin func(pinset.Pin) error) (_ pinset.Export, signature []byte, err error) {
	if signature, err = key.Private().Sign(e.Head()); err == nil {
		err = writeHeader(e, signature)
	}
	if err != nil {
		return e, nil, err
	}

	var digest pinset.ExportDigest
	for p, err := range pins {
		if err == nil {
			err = digest.Add(p)
		}
		if err == nil {
			err = writePin(p)
		}
		if err != nil {
			return e, nil, err
		}
	}

	e.Pins, e.Digest = digest.Sum()
	signature, err = key.Private().Sign(e.End())
	return e, signature, err
}

// groupSize is the number of pins that Import reads and commits together.
const groupSize = maxOps

// Import adds the listed pins, and skips invalid lines. It changes existing pins only if
// o.Replace is set. After an error, some pins may have been imported.
//
// Pins from ipfs-cluster stay on the Kubos that have them, as far as a salt can do that. If only some old peers have
// a member, Import stops before the first pin of another one. A dry run finds all of these; see pinset.Move.Check.
func (c *Cluster) Import(ctx context.Context, lines iter.Seq2[pinset.ImportLine, error], o pinset.ImportOptions) (pinset.Import, error) {
	if err := c.members.CheckWriter(); err != nil {
		return pinset.Import{}, err
	}
	if err := c.checkGateway(o.Gateway); err != nil {
		return pinset.Import{}, err
	}

	out := pinset.Import{DryRun: o.DryRun}
	var group []pinset.ImportLine
	var records map[string][]byte
	seen := map[string]bool{}
	hasPublic := false
	var moved *move // nil until a line comes from ipfs-cluster
	for l, err := range lines {
		if err != nil {
			return out, err
		}
		if l.Records != nil {
			records = l.Records
			continue
		}

		isMadeAgain := l.Pin.IsDerived() && isPublished(&l.Pin) // such a line is neither counted nor wrong
		if l.Err != nil || !isMadeAgain {
			out.Lines++
			l.Err = cmp.Or(l.Err, checkNotDerived(l.Pin.Owner))
		}
		if l.Err != nil {
			out.AddBadLine(l.Line, l.Text, l.Err)
			continue
		}

		if l.Foreign && moved == nil {
			if moved, err = c.newMove(ctx, o.OldPeers); err != nil {
				return out, err
			}
		}
		if l.Foreign {
			if unknown := moved.read(l); len(unknown) > 0 && !o.DryRun {
				return out, pinset.UnknownOldPeers(unknown)
			}
		}

		l.Pin = l.Pin.WithExportedRoles(records)
		key := l.Pin.Key()
		if len(group) == groupSize || seen[key] { // importGroup needs different pins, so import the earlier line about this pin first
			if err := c.importGroup(ctx, group, o, moved, &out); err != nil {
				return out, err
			}
			group = nil
			clear(seen)
		}

		if l.Pin.IsPrivate() && !o.DryRun {
			if err := c.cfg.Privacy.NoteImport(ctx); err != nil {
				return out, err
			}
		}

		hasPublic = hasPublic || l.Public
		seen[key] = true
		group = append(group, l)
	}

	if err := c.importGroup(ctx, group, o, moved, &out); err != nil {
		return out, err
	}
	if moved != nil {
		out.Move = moved.result(ctx)
		if policy := c.Replication(); moved.usual.value.Or(policy) != policy {
			out.UsualReplication = moved.usual.value.String()
			out.PolicyReplication = policy.String()
		}
	}
	if exported := records[identity.PolicyKey]; exported != nil {
		out.Policy = membership.ComparePolicy(exported, c.state.Authority().Policy())
	}

	records, err := c.items.WithoutEnded(ctx, records)
	if err == nil {
		err = importRecords(ctx, c.state, records, o, &out)
	}
	if err == nil && hasPublic && !o.DryRun { // fetches of the pins that were there before have asked only members
		err = c.tracker.RestartFetches(ctx)
	}
	return out, err
}

// usualReplication finds the most frequent number of copies. An export of ipfs-cluster does not have its default.
type usualReplication struct {
	counts map[pinset.Replication]int
	value  pinset.Replication
}

func (u *usualReplication) add(r pinset.Replication) {
	if u.counts == nil {
		u.counts = map[pinset.Replication]int{}
	}
	u.counts[r]++
	if u.counts[r] > u.counts[u.value] {
		u.value = r
	}
}

// importRecords adds sources, rules, withdrawals and the links between rows.
func importRecords(ctx context.Context, state State, records map[string][]byte, o pinset.ImportOptions, out *pinset.Import) error {
	existing, err := exportedRecords(ctx, state)
	if err != nil {
		return err
	}

	var ops []pinset.Op
	for key, value := range records {
		isKnownKind := hasAnyPrefix(key, exportedPrefixes)
		oldStays := existing[key] != nil && (!o.Replace || bytes.Equal(existing[key], value))
		if !isKnownKind || len(value) == 0 || oldStays {
			continue
		}
		if hasAnyPrefix(key, countedPrefixes) {
			out.Records++
		}
		if !o.DryRun {
			ops = append(ops, pinset.Op{Key: key, Value: value})
		}
	}

	for group := range slices.Chunk(ops, recordsPerCommit) {
		if _, err := state.Commit(ctx, group...); err != nil {
			return err
		}
	}
	return nil
}

// recordsPerCommit is low enough for records of the largest size.
const recordsPerCommit = 32

// importGroup imports several pins at once. No pin may occur twice.
func (c *Cluster) importGroup(ctx context.Context, group []pinset.ImportLine, o pinset.ImportOptions, moved *move, out *pinset.Import) error {
	pins := make([]pinset.Pin, len(group))
	for i, l := range group {
		pins[i] = l.Pin
	}
	records, err := c.importedPaths(ctx, group)
	if err != nil {
		return err
	}
	if o.DryRun {
		records = nil
	}

	var had []cid.Cid // CIDs whose pins may not show that a member has had the data
	_, err = c.changePins(ctx, pins, func(i int, existing []pinset.Pin) (pinset.Op, error) {
		op, err := c.importPin(ctx, group[i], existing, o, moved, out)
		if o.DryRun {
			op = pinset.Op{}
		}

		// The pinset must go on showing that a member has had the data; see pinset.EverHad. A new pin with a
		// measured size shows that by itself. For the others, CommitHad records it.
		showsIt := pins[i].IsMeasured() && !group[i].Foreign && len(existing) == 0
		returns := pinset.PathPins.Includes(&pins[i]) && !o.DryRun // its aliases make it again, but without its size
		if pins[i].Had && (returns || op.Value != nil && !showsIt) {
			had = append(had, pins[i].CID)
		}
		return op, err
	}, records...)
	if err != nil {
		return err
	}
	return c.fetcher.CommitHad(ctx, had...)
}

// importPin checks one line of an import, and counts it in the statistics. It returns the
// change that must be committed, or an empty one.
func (c *Cluster) importPin(ctx context.Context, l pinset.ImportLine, pins []pinset.Pin, o pinset.ImportOptions, moved *move, out *pinset.Import) (op pinset.Op, err error) {
	if l.Pin.IsDerived() { // its aliases or its parent make it again
		return op, nil
	}
	if l.Pin.Expired(c.cfg.Clock.Now()) {
		out.Expired++
		return op, nil
	}
	if !o.Replace {
		l.Pin = c.asImportedItem(l.Pin, pins)
	}

	old, exists := pinBy(pins, l.Pin.Owner)
	if l.Public { // this is no option, so a pin that the import keeps gets it, too
		l.Pin = l.Pin.AsPublic()
		old = old.AsPublic()
	}

	// A pin that the import keeps is written again, which protects it from a concurrent removal; see pinOp.
	unchanged := pinset.Op{Key: old.Key()}
	if exists {
		if unchanged.Value, err = old.AddedBy(c.members.AsAdder()).Encode(); err != nil {
			return op, err
		}
	}

	p := l.Pin.WithoutFormerMembers(c.members.IsMember).AddedBy(c.members.AsAdder())
	if o.Gateway != "" || c.members.Authority().Policy().Isolated { // an isolated cluster imports pins without their gateways
		p.Gateway = o.Gateway
	}
	if l.Foreign && !exists {
		p.Rescued = true
	}
	if p.Uploaded {
		p = p.WithUploaded(true)
	}

	op, checked, err := c.pinOp(p, pins)
	if err == nil && l.Foreign && !exists { // afterwards, because pinOp chooses its own salt for a line without a time
		op.Value, err = moved.place(l, checked, pins).Encode()
	}
	switch {
	case pinset.KindOf(err) == pinset.KindInvalid:
		out.AddBadLine(l.Line, l.Text, err)
		return pinset.Op{}, nil
	case pinset.KindOf(err) == pinset.KindConflict: // keep the existing pin, because it is recursive and the imported one is direct
		out.Kept++
		return unchanged, nil
	case err != nil:
		return op, err
	case exists && bytes.Equal(unchanged.Value, op.Value):
		out.Same++
		return op, nil
	case exists && !o.Replace, exists && c.checkMaker(ctx, old, op) != nil: // the latter is another member's backup
		out.Kept++
		return unchanged, nil
	case exists:
		out.Changed++
	default:
		out.Added++
	}

	out.Dropped += uint64(len(l.Pin.Include) - len(p.Include))
	return op, nil
}
