package privacy

import (
	"context"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/privacy/sheet"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// sheetFor returns the sheet only for the person at this computer. The errors of a confirmation would reveal it, too.
func (s *Service) sheetFor(ctx context.Context) (sheet.Sheet, error) {
	if !api.CallerOf(ctx).Local {
		return sheet.Sheet{}, pinset.Forbidden("the API never sends the key").WithHint("run %q on the computer where pinfold runs, without --api", pinset.DoKeyPrint)
	}
	return s.keys.drawer.Sheet()
}

func (s *Service) printSheet(ctx context.Context) (Sheet, error) {
	current, err := s.sheetFor(ctx)
	if err != nil {
		return Sheet{}, err
	}

	copies := s.keys.drawer.Copies()
	return Sheet{
		Text: current.Text(), IsSaved: s.keys.existsTwice(),
		Unconfirmed: copies.Unconfirmed(current), IsOutdated: copies.State(current) != sheet.Current,
	}, nil
}

func (s *Service) confirmSheet(ctx context.Context, typed string) error {
	current, err := s.sheetFor(ctx)
	if err != nil {
		return err
	}
	if err := s.keys.drawer.ChangeCopies(func(c *sheet.Copies) error { return c.Confirm(current, typed) }); err != nil {
		return err
	}

	_ = s.Publish(ctx) // the peer repeats this by itself
	return nil
}

// checkSheet says once what a new sheet would add. Without any copy, the state of her items says that.
func (s *Service) checkSheet() []health.Finding {
	copies := s.keys.drawer.Copies()
	if len(copies.Keys) == 0 {
		return nil
	}
	current, err := s.keys.drawer.Sheet()
	if err != nil {
		return nil // printing it reports the error
	}

	kinds := map[sheet.State]*health.Kind{sheet.Unchecked: kindSheetUnchecked, sheet.Outdated: kindSheetOutdated, sheet.OlderKind: kindSheetOlder}
	if kind := kinds[copies.State(current)]; kind != nil {
		return []health.Finding{kind.Found(nil)}
	}
	return nil
}
