//go:build secondtier

package commands

import (
	"bytes"
	"fmt"
	"image/png"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"golang.org/x/image/font/gofont/goregular"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// archivedSite returns a folder with a website and media.
func archivedSite(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "site")
	if err := os.CopyFS(dir, os.DirFS("testdata/site")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "font.ttf"), goregular.TTF, 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// plays opens a film or a song. It polls from here, because timers do not run in a page without scripts.
func (b browser) plays(address string) {
	b.t.Helper()
	b.open(address)
	var state string
	kubotest.Eventually(b.t, testnettest.Timeout, address+" loads", func() (err error) {
		state, err = b.run(`const v = document.querySelector('video'); return !v ? 'no player' : v.error ? 'error: ' + v.error.message : v.readyState >= 2 ? 'plays' : ''`)
		if err == nil && state == "" {
			err = fmt.Errorf("the player has no data")
		}
		return err
	})
	if state != "plays" {
		b.t.Errorf("%s: the state of the player is %q, want it to play", address, state)
	}
}

// showsRedPage opens a PDF file whose page is red. Scripts cannot look into the browser's viewer.
func (b browser) showsRedPage(address string) {
	b.t.Helper()
	b.open(address)
	kubotest.Eventually(b.t, testnettest.Timeout, address+" is shown", func() error {
		shot, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
		if err != nil {
			return err
		}

		picture, err := png.Decode(bytes.NewReader(shot))
		if err != nil {
			return err
		}

		middle := picture.Bounds().Max.Div(2)
		if red, green, _, _ := picture.At(middle.X, middle.Y).RGBA(); red < 0xf000 || green > 0x1000 {
			return fmt.Errorf("the middle of the window is %v", picture.At(middle.X, middle.Y))
		}
		return nil
	})
}

func (b browser) showsSite(address, broken string) {
	b.t.Helper()
	b.open(address)
	if got, err := b.run("return broken()"); got != broken || err != nil {
		b.t.Errorf("%s: these features do not work: %q (%v), want %q", address, got, err, broken)
	}
}

// attack tries what a hostile website would. It needs the constants secret, film, page, api and proxy.
const attack = `
	const reads = async (url, options) => { try { return (await fetch(url, options)).ok } catch { return false } }
	const looksInto = (w) => { try { return Boolean(w.document) } catch { return false } }
	for (const credentials of ['omit', 'include']) {
		for (const url of [secret, new URL(secret).pathname, secret + '?filename=a.mp4', film, page, api + '/pins']) if (await reads(url, { credentials })) return 'reads ' + url
		if (await reads(proxy + '/api/v0/pin/ls', { method: 'POST', credentials })) return 'reads the proxy'
	}
	const id = secret.split('/').at(-1)
	for (const url of [proxy + '/api/v0/pin/rm?arg=' + id, page + 'web/items/' + id + '/share']) {
		await reads(url, { method: 'POST', mode: 'no-cors', credentials: 'include', body: new URLSearchParams({ days: 0 }) })
		const form = document.body.appendChild(Object.assign(document.createElement('form'), { method: 'post', action: url, innerHTML: '<input name=days value=0>' }))
		const frame = document.body.appendChild(Object.assign(document.createElement('iframe'), { name: form.target = url }))
		await new Promise((done) => { frame.onload = done; form.submit() })
	}
	for (const url of [secret, new URL(secret).pathname, film, page]) {
		const frame = Object.assign(document.createElement('iframe'), { src: url })
		await new Promise((done) => { frame.onload = done; document.body.append(frame) })
		if (looksInto(frame.contentWindow)) return 'looks into a frame with ' + url
	}
	if (origin === new URL(secret).origin) return 'has the origin ' + origin`

func TestGatewayShowsMediaAndWebsitesInChromium(t *testing.T) {
	t.Parallel()

	b := newBrowser(t)
	gateway := "127.0.0.1:" + testnettest.FreePort(t)
	api := "127.0.0.1:" + testnettest.FreePort(t)
	proxy := "127.0.0.1:" + testnettest.FreePort(t)
	p := testnettest.StartPeerWith(t, map[string]string{"gateway.listen": gateway, "api.listen": api, "proxy.listen": proxy})
	add := func(path string) string {
		code, out, errs := p.Run("add", "-rQ", path)
		if code != 0 {
			t.Fatal(errs)
		}
		return "http://" + gateway + "/ipfs/" + strings.TrimSpace(out)
	}

	dir := archivedSite(t)
	site := add(dir)
	inFolder := add(filepath.Dir(dir)) + "/site"
	for _, name := range []string{"film.webm", "film.mp4", "song.mp3", "song.ogg", "song.flac", "song.m4a", "song.wav", "film.mkv", "film.webm"} { // the last one comes from the cache
		b.plays(inFolder + "/" + name)
	}

	b.showsRedPage(inFolder + "/letter.pdf")
	b.showsSite(inFolder+"/", "fetch font module storage")
	b.showsSite(site+"/", "")

	link := p.Output("web", "--no-browser")
	b.open(strings.TrimSpace(link))
	b.sees("2 items")
	page, _ := b.run("return location.href")
	targets := fmt.Sprintf("const secret = %q, film = %q, page = %q, api = %q, proxy = %q\n",
		add("testdata/site/data.json"), add("testdata/site/film.webm"), page, "http://"+api, "http://"+proxy)
	for _, address := range []string{site, inFolder} {
		b.open(address + "/")
		b.check("a hostile website at "+address, targets+attack)
	}

	p.Expect(testnettest.Command{Args: "pin ls", Text: []string{"data.json"}}, testnettest.Command{Args: "share ls", Text: []string{"nothing is shared"}})
	b.open(inFolder + "/index.html?filename=a.mp4") // a page must not get the origin of a film
	b.check("a page in disguise", `if (typeof broken !== 'undefined') return 'its script runs'`)

	shared := p.Output("share", "site")
	site, _, _ = strings.Cut(shared, "/\n")
	b.showsSite(site+"/", "storage")
	b.plays(site + "/film.webm")
}
