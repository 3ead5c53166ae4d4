package cluster

import (
	"context"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Paths keeps the targets and folder pins of addresses with a path; see package paths.
type Paths interface {
	// Written is called after this peer has written pins that have an address.
	Written(ctx context.Context, aliases []pinset.Pin) error
	// Removing is called before this peer removes such a pin.
	Removing(alias pinset.Pin)
}

// rewritePaths tells Config.Paths about the pins with an address among some changes.
func (c *Cluster) rewritePaths(ctx context.Context, written []pinset.Op) error {
	var aliases []pinset.Pin
	for _, op := range written {
		if p, ok := pinset.AddressPinOf(op); ok {
			aliases = append(aliases, p)
		}
	}
	if len(aliases) == 0 {
		return nil
	}
	return c.cfg.Paths.Written(ctx, aliases)
}

// noteRemoval is called before a pin is removed.
func (c *Cluster) noteRemoval(p pinset.Pin) {
	if p.Address != "" {
		c.cfg.Paths.Removing(p)
	}
}

// PinOrTarget is like PinOf, but also finds the target of an owner's aliases.
func (c *Cluster) PinOrTarget(ctx context.Context, k cid.Cid, owner string) (pinset.Pin, error) {
	p, err := c.PinOf(ctx, k, owner)
	if pinset.KindOf(err) == pinset.KindNotFound {
		if target, err := c.state.Pin(ctx, k, pinset.OwnerOfTargets(owner)); err == nil {
			return target, nil
		}
	}
	return p, err
}

// PinsToRemove returns the pins that go in place of p. For a target, these are the aliases that lead to it, because they
// would bring it back. Outside lists, aliases with another name are other items, so it refuses these. It also refuses a folder pin.
func (c *Cluster) PinsToRemove(ctx context.Context, p pinset.Pin) (aliases []pinset.Pin, err error) {
	if !pinset.PathPins.Includes(&p) {
		return []pinset.Pin{p}, nil
	}
	if p.Type().Purpose == pinset.PurposeFolder {
		return nil, pinset.Errorf(pinset.KindConflict, "%s is %s, and goes with the last such path", p.CID, pinset.FolderName)
	}

	for alias, err := range c.state.QueryPins(ctx, pinset.PinQuery{Kind: pinset.AddressPins, Family: pinset.FamilyOf(p.Owner)}) {
		var data cid.Cid
		if err == nil {
			data, err = pinset.DataOf(ctx, c.state, alias.CID)
		}
		switch {
		case err != nil:
			return nil, err
		case !alias.IsAlias() || !pinset.SameCID(data, p.CID):
		case alias.Name != p.Name && alias.Type().Purpose != pinset.PurposeList:
			return nil, pinset.Errorf(pinset.KindConflict, "nothing was removed: several items lead to %s", p.CID).
				WithHint("use the address of the one you mean, as in: %s", pinset.DoPinRm.With(p.Address))
		default:
			aliases = append(aliases, alias)
		}
	}

	if len(aliases) == 0 {
		return nil, pinset.NotPinned(p.CID)
	}
	return aliases, nil
}

func (c *Cluster) unpinAliases(ctx context.Context, target pinset.Pin, r pinset.Removal) (removed pinset.Pin, change pinset.ChangeID, err error) {
	aliases, err := c.PinsToRemove(ctx, target)
	for _, alias := range aliases {
		r.CID = alias.CID
		r.Owner = alias.Owner
		if removed, change, err = c.Unpin(ctx, r); err != nil {
			break
		}
	}
	return removed, change, err
}

// dataPath replaces the CID of an alias at the beginning of a path by its target.
func (c *Cluster) dataPath(ctx context.Context, path string) string {
	root := rootOf(path)
	target, err := pinset.DataOf(ctx, c.state, root)
	if err != nil || target == root { // the read of an alias without a target fails at once
		return path
	}
	return strings.Replace(path, root.String(), target.String(), 1)
}

// withResolution returns a pin as an export has it. A new cluster can then find the target of an alias
// even if its folders are lost.
func withResolution(ctx context.Context, state State, p pinset.Pin) (pinset.Pin, error) {
	if !p.IsAlias() {
		return p, nil
	}
	r, err := pinset.ResolutionOf(ctx, state, p.CID)
	if err != nil || !r.Exists() {
		return p, err
	}

	resolved := p
	resolved.Resolution = &r
	if _, err := resolved.Encode(); err != nil { // it is too large, so the new cluster must read the folders
		return p, nil
	}
	return resolved, nil
}

// importedPaths returns the records that some lines of an import contain. Their aliases need them, so
// they must be committed first.
func (c *Cluster) importedPaths(ctx context.Context, group []pinset.ImportLine) (records []pinset.Op, err error) {
	for _, l := range group {
		var op pinset.Op
		switch p := l.Pin; {
		case p.Type().Purpose == pinset.PurposeTarget && p.Manifest != "":
			op, err = p.SaveLayout()
		case p.IsAlias() && p.Resolution != nil:
			var known pinset.Resolution
			if known, err = pinset.ResolutionOf(ctx, c.state, p.CID); err == nil && !known.Exists() {
				op, err = pinset.Resolutions.Set(pinset.CIDText(p.CID), *p.Resolution)
			}
		}

		if err != nil {
			return nil, err
		}
		if op.Value != nil && len(op.Value) <= pinset.MaxValue {
			records = append(records, op)
		}
	}
	return records, nil
}
