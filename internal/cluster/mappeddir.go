package cluster

import "github.com/ipfs/boxo/files"

// mappedDir has the results of a function in place of its entries. It skips those for which that is nil.
type mappedDir struct {
	files.Directory
	change func(name string, n files.Node) (files.Node, error)
}

func (d mappedDir) Entries() files.DirIterator {
	return &mappedEntries{DirIterator: d.Directory.Entries(), change: d.change}
}

type mappedEntries struct {
	files.DirIterator
	change func(name string, n files.Node) (files.Node, error)
	node   files.Node
	err    error
}

func (e *mappedEntries) Next() bool {
	for e.err == nil && e.DirIterator.Next() {
		if e.node, e.err = e.change(e.Name(), e.DirIterator.Node()); e.node != nil && e.err == nil {
			return true
		}
		_ = e.DirIterator.Node().Close() // it was only read
	}
	return false
}

func (e *mappedEntries) Node() files.Node { return e.node }

func (e *mappedEntries) Err() error {
	if e.err != nil {
		return e.err
	}
	return e.DirIterator.Err()
}

// checkedDir fails at its end if a function does.
type checkedDir struct {
	files.Directory
	check func() error
}

func (d checkedDir) Entries() files.DirIterator {
	return checkedEntries{d.Directory.Entries(), d.check}
}

type checkedEntries struct {
	files.DirIterator
	check func() error
}

func (e checkedEntries) Err() error {
	if err := e.DirIterator.Err(); err != nil {
		return err
	}
	return e.check()
}
