package follow

import (
	"context"
	"maps"
	"slices"

	"github.com/pinfold/pinfold/internal/storage/folder"
)

// Nobody watches a pass. So it takes a private entry only if the user has said yes, or the last version has it.
// The questions come when the user adds the folder, also for the second time.

func (s source) strangersRead() bool { return s.cfg.StrangersRead != nil && s.cfg.StrangersRead() }

// mustAskAboutHidden reports whether the source takes hidden files although nobody has said so.
func (s source) mustAskAboutHidden() bool {
	return s.at.hidden() == folder.NoSecrets && !s.at.KeepHidden && !s.isPrivate()
}

// settleHidden returns the source with the user's choices about its private entries. The error wraps
// pinset.ErrSecrets or pinset.ErrHiddenFiles if the request lacks an answer.
func (s source) settleHidden(ctx context.Context, r SourceRequest) (source, error) {
	if s.def.kind() != KindFolder || s.hidden() == folder.AllHidden {
		return s, nil
	}
	versions, err := s.pins(ctx)
	if err != nil {
		return s, err
	}

	p := &folderPass{source: s}
	if p.base, err = s.baseVersion(ctx, versions); err != nil {
		return s, err
	}
	if p.tree, err = s.list(ctx); err != nil {
		return s, ctx.Err() // the pass explains any other error
	}
	last := p.lastWithSecrets(ctx)

	known := s.local.get(s.name)
	isFollowed := known.Kind != "" && !known.Unpinned.Defined()
	if !isFollowed && len(versions) > 0 {
		known = s.former.get(s.name)
	}
	if s.hasNewReader {
		known.Private = nil
	}
	if s.at.Private, err = p.choosePrivate(r, known.Private, last); err != nil {
		return s, err
	}

	p.source = s
	if _, err := p.dropPrivate(last); err != nil || isFollowed || !s.mustAskAboutHidden() {
		return s, err
	}
	return s, p.tree.CheckHidden(s.strangersRead(), last)
}

// choosePrivate returns location.Private after a request.
func (p *folderPass) choosePrivate(r SourceRequest, before map[string]bool, last *folder.Version) (map[string]bool, error) {
	chosen := map[string]bool{}
	if !r.NoSecrets {
		maps.Copy(chosen, before)
	}
	open := slices.DeleteFunc(p.tree.Private(), func(path string) bool { return hasKey(chosen, path) })
	fresh := open
	if lacking, err := last.Lacks(open); err == nil && !r.NoSecrets { // otherwise all count as new
		fresh = lacking
	}
	if len(fresh) > 0 && r.Secrets == nil && !r.NoSecrets {
		return nil, p.tree.PrivateError(fresh, p.isPrivate())
	}

	for _, path := range open {
		chosen[path] = true
	}
	for _, path := range fresh {
		chosen[path] = isOn(r.Secrets) && !r.NoSecrets
	}
	return chosen, nil
}

func hasKey(m map[string]bool, key string) bool {
	_, exists := m[key]
	return exists
}

// dropPrivate leaves out the private entries that the source does not take. It returns those that it takes
// only because the last version has them.
func (p *folderPass) dropPrivate(last *folder.Version) (unasked []string, err error) {
	var declined []string
	for _, path := range p.tree.Private() {
		if isTaken, isChosen := p.at.Private[path]; !isChosen {
			unasked = append(unasked, path)
		} else if !isTaken {
			declined = append(declined, path)
		}
	}

	fresh, err := last.Lacks(unasked)
	p.tree.DropPrivate(append(declined, fresh...))
	return slices.DeleteFunc(unasked, func(path string) bool { return slices.Contains(fresh, path) }), err
}

// dropUnseen leaves out of a pass the hidden entries that the user has not agreed to.
func (p *folderPass) dropUnseen(ctx context.Context) error {
	last := p.lastWithSecrets(ctx)
	unasked, err := p.dropPrivate(last)
	if err != nil {
		return err
	}
	p.observe(p.watcher, func(o *observation) { o.unasked = unasked })

	// Strangers get no hidden file of a folder that has had none so far.
	if p.mustAskAboutHidden() && p.strangersRead() && p.tree.HasHidden() && !p.tree.SharesHiddenWith(last) {
		p.tree.DropHidden()
	}
	return nil
}

// lastWithSecrets returns the version whose secrets need no question. That of a private folder can have had fewer readers.
func (p *folderPass) lastWithSecrets(ctx context.Context) *folder.Version {
	if p.isPrivate() {
		return folder.NoVersion()
	}
	last, _ := p.lastVersion(ctx)
	return last
}
