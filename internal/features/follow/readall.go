package follow

// A pass usually reads only the files that have changed. Reading all of them can take hours, so it
// says why it has to.

// distrustIndex makes the pass read all files.
func (p *folderPass) distrustIndex(why string) {
	p.last.close()
	p.last = index{}
	p.noteReadingAll(why)
}

// checkIndexHelps says so if the index cannot spare the next import any file.
func (p *folderPass) checkIndexHelps(split bool) {
	switch {
	case len(p.last.Files) == 0: // whoever has emptied it has said why
	case p.last.Split != split:
		p.noteReadingAll("only one of the last version and the new one is kept in parts")
	case split && !p.last.Recorded:
		p.noteReadingAll("the IPFS node is set to put small blocks into their CIDs")
	case p.stale.count() >= maxStale:
		p.noteReadingAll("several files have changed although their dates and sizes have not")
	}
}

// checkIndexHasHelped says so if an import has found no file that the index knows.
func (p *folderPass) checkIndexHasHelped() {
	const worthSaying = 20 // fewer files can all have changed
	if len(p.last.Files) > worthSaying && !p.hasSpared.Load() {
		p.noteReadingAll("each file has another name, date, ctime or inode")
	}
}

// noteReadingAll records the first reason of a pass. A folder's first version needs none.
func (p *folderPass) noteReadingAll(why string) {
	if len(p.versions) == 0 || p.observed().readsAll != "" {
		return
	}
	p.cfg.Log.Info("a scan of a folder has to read all files again", "source", p.name, "why", why)
	p.observe(p.watcher, func(o *observation) { o.readsAll = "the latest scan has to read all files again, because " + why })
}
