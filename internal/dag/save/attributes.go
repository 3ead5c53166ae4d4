package save

import (
	"cmp"
	"io/fs"
	"runtime"
	"time"
)

// forOthers has the permissions of the group and of everybody else.
const forOthers fs.FileMode = 0o077

// perm returns the permissions of an entry. It leaves out other bits, such as set-user-ID.
func (e entry) perm(usual fs.FileMode) fs.FileMode {
	if e.kept != nil {
		return *e.kept
	}
	return cmp.Or(fs.FileMode(e.Mode).Perm(), usual) &^ e.mask
}

// maskFor returns the permissions that data does not get. What a member has added from files gets exactly what was stored.
func maskFor(isForeign bool) fs.FileMode {
	if isForeign {
		return umask()
	}
	return 0
}

// keep chooses the permissions of an entry that exists as old. Unless it is replaced, it is opened to nobody.
func (s *saver) keep(e *entry, old fs.FileInfo, isReplaced bool) {
	perm, stored := old.Mode().Perm(), fs.FileMode(e.Mode).Perm()
	switch {
	case stored == 0, s.OnlyLacking:
	case isReplaced:
		return
	case s.ownsTarget && e.Dir: // an interrupted run has left it open to its owner
		perm = perm&stored&forOthers | stored&^forOthers
	default:
		perm &= stored | ^forOthers
	}
	e.kept = &perm
}

// prepareDir lets the owner write to a directory, and closes it to the others before it gets a file.
// If it stays open to them, its entries are closed instead.
func (s *saver) prepareDir(e *entry, st fs.FileInfo) {
	if st.Mode()&fs.ModeSticky != 0 && e.kept != nil { // such a directory belongs to all users
		e.kept = new(st.Mode().Perm())
	}
	now := e.chmod(st, e.perm(st.Mode().Perm())|0o700).Perm()

	if stored := fs.FileMode(e.Mode); stored != 0 && !s.OnlyLacking && runtime.GOOS != "windows" {
		for _, class := range []fs.FileMode{0o070, 0o007} {
			if mayEnter := class & 0o111; now&mayEnter > stored&mayEnter {
				e.maskBelow |= class
			}
		}
	}
}

// chmod changes the permissions of an entry that exists as st, and returns those that it has then. Many
// disks cannot hold them, and some do not even return an error, so it looks at the result.
func (e entry) chmod(st fs.FileInfo, perm fs.FileMode) fs.FileMode {
	if st.Mode().Perm() == perm {
		return perm
	}
	if e.Dir {
		perm |= st.Mode() & (fs.ModeSetgid | fs.ModeSticky)
	}

	_ = e.dir.Chmod(e.name, perm)
	if now, err := e.dir.Lstat(e.name); err == nil {
		st = now
	}
	return st.Mode().Perm()
}

// restoreAttributes gives a file or directory its permissions and its stored time.
func (s *saver) restoreAttributes(e entry) {
	hasPerm := e.Mode != 0 || e.kept != nil
	if !hasPerm && e.ModTime.IsZero() {
		return
	}
	switch {
	case e.ModTime.IsZero():
	case time.Unix(0, e.ModTime.UnixNano()).Equal(e.ModTime):
		_ = e.dir.Chtimes(e.name, e.ModTime, e.ModTime)
	default: // package os counts nanoseconds in 64 bits, which reach from 1678 to 2262
		_ = setLinkTime(e.dir.Root, e.name, e.ModTime)
	}

	const coarsest = 2 * time.Second // FAT has no finer times
	st, err := e.dir.Lstat(e.name)
	isExact := err == nil && (e.ModTime.IsZero() || st.ModTime().Sub(e.ModTime).Abs() <= coarsest)
	if err == nil && hasPerm && e.chmod(st, e.perm(0)) != e.perm(0) && runtime.GOOS != "windows" {
		isExact = false
	}
	if !isExact {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.Inexact++
	}
}
