package follow

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// Each pass shows its folder to package guard. Only the pass of a request to add the source can end with a question.

// replyOf returns what a request says to the guard about the folder at a path.
func replyOf(r SourceRequest, root string) (guard.Reply, error) {
	mounts, err := guard.MountsBelow(root, r.Mounts)
	return guard.Reply{IsPlain: r.Private != nil && !*r.Private, Mounts: mounts, CanAsk: r.CanAsk, Answer: r.KeptBack}, err
}

// isFirstRun reports whether the item has got nothing from the source's folder so far.
func (s source) isFirstRun(ctx context.Context) (bool, error) {
	if known := s.local.get(s.name); known.Path == s.at.Path && !known.Unpinned.Defined() {
		return false, nil
	}
	it, err := s.item(ctx)
	here := item.ParseFolder(s.at.From)
	return !slices.ContainsFunc(it.Versions, here.HasFed), err
}

// guardRules returns those for the pass.
func (p *folderPass) guardRules(ctx context.Context) (guard.Rules, error) {
	withdrawn, err := p.withdrawals(ctx, p.versions)
	if err != nil {
		return guard.Rules{}, err
	}
	it, err := p.item(ctx)
	if err != nil {
		return guard.Rules{}, err
	}

	job := cluster.Job{
		PrivateAdd: cluster.PrivateAdd{Name: p.itemName(p.versions), Item: it},
		IsPrivate:  p.isPrivate(), IsFirst: p.isFirst, Filter: item.Filter{Content: withdrawn, Paths: withdrawn},
	}
	if p.cfg.Privacy == nil {
		return job.Rules(), nil
	}

	rules, err := p.cfg.Privacy.Rules(ctx, job)
	if err == nil {
		rules.Shared, err = p.cfg.Privacy.Shared(ctx)
	}
	return rules, err
}

// keepBack takes out of the tree what must stay on this computer. It needs the index.
func (p *folderPass) keepBack(ctx context.Context) error {
	var err error
	if p.rules, err = p.guardRules(ctx); err != nil {
		return err
	}

	newest, _ := p.lastVersion(item.FromMembers.Context(ctx)) // a file that stays out must not make the pass wait
	g := folder.Guard{Rules: &p.rules, Reply: p.reply, Newest: newest, Findings: &p.keptBack}
	if p.cfg.Privacy != nil {
		g.Known = p.cfg.Privacy.Known()
	}
	if p.last.Guarded == p.rules.Digest() {
		g.HasPassed = func(at string, now folder.Stamp) bool {
			f, exists := p.last.Files[at]
			return exists && p.tree.HasSameContent(f.Stamp, now)
		}
	}

	findings, err := p.tree.Inspect(ctx, g)
	if err != nil {
		return err
	}
	ruled, err := p.rules.Settle(findings, p.reply)
	p.tree.KeepBack(ruled)
	return err
}

// storeChoices lets the user's next computer go on with the source as it is.
func (p *folderPass) storeChoices(ctx context.Context) error {
	if p.cfg.Privacy == nil {
		return nil
	}
	return p.cfg.Privacy.Choose(ctx, p.itemID(p.versions), p.itemName(p.versions), privacy.Folder{
		Path: p.at.Path, Source: p.name, Ignore: p.at.Ignore, Answers: p.rules.Answers, IsPrivate: p.isPrivate(), HasOwnName: p.name != filepath.Base(p.at.Path),
	})
}

// describeGuard adds to the answer for a new folder what the guard has taken, and what plain items have of a private one.
func (s source) describeGuard(ctx context.Context, d *Source) {
	if s.def.kind() != KindFolder || s.cfg.Privacy == nil {
		return
	}
	versions, _ := s.pins(ctx) // describe has reported an error
	id := s.itemID(versions)

	for _, m := range s.cfg.Privacy.ChoicesOf(id).Answers.Mounts {
		d.Mounts = append(d.Mounts, strings.ToValidUTF8(string(m.Path), "\ufffd"))
	}
	d.Copies = s.cfg.Privacy.DescribeCopies(ctx, id)
}

// isQuestion reports whether a pass has ended because a person must decide.
func (s source) isQuestion(err error) bool {
	return errors.Is(err, pinset.ErrMayBePrivate) && (s.isFirst || s.reply.CanAsk)
}
