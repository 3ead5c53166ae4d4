package privacy

import (
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The problems that this package reports; see docs/problems.md. They reach other members, and so name no item and no file.
var (
	kindOverruled = health.Declare(health.Kind{
		Code: "choices-overruled", Severity: health.Note,
		Title:  "this data directory had older readers or patterns than the cluster",
		Detail: "it has probably come back from a backup. Your later choices hold",
		Cure:   pinset.Advise("nothing, unless you want the older ones. Then name them again with --readers or --unignore"),
	})
	kindSheetUnchecked = health.Declare(health.Kind{
		Code: "sheet-unchecked", Severity: health.Note,
		Title:  "only six characters of your sheet were checked",
		Detail: "an error in the others can lose your private items. A new sheet also makes you the same member again on a new computer",
		Cure:   pinset.Advise("print a new sheet: %s\nOr type the whole last line of the old one: %s", pinset.DoKeyPrint, pinset.DoKeyPrint.With("--confirm")),
	})

	kindSheetOutdated = health.Declare(health.Kind{
		Code: "sheet-outdated", Severity: health.Note,
		Title:  "your keys, the stewards or the rendezvous key have changed since your sheet",
		Detail: "it still opens what it has opened, but can lack a key, or need an invite",
		Cure:   pinset.Advise("print a new sheet: %s", pinset.DoKeyPrint),
	})

	kindSheetOlder = health.Declare(health.Kind{
		Code: "sheet-older", Severity: health.Info,
		Title:  "your sheet or saved key is of an older kind",
		Detail: "it goes on working. A new sheet also makes you the same member again on a new computer, without an invite",
		Cure:   pinset.Advise("print a new sheet: %s", pinset.DoKeyPrint),
	})

	kindPlainCopies = health.Declare(health.Kind{
		Code: "plain-copies", Severity: health.Note,
		Title:  "a plain item has files of a new private item",
		Detail: "all members can read them there. The private item is safe",
		Cure:   pinset.Advise("to see them, and to take them out: %s", pinset.DoWithdraw),
	})
)

// overruledTime is how long the user is told of that.
const overruledTime = 7 * 24 * time.Hour

// Health returns the problems of this package.
func (s *Service) Health() (found []health.Finding) {
	found = s.checkSheet()

	isRecent := func(c workingCopy) bool { return s.cfg.Clock.Now().Sub(c.Overruled).Abs() < overruledTime }
	if slices.ContainsFunc(s.choices.all(), isRecent) {
		found = append(found, kindOverruled.Found(nil))
	}

	s.copies.mu.Lock()
	defer s.copies.mu.Unlock()
	if s.copies.hasOffers {
		found = append(found, kindPlainCopies.Found(nil))
	}
	return found
}
