//go:build secondtier

package web_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/tiertest/keytest"
)

// pictures is a directory for screenshots. To update those in the documentation:
//
//	go test -tags secondtier ./internal/frontend/web -run Screenshots -pictures ../../../docs/pictures
var pictures = flag.String("pictures", "", "write screenshots of the web page into this `directory`")

// browser returns the context of a running Chromium that all tests share.
func browser(t *testing.T) context.Context {
	t.Helper()
	path := tiertest.Chromium(t)

	startBrowser.Do(func() {
		options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.Flag("disable-quic", true))
		options = append(options, chromedp.NoSandbox) // root and many containers have none, and the browser opens only our pages

		ctx, stop := chromedp.NewExecAllocator(context.Background(), options...)
		chromium, closeBrowser = chromedp.NewContext(ctx)
		closeBrowser = func() { _ = chromedp.Cancel(chromium); stop() }
		if err := chromedp.Do(chromium); err != nil {
			t.Fatalf("start Chromium: %v", err)
		}
	})
	return chromium
}

var (
	startBrowser sync.Once
	chromium     context.Context
	closeBrowser func()
)

func TestMain(m *testing.M) {
	code := m.Run()
	if closeBrowser != nil {
		closeBrowser()
	}
	os.Exit(code)
}

// tab is a browser tab that is logged in to the web page.
type tab struct {
	t       *testing.T
	ctx     context.Context
	address string // URL of the web page, with the prefix of the session

	mu     sync.Mutex
	errors []string // messages on the browser's console

	flushed chan struct{} // receives a value when listen reads the mark of flushConsole
}

// size is the size of the browser's window, and its colour scheme.
type size struct {
	width, height int64
	dark          bool
}

var (
	desktop = size{1440, 900, true}
	laptop  = size{1280, 800, false}
	phone   = size{390, 844, false}
	sizes   = map[string]size{"desktop": {1440, 900, false}, "desktop-dark": desktop, "phone": phone, "phone-dark": {390, 844, true}}
)

// open opens a page of an archive. All tests use the same tab, one after the other, because
// a new one takes a second. A test can open only one archive. The test fails if the browser
// reports an error.
func open(t *testing.T, a *archive, path string, s size) *tab {
	t.Helper()
	address, page := serve(t, a)
	ctx, cancel := context.WithTimeout(browser(t), 2*tiertest.Hang) // longer than a wait, whose error says what the page shows
	b := &tab{t: t, ctx: ctx, address: address, flushed: make(chan struct{}, 1)}
	t.Cleanup(func() {
		// With an open upload, the browser would ask before it leaves the page.
		_, _ = chromedp.Run(ctx, chromedp.Evaluate[bool]("document.getElementById('album')?.close(), uploads.length = 0, true"))
		_ = chromedp.Do(ctx, chromedp.Navigate(address+"/empty"))
		a.disconnect() // ends requests that the browser keeps open for its history
		cancel()
		b.mu.Lock()
		defer b.mu.Unlock()
		for _, e := range b.errors {
			t.Errorf("console: %s", e)
		}
	})

	b.resize(s)
	messages := chromedp.Console(ctx)
	go b.listen(messages)
	b.do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, network.ClearBrowserCookies, cdp.Empty{})
		return err
	}))
	b.login(page.LoginLinks(throughSocket(t))[0])
	b.do(chromedp.Navigate(b.address + path))
	return b
}

// login gives the browser the cookie that it would get from a link of `pinfold web`.
func (b *tab) login(link string) {
	b.t.Helper()
	r, _ := http.NewRequest(http.MethodGet, link, nil)
	r.Header.Set("User-Agent", "Mozilla/5.0 (X11; Linux x86_64) Chrome/140.0")
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()

	for _, c := range resp.Cookies() {
		b.do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
			_, err := cdp.Call(ctx, t, network.SetCookie, network.SetCookieParams{Name: c.Name, Value: c.Value, URL: b.address, Path: c.Path, HTTPOnly: new(true)})
			return err
		}))
	}
	b.address += strings.TrimSuffix(resp.Header.Get("Location"), "/")
}

