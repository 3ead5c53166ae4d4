package publish

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/features/rules"
	"github.com/pinfold/pinfold/pinset"
)

// This file decides what strangers see. Each function copies a fixed list of fields, so a new field
// stays private until somebody adds it here, and to Shown.

// Shown names all that a published list contains. People read it before they publish.
func Shown() []string {
	return []string{
		"each item's CID, name, metadata, size, dates, versions and IPFS paths",
		"each item's owner, which is the name of its token, link, list or source",
		"how items are kept: mode, copies, tags, priority, parts, and what is missing",
		"which rows of a list link to others",
		"the sources' names, kinds, IPNS names and schedules, and the rules",
		"the cluster's name and ID, and the IDs of its steward and admins",
		"how many volunteers there are, and how much they report",
		"this computer's public IP addresses, its relays, and some public IPFS nodes",
	}
}

// publicLock replaces the reason why a pin is locked, which is a free text about a member's computer.
const publicLock = "much was gone from the source"

func publicPin(p pinset.Pin) pinset.Pin {
	public := pinset.Pin{
		CID: p.CID, Owner: p.Owner, Name: p.Name, Metadata: p.Metadata, Size: p.Size, Created: p.Created, ExpireAt: p.ExpireAt,
		Item: p.Item, Number: p.Number, Seen: p.Seen,
		Address: p.Address, AlsoAt: p.AlsoAt, Resolution: p.Resolution, Linked: p.Linked,
		Mode: p.Mode, Replication: p.Replication, Tags: p.Tags, Priority: p.Priority, Salt: p.Salt, PlacementKey: p.PlacementKey,
		Split: p.Split, Raid: p.Raid, Scale: p.Scale, Parts: p.Parts, Manifest: p.Manifest, PartSet: p.PartSet,
		Rescued: p.Rescued, Had: p.Had,
	}
	if p.Notes == nil {
		return public
	}
	return public.WithNotes(func(n *pinset.Notes) { *n = publicNotes(*p.Notes) })
}

func publicNotes(n pinset.Notes) pinset.Notes {
	public := pinset.Notes{
		From: n.From, ReplacedBy: n.ReplacedBy, Parent: n.Parent, Kept: n.Kept,
		Compared: n.Compared, Loss: n.Loss, Damaged: n.Damaged, Ends: n.Ends, Earlier: n.Earlier, IPNS: n.IPNS, Record: n.Record,
	}
	public.Locked = n.Locked
	if n.Locked != "" && n.Locked != follow.HasShrunk {
		public.Locked = publicLock
	}
	return public
}

// publicOptions are the options of a source that are published.
var publicOptions = []string{"replication", "replication-min", "replication-max", "tags", "priority", "split", "raid"}

func publicSource(d follow.Definition) follow.Definition {
	options := maps.Clone(d.Options)
	maps.DeleteFunc(options, func(name, _ string) bool {
		return !slices.Contains(publicOptions, name) && !strings.HasPrefix(name, "meta-")
	})
	return follow.Definition{Source: d.Source, Keep: d.Keep, Hold: d.Hold, Every: d.Every, Schedule: d.Schedule, Options: options}
}

func publicRule(r rules.Rule) rules.Rule {
	return rules.Rule{Name: r.Name, Smaller: r.Smaller, Larger: r.Larger, Younger: r.Younger, Reads: r.Reads, Min: r.Min, Max: r.Max}
}

func publicPair(r lists.PairRecord) lists.PairRecord {
	return lists.PairRecord{Row: r.Row, Link: r.Link, Field: r.Field}
}

// publicView implements cluster.PublicView.
type publicView struct {
	pins func(context.Context, pinset.PinQuery) iter.Seq2[pinset.Pin, error]
}

func (publicView) Pin(p pinset.Pin) pinset.Pin { return publicPin(p) }

func (v publicView) Records(ctx context.Context, all map[string][]byte) (map[string][]byte, error) {
	pairs := lists.PairRecords.Decode(all)
	if err := v.dropRemovedRows(ctx, pairs); err != nil {
		return nil, err
	}

	public := map[string][]byte{}
	return public, errors.Join(
		addRecords(public, follow.Records, follow.Records.Decode(all), publicSource),
		addRecords(public, rules.Records, rules.Records.Decode(all), publicRule),
		addRecords(public, lists.PairRecords, pairs, publicPair),
	)
}

// dropRemovedRows deletes the pairs that would show a CID which no list has any more.
func (v publicView) dropRemovedRows(ctx context.Context, pairs map[string]lists.PairRecord) error {
	if len(pairs) == 0 {
		return nil
	}
	listed := map[cid.Cid]bool{}
	for p, err := range v.pins(ctx, pinset.PinQuery{}) {
		if err != nil {
			return err
		}
		if p.Type().Purpose == pinset.PurposeList {
			listed[pinset.V1(p.CID)] = true
		}
	}

	isListed := func(binary []byte) bool {
		k, err := cid.Cast(binary)
		return err == nil && listed[pinset.V1(k)]
	}
	maps.DeleteFunc(pairs, func(_ string, r lists.PairRecord) bool { return !isListed(r.Row) || !isListed(r.Link) })
	return nil
}

func addRecords[T any](to map[string][]byte, kind pinset.RecordKind[T], byID map[string]T, public func(T) T) error {
	for id, record := range byID {
		op, err := kind.Set(id, public(record))
		if err != nil {
			return err
		}
		to[op.Key] = op.Value
	}
	return nil
}
