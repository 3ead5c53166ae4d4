package tracker

import (
	"github.com/pinfold/pinfold/pinset"
)

// trashHint begins a hint for a user whose data does not fit. It is empty if the trash is.
func (t *Tracker) trashHint() pinset.Todo {
	if bytes := t.account.AfterCollection().Trash; bytes > 0 {
		return pinset.Advise("%s are in the trash, which an admin can empty with %q. Or ", pinset.FormatSize(bytes), pinset.DoTrashEmpty)
	}
	return pinset.Todo{}
}