// resize changes the size of the window and the colour scheme.
func (b *tab) resize(s size) {
	b.t.Helper()
	scheme := "light"
	if s.dark {
		scheme = "dark"
	}

	mobile := func(m *emulation.SetDeviceMetricsOverrideParams, _ *emulation.SetTouchEmulationEnabledParams) {
		m.Mobile = s.width < 768
	}
	b.do(chromedp.EmulateViewport(s.width, s.height, mobile), chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}})
		return err
	}))
}

// views checks the page in both widths and both colour schemes, and saves a screenshot of each.
func (b *tab) views(name string) {
	b.t.Helper()
	for _, s := range slices.Sorted(maps.Keys(sizes)) {
		b.resize(sizes[s])
		b.accessible()
		b.picture(name + "-" + s)
	}
}

func (b *tab) listen(messages iter.Seq2[chromedp.ConsoleMessage, error]) {
	for m, err := range messages {
		if err != nil {
			return
		}
		if m.Type == "error" || m.IsException() {
			b.mu.Lock()
			b.errors = append(b.errors, m.String())
			b.mu.Unlock()
		} else if strings.Contains(m.String(), consoleMark) {
			b.flushed <- struct{}{}
		}
	}
}

const consoleMark = "end of the messages so far"

// flushConsole waits until listen has read all messages that the browser has written. The page can
// show the result of a request before the message about it has arrived here.
func (b *tab) flushConsole() {
	b.t.Helper()
	eval[bool](b, fmt.Sprintf("console.log(%q), true", consoleMark))
	select {
	case <-b.flushed:
	case <-b.ctx.Done():
		b.t.Fatal("the messages of the console do not arrive")
	}
}

// expectError removes the browser's errors that contain the given text.
func (b *tab) expectError(text string) {
	b.t.Helper()
	b.flushConsole()
	b.mu.Lock()
	defer b.mu.Unlock()
	var left []string
	for _, e := range b.errors {
		if !strings.Contains(e, text) {
			left = append(left, e)
		}
	}
	b.errors = left
}

func (b *tab) do(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, actions...); err != nil {
		b.picture("failed")
		b.t.Fatalf("%v\nthe page shows: %s", err, b.text("body"))
	}
}

// text returns the visible text of an element.
func (b *tab) text(selector string) string {
	return eval[string](b, fmt.Sprintf("document.querySelector(%q)?.innerText ?? ''", selector))
}

// eval returns the value of a JavaScript expression, which may be a promise.
func eval[T any](b *tab, script string) T {
	b.t.Helper()
	v, err := chromedp.Run(b.ctx, chromedp.Evaluate[T](script, func(p *runtime.EvaluateParams) { p.AwaitPromise = new(true) }))
	if err != nil {
		b.t.Errorf("evaluate %s: %v", script[:min(len(script), 200)], err)
	}
	return v
}

// await waits until a JavaScript expression is true.
func (b *tab) await(script string) {
	b.t.Helper()
	for begin := time.Now(); time.Since(begin) < tiertest.Hang; {
		// An early error means that the browser has opened another page in the meantime.
		if _, err := chromedp.Run(b.ctx, chromedp.Poll[bool](script, chromedp.WithPollingTimeout(tiertest.Hang))); err == nil {
			return
		}
	}
	b.picture("failed")
	b.t.Fatalf("this never became true: %s\nthe page shows: %s", script, b.text("body"))
}

// sees waits until the page contains a text.
func (b *tab) sees(text string) {
	b.t.Helper()
	wanted, _ := json.Marshal(strings.Join(strings.Fields(text), " "))
	b.await(fmt.Sprintf(`document.body.innerText.replace(/\s+/g, ' ').includes(%s)`, wanted))
}

// press uses the link, button or checkbox with the given text or label.
func (b *tab) press(text string) {
	b.t.Helper()
	wanted, _ := json.Marshal(strings.Join(strings.Fields(text), " "))
	b.focus(fmt.Sprintf(`[...document.querySelectorAll('a, button, summary, input')].findLast(e => e.checkVisibility() && !e.disabled &&
		(e.innerText.trim() || e.getAttribute('aria-label'))?.replace(/\s+/g, ' ') === %s)`, wanted))
	b.do(keytest.Type(eval[string](b, `document.activeElement.type === 'checkbox' ? ' ' : '\r'`)))
}

