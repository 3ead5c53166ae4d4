package follow

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

// Kubo keeps its `ipfs files` without a pin. They become a second source, of the kind KindMFS.

// mfsRoot returns the root of the mutable file system of the source's node.
func (s source) mfsRoot(ctx context.Context) (cid.Cid, error) {
	node, closeNode, err := s.openNode()
	if err != nil {
		return cid.Undef, err
	}
	defer func() { _ = closeNode() }()

	withFiles, ok := node.(interface {
		MFSRoot(context.Context) (cid.Cid, error)
	})
	if !ok {
		return cid.Undef, pinset.Errorf(pinset.KindRefused, "the IPFS node of this computer has no mutable file system")
	}
	return withFiles.MFSRoot(ctx)
}

// noteFiles finds out whether a followed node has `ipfs files`.
func (s source) noteFiles(ctx context.Context) (hasFiles bool) {
	root, err := s.mfsRoot(ctx)
	hasFiles = err == nil && !isEmpty(root)
	s.observe(s.watcher, func(o *observation) { o.hasFiles = hasFiles })
	return hasFiles
}

// omitsFiles reports whether a node has `ipfs files` that no source keeps, and about which the user has not decided.
func (s source) omitsFiles() bool {
	isItsFiles := func(at location) bool {
		return at.Kind == KindMFS && at.Path == "/" && at.API == s.at.Path && !at.Unpinned.Defined()
	}
	return s.observed().hasFiles && !s.at.NoFiles && !slices.ContainsFunc(slices.Collect(maps.Values(s.local.all())), isItsFiles)
}

func (s source) omittedFilesNote() health.Finding {
	return kindOmitsFiles.Found(health.Args{"source": s.name}).About(s.name).
		WithCure(pinset.Advise("to keep them, too: %s\nWith --files=false, this note ends", pinset.DoFollowAdd.With("--files", shell.Quote(s.nodeText()))))
}

// followFiles follows the `ipfs files` of a node, with the same options for copies. It does nothing while there are none.
func (s source) followFiles(ctx context.Context, r SourceRequest) (name string, err error) {
	if !s.observed().hasFiles {
		return "", nil
	}
	const suffix = "-files"
	added, err := s.AddSource(ctx, SourceRequest{Source: "mfs:/", Name: shorten(s.name, maxName-len(suffix)) + suffix, api: s.at.Path,
		Auth: s.at.Auth, Options: s.def.Options, Once: r.Once, NewVersion: true})
	if err != nil {
		return "", fmt.Errorf("the pins are followed, but not the ipfs files: %w", err)
	}
	return added.Name, nil
}
