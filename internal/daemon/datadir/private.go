package datadir

import (
	"os"
	"regexp"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// create makes the directory, for this user only. Windows ignores the mode: a file gets the access
// list of its folder there, which outside the user's home usually lets everybody in.
func (d Dir) create() error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return d.WriteError("make directory", err)
	}

	list, err := accessList(string(d))
	if err != nil {
		return d.WriteError("read the permissions of", err)
	}
	return d.makePrivate(list, restrictToUser)
}

// allowsAllUsers matches an access list, in Windows' notation SDDL, that allows something to everyone,
// or to all authenticated, local, interactive or domain users. So does a missing list.
var allowsAllUsers = regexp.MustCompile(`\(A;[^)]*;(WD|AU|BU|IU|DU)\)|NO_ACCESS_CONTROL`)

// makePrivate calls restrict if the access list lets all users in. It refuses a folder that is in use
// for something else, because the other users would lose their files in it.
func (d Dir) makePrivate(list string, restrict func(path string) error) error {
	if !allowsAllUsers.MatchString(list) {
		return nil
	}

	entries, _ := os.ReadDir(string(d)) // after an error, restrict fails too
	isOurs := len(entries) == 0 || disk.Exists(d.KeyFile()) || disk.Exists(d.Config())
	if !isOurs {
		return pinset.Invalid("other users can read the files in %s", d).
			WithHint("use a folder of your own inside it: %s", pinset.DoWithDir.With(d.Path("pinfold"), "up"))
	}

	if err := restrict(string(d)); err != nil {
		return d.WriteError("keep other users out of", err)
	}
	return nil
}
