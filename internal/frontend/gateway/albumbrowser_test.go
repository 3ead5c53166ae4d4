//go:build secondtier

package gateway

import (
	"context"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/tiertest/keytest"
)

var albumPictures = flag.String("pictures", "", "write screenshots of an album into this `directory`")

// albumTab is a tab of Chromium.
type albumTab struct {
	t   *testing.T
	ctx context.Context
}

func newAlbumTab(t *testing.T) albumTab {
	chromium := tiertest.Chromium(t)

	ctx, cancel := context.WithTimeout(context.Background(), 2*tiertest.Hang)
	ctx, stop := chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(chromium), chromedp.NoSandbox)...)
	ctx, _ = chromedp.NewContext(ctx)
	t.Cleanup(func() { _ = chromedp.Cancel(ctx); stop(); cancel() })
	return albumTab{t, ctx}
}

func (b albumTab) do(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, actions...); err != nil {
		b.t.Fatal(err)
	}
}

// text returns the value of a JavaScript expression, which may be a promise.
func (b albumTab) text(script string) (string, error) {
	return chromedp.Run(b.ctx, chromedp.Evaluate[string](script, func(p *runtime.EvaluateParams) { p.AwaitPromise = new(true) }))
}

func (b albumTab) eventually(what string, isTrue func() bool) {
	b.t.Helper()
	for end := time.Now().Add(tiertest.Hang); !isTrue(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			shown, _ := b.text("location.href + '\\n' + document.body.innerText")
			b.t.Fatalf("this never became true: %s\nthe page shows: %s", what, shown)
		}
	}
}

// await waits until the page with a title has loaded, and an expression is true.
func (b albumTab) await(title, script string) {
	b.t.Helper()
	script = fmt.Sprintf("String(document.title === %q && document.readyState === 'complete' && Boolean(%s))", title, script)
	b.eventually(script, func() bool { value, _ := b.text(script); return value == "true" })
}

// press uses the link with a text or label.
func (b albumTab) press(text string) {
	b.t.Helper()
	const find = `[...document.links].find(a => (a.ariaLabel ?? a.querySelector('bdi')?.innerText ?? a.innerText.trim()) === %q).focus(), ''`
	if _, err := b.text(fmt.Sprintf(find, text)); err != nil {
		b.t.Fatalf("press %q: %v", text, err)
	}
	b.do(keytest.Type(kb.Enter))
}

// check reports what axe-core finds serious or critical, and a page that is wider than the window.
func (b albumTab) check(name string) {
	b.t.Helper()
	axe, err := os.ReadFile("../web/testdata/axe.min.js")
	if err != nil {
		b.t.Fatal(err)
	}

	problems, err := b.text(string(axe) + `;axe.run({ resultTypes: ['violations'], preload: false }).then(r =>
		r.violations.filter(v => ['serious', 'critical'].includes(v.impact)).map(v => v.help + ': ' + v.nodes[0].html).join('\n') +
		(document.documentElement.scrollWidth > document.documentElement.clientWidth ? 'the page is wider than the window' : ''))`)
	if problems != "" || err != nil {
		b.t.Errorf("%s: accessibility problems %q, error %v; want none", name, problems, err)
	}
	if *albumPictures != "" {
		png, _ := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
		_ = os.WriteFile(filepath.Join(*albumPictures, name+".png"), png, 0o644)
	}
}

// download presses a link, and returns the file that the browser saves under a name.
func (b albumTab) download(text, name string) (data []byte) {
	b.t.Helper()
	dir := b.t.TempDir()
	b.do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, cdpbrowser.SetDownloadBehavior, cdpbrowser.SetDownloadBehaviorParams{Behavior: "allow", DownloadPath: dir})
		return err
	}))
	b.press(text)
	b.eventually("the browser saves "+name, func() bool { data, _ = os.ReadFile(filepath.Join(dir, name)); return len(data) > 0 })
	return data
}

func TestAlbumInChromium(t *testing.T) {
	b := newAlbumTab(t)
	s := newSite(t)
	film, err := os.ReadFile("testdata/album.webm")
	if err != nil {
		t.Fatal(err)
	}

	const odd = `b: <i>50% &amp; #1?.jpg`
	link, family, _ := s.shareAlbum(map[string]cid.Cid{"a.jpg": s.photo(0), odd: s.photo(255), "c.tif": s.scan(), "d.webm": s.file(string(film)),
		"e.jpg": s.file("no picture"), "letter.pdf": s.file("%PDF-1.4"), "Day #2": s.sizedFolder(map[string]cid.Cid{"diary.txt": s.diary})})
	single := s.share(family.String()+"/Summer/c.tif", 0)
	server := httptest.NewServer(s.newHandler(httpserver.Rules{Remote: true}))
	defer server.Close()

	const showsPicture = "document.querySelector('.stage img').naturalWidth === 240"
	for name, width := range map[string]int64{"desktop": 1440, "phone": 390} {
		b.do(chromedp.EmulateViewport(width, 850), chromedp.Navigate(server.URL+link.Path))
		b.await("Summer", "origin === 'null' && getComputedStyle(document.querySelector('.tiles')).display === 'grid'")
		b.await("Summer", "[...document.images].filter(i => i.naturalWidth === 160).length === 3 && [...document.images].every(i => i.naturalWidth)")
		b.check("album-" + name)
		files := unzip(t, b.download("Download all", "Summer.zip"))
		if files["Summer/Day #2/diary.txt"] != "dear diary" {
			t.Errorf("the ZIP file has %d files, and not the diary", len(files))
		}

		b.press("a.jpg")
		b.await("a.jpg", showsPicture)
		b.do(keytest.Type(kb.ArrowRight))
		b.await(odd, showsPicture)
		b.check("album-viewer-" + name)
		b.press("Next file")
		b.await("c.tif", showsPicture)
		b.press("Next file")
		b.await("d.webm", "document.querySelector('video').videoWidth === 64")
		if !slices.Equal(b.download("Download this file", "d.webm"), film) {
			t.Error("the film has changed")
		}

		b.press("Next file")
		b.await("e.jpg", "document.body.innerText.includes('could not show')")
		b.do(keytest.Type(kb.Escape))
		b.await("Summer", "document.activeElement.title === 'e.jpg'")

		b.press("Day #2")
		b.await("Day #2", "document.links.length === 3")
		b.check("album-folder-" + name)
		b.press("diary.txt")
		b.await("diary.txt", "document.querySelector('pre').innerText === 'dear diary'")
		b.press("Close")
		b.await("Day #2", "true")
		b.press("Summer")
		b.await("Summer", "true")

		b.do(chromedp.Navigate(server.URL + single.Path))
		b.await("c.tif", showsPicture+" && document.links.length === 1")
		b.check("album-single-" + name)
	}
}