// unfold opens the group with the given ID.
func (b *tab) unfold(id string) {
	b.t.Helper()
	b.focus(fmt.Sprintf("document.querySelector('#%s > summary')", id))
	b.do(keytest.Type(kb.Enter))
	b.await(fmt.Sprintf("document.getElementById(%q).open", id))
}

// enter replaces the text in an input field.
func (b *tab) enter(selector, text string) {
	b.t.Helper()
	b.focus(fmt.Sprintf("document.querySelector(%q)", selector))
	b.do(chromedp.KeyEvent("a", chromedp.KeyModifiers(chromedp.ModifierCtrl)), chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, input.InsertText, input.InsertTextParams{Text: text})
		return err
	}))
}

// choose types the beginning of an option's text into a list, which selects the option.
func (b *tab) choose(selector, option string) {
	b.t.Helper()
	b.focus(fmt.Sprintf("document.querySelector(%q)", selector))
	b.do(keytest.Type(option))
}

// focus moves the focus to an element with the tab key. To save time, it begins next to the
// element, because TestKeyboard checks the whole way.
func (b *tab) focus(element string) {
	b.t.Helper()
	b.await("(wanted = " + element + ") != null")
	const reached = "document.activeElement === wanted"
	if eval[bool](b, reached+" || (wanted.focus(), false)") {
		return
	}

	b.do(chromedp.KeyEvent(kb.Tab, chromedp.KeyModifiers(chromedp.ModifierShift)), chromedp.KeyEvent(kb.Tab))
	if !eval[bool](b, reached+" || (wanted.focus(), false)") { // nothing comes before the first control of a dialog
		b.do(chromedp.KeyEvent(kb.Tab), chromedp.KeyEvent(kb.Tab, chromedp.KeyModifiers(chromedp.ModifierShift)))
	}
	if !eval[bool](b, reached) {
		b.t.Fatalf("the tab key does not lead to %s, but to %s", eval[string](b, "wanted.outerHTML"), eval[string](b, "document.activeElement.outerHTML.slice(0, 200)"))
	}
}

// tabTo presses the tab key until the element with the given text or label has the focus,
// and then another key.
func (b *tab) tabTo(text, key string) {
	b.t.Helper()
	for range 100 {
		b.do(keytest.Type("\t"))
		if eval[string](b, "document.activeElement.getAttribute('aria-label') ?? document.activeElement.innerText.trim()") == text {
			b.do(keytest.Type(key))
			return
		}
	}
	b.t.Fatalf("the tab key never leads to %q", text)
}

// accessible reports what axe-core finds serious or critical on the page, and text that is
// wider than the window. The program axe-core finds pages that people with disabilities
// cannot use.
func (b *tab) accessible() {
	b.t.Helper()
	eval[bool](b, `'axe' in window || new Promise(done => {
		const script = document.createElement('script')
		script.src = '/axe.js'
		script.onload = () => done(true)
		document.head.append(script)
	})`)

	for _, f := range eval[[]string](b, `axe.run({ resultTypes: ['violations'], preload: false }).then(r => r.violations.filter(v => v.impact === 'serious' || v.impact === 'critical')
		.map(v => v.help + ': ' + v.nodes.map(n => n.html).slice(0, 3).join(' ')))`) {
		b.t.Errorf("axe: %s", f)
	}

	if wide := eval[int](b, "document.documentElement.scrollWidth - document.documentElement.clientWidth"); wide > 0 {
		b.t.Errorf("the page is %d px wider than the window", wide)
	}
}

// picture saves a screenshot if the flag -pictures is set.
func (b *tab) picture(name string) {
	if *pictures == "" {
		return
	}
	png, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
	if err != nil {
		b.t.Logf("screenshot %s: %v", name, err)
		return
	}
	if err := os.WriteFile(filepath.Join(*pictures, name+".png"), png, 0o644); err != nil {
		b.t.Error(err)
	}
}
