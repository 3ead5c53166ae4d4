//go:build secondtier

package commands

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// browser is a Chromium for which all host names lead to this computer.
type browser struct {
	t   *testing.T
	ctx context.Context
}

func newBrowser(t *testing.T) browser {
	t.Helper()
	chromium := tiertest.Chromium(t)

	ctx, cancel := context.WithTimeout(context.Background(), 2*testnettest.Timeout) // longer than a wait, whose error says what the page shows
	ctx, stop := chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(chromium), chromedp.NoSandbox,
		chromedp.Flag("ignore-certificate-errors", true), chromedp.Flag("no-proxy-server", true), chromedp.Flag("host-resolver-rules", "MAP * 127.0.0.1"))...)
	ctx, _ = chromedp.NewContext(ctx)
	t.Cleanup(func() { _ = chromedp.Cancel(ctx); stop(); cancel() })
	return browser{t, ctx}
}

func (b browser) open(address string) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, chromedp.Navigate(address)); err != nil {
		b.t.Fatalf("open %s: %v", address, err)
	}
}

// run returns the text that a script returns. The script may use await.
func (b browser) run(script string) (string, error) {
	return chromedp.Run(b.ctx, chromedp.Evaluate[string]("(async () => {"+script+"})()", func(p *runtime.EvaluateParams) { p.AwaitPromise = new(true) }))
}

// check fails the test if a script returns a text.
func (b browser) check(what, script string) {
	b.t.Helper()
	if problem, err := b.run(script + "\nreturn ''"); problem != "" || err != nil {
		b.t.Fatalf("%s: the script returns %q, %v; want nothing", what, problem, err)
	}
}

func (b browser) sees(text string) {
	b.t.Helper()
	kubotest.Eventually(b.t, testnettest.Timeout, "the page shows "+text, func() error {
		shown, err := b.run("return document.readyState === 'complete' ? document.body.innerText : ''")
		if err == nil && !strings.Contains(testnettest.Unwrap(shown), testnettest.Unwrap(text)) {
			err = fmt.Errorf("it shows %q", shown)
		}
		return err
	})
}

// visitAllPages follows all links, and reports those that fail or lack the prefix.
const visitAllPages = `
	const todo = new Set([prefix + '/'])
	for (const path of todo) {
		const response = await fetch(path)
		if (!response.ok) return path + ': ' + response.status
		if (!response.headers.get('Content-Type').startsWith('text/html')) continue
		for (const element of new DOMParser().parseFromString(await response.text(), 'text/html').querySelectorAll('*')) {
			for (const { name, value } of element.attributes) {
				if (!value.startsWith('/') || name === 'value' || name === 'placeholder') continue
				if (!value.startsWith(prefix + '/')) return path + ' has ' + name + '=' + value
				if (value.startsWith(prefix + '/web/follow')) continue // it leads to all folders of this computer
				if (name === 'href' || name === 'src') todo.add(value.split('#')[0])
			}
		}
	}
	if (todo.size < 15) return 'only these pages: ' + [...todo]`

func testPageBehindNginx(t *testing.T, p testnettest.Peer, public string) {
	b := newBrowser(t)
	b.open(public)
	b.sees("Log in")
	link := p.Output("web", "--no-browser")
	if !strings.HasPrefix(link, public+"/web/login?") {
		t.Fatalf("pinfold web prints %s", link)
	}

	b.open(strings.TrimSpace(link))
	b.sees("The cluster is empty")
	b.check("the address", `if (!location.href.startsWith('`+public+`/session/')) return location.href`)

	p.Expect(testnettest.Command{Args: "pin add bafkqablimvwgy3y"})
	b.sees("1 item") // needs the stream of changes

	b.open(public + "/web/add") // the browser remembers its session
	b.sees("Drop files or folders here")
	b.check("upload", `
		const chosen = new DataTransfer(), input = document.getElementById('choose-files')
		chosen.items.add(new File(['through nginx'], 'letter.txt'))
		input.files = chosen.files
		input.dispatchEvent(new Event('change', { bubbles: true }))`)

	kubotest.Eventually(t, testnettest.Timeout, "the upload is pinned", func() error {
		if _, out, _ := p.Run("pin", "ls"); !strings.Contains(out, "letter.txt") {
			return errors.New(out)
		}
		return nil
	})

	b.check("a folder", `
		const canvas = new OffscreenCanvas(8, 8), body = new FormData()
		canvas.getContext('2d').fillRect(0, 0, 8, 8)
		body.append('file', new Blob(['hello']), encodeURIComponent('album/a.txt'))
		const added = await (await fetch(prefix + '/add?stream-channels=false', { method: 'POST', body })).json()
		for (let i = 0; i < 100 && !document.querySelector('[data-item]'); i++) {
			await load(prefix + '/web/items/' + added.at(-1).cid)
			await new Promise(done => setTimeout(done, 100))
		}
		addHere(chosenEntries([new File([await canvas.convertToBlob()], 'b.png')]))`)

	b.sees("2 of 2")
	b.check("a thumbnail", `
		const picture = document.querySelector('.tiles img')
		picture.loading = 'eager'
		await picture.decode()
		if (picture.naturalWidth !== 8) return picture.src + ' is ' + picture.naturalWidth + ' pixels wide'`)

	b.check("links", visitAllPages)

	b.open(public + "/web/computer")
	b.sees("Log out")
	session, _ := b.run("return location.href.replace('/web/computer', '')")
	b.check("a form", `
		const response = await load(prefix + '/web/computer/pause', { method: 'POST', body: new URLSearchParams() })
		if (response.status !== 200 || response.url !== '`+session+`/web/computer') return response.status + ' ' + response.url`)

	// A page on another host of the same site gets the cookie sent along, and here it even knows the secret prefix.
	b.open(strings.Replace(public, "://", "://evil.", 1) + "/version")
	b.check("a hostile page", `await fetch('`+session+`/pins/bafkqaa3cmfsa', { method: 'POST', mode: 'no-cors', credentials: 'include' })`)
	if out := p.Output("--json", "pin", "ls"); strings.Contains(out, "bafkqaa3cmfsa") || !strings.Contains(out, "bafkqablimvwgy3y") {
		t.Errorf("pins after the visit of a hostile page: %s", out)
	}

	b.open(session + "/web/computer")
	b.check("log out", `document.querySelector('form[action$="/web/logout"] button').click()`)
	b.sees("To get a new login link") // the next address would otherwise cancel the request
	b.open(session + "/")
	b.sees("To get a new login link")
}
