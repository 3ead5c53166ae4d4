package overview

import (
	"slices"

	"github.com/pinfold/pinfold/internal/health"
)

// tips has the codes of the notes that a healthy cluster can have, the most important first.
var tips = []string{"key-not-saved", "serves-strangers", "no-receiver", "only-admin", "ipfs-hash-on-read"}

// maxTips is few, because people who get a long list of notes stop reading them.
const maxTips = 2

// withFewTips leaves out the tips that wait until the user has followed an earlier one.
func withFewTips(all []health.Finding) []health.Finding {
	found := slices.DeleteFunc(slices.Clone(tips), func(code string) bool {
		return !slices.ContainsFunc(all, func(f health.Finding) bool { return f.Code == code })
	})
	waiting := found[min(len(found), maxTips):]
	return slices.DeleteFunc(all, func(f health.Finding) bool { return slices.Contains(waiting, f.Code) })
}
