//go:build secondtier

package keytest

import (
	"context"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// Type presses keys one after the other. Like a real keyboard, it sends a key and its character
// together. chromedp.KeyEvent sends them apart, so Enter can open a dialog and then press a button in it.
func Type(keys string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		for _, key := range keys {
			events := kb.Encode(key)
			down, up := events[0], events[len(events)-1]
			if char := events[1]; char.Type == kb.KeyChar {
				down.Text = char.Text
				down.UnmodifiedText = char.UnmodifiedText
			}

			for _, event := range []*input.DispatchKeyEventParams{down, up} {
				if _, err := cdp.Call(ctx, t, input.DispatchKeyEvent, *event); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
