//go:build secondtier

package web_test

import (
	"bytes"
	"fmt"
	"image/png"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"golang.org/x/image/tiff"
)

// os2Bitmap is a BMP file with one red pixel. Browsers can read it, but package thumbnail cannot.
const os2Bitmap = "BM\x1e\x00\x00\x00\x00\x00\x00\x00\x1a\x00\x00\x00\x0c\x00\x00\x00\x01\x00\x01\x00\x01\x00\x18\x00\x00\x00\xff\x00"

// letter is a PDF file with one line of text.
const letter = `%PDF-1.4
1 0 obj <</Type /Catalog /Pages 2 0 R>> endobj
2 0 obj <</Type /Pages /Kids [3 0 R] /Count 1>> endobj
3 0 obj <</Type /Page /Parent 2 0 R /MediaBox [0 0 300 200] /Contents 4 0 R /Resources <</Font <</F <</Type /Font /Subtype /Type1 /BaseFont /Helvetica>>>>>>>> endobj
4 0 obj <</Length 41>> stream
BT /F 24 Tf 40 100 Td (Dear Minka) Tj ET
endstream endobj
trailer <</Root 1 0 R>>
%%EOF`

// withFamilyFiles returns an archive with an item that has files in the formats that families keep.
func withFamilyFiles(t *testing.T) (a *archive, root string) {
	avif, err := os.ReadFile("testdata/red.avif")
	if err != nil {
		t.Fatal(err)
	}

	var scan bytes.Buffer
	sunset, _ := png.Decode(strings.NewReader(photo()))
	_ = tiff.Encode(&scan, sunset, nil)
	a = harbourStreet()
	root = a.items[0].Pin.CID.String()
	a.files = map[string]string{}
	for name, content := range map[string]string{
		"scan.tif": scan.String(), "old.bmp": os2Bitmap, "red.avif": string(avif), "avif.jpg": string(avif), "avif.tiff": string(avif),
		"no end.jpg": strings.TrimSuffix(landscape(1), "\xff\xd9"), "phone.heic": "unknown", "film.mkv": "unknown", "fax.tif": "II*\x00unknown",
		"letter.pdf": letter, "page.pdf": "<!doctype html><script>document.title = 'it runs'</script>",
	} {
		a.files[root+"/"+name] = content
	}
	return a, root
}

func TestPicturesThatFamiliesKeep(t *testing.T) {
	a, root := withFamilyFiles(t)
	b := open(t, a, "/web/items/"+root, desktop)
	for _, name := range []string{"scan.tif", "no end.jpg"} {
		b.await(fmt.Sprintf(`fetch(document.querySelector('.tiles [title=%q] img').src).then(r => r.headers.get('Content-Type') === 'image/jpeg')`, name))
	}

	b.picture("family-folder")
	show := func(name string) { b.do(chromedp.Navigate(b.address + "/web/items/" + root + "?file=" + name)) }
	for _, name := range []string{"old.bmp", "red.avif", "avif.jpg", "avif.tiff", "no end.jpg", "scan.tif"} {
		show(name)
		b.shows(name)
		b.await("document.querySelector('.stage img').checkVisibility() && !document.querySelector('.stage').innerText")
	}

	b.picture("family-scan")
	for name, says := range map[string]string{"phone.heic": "file in this browser", "film.mkv": "file in this browser", "fax.tif": "TIFF file"} {
		show(name)
		b.sees("There is no preview for this kind of " + says)
	}

	var single string
	a.change(func() {
		single = a.add("phone.heic", 30, a.items[0].Pin.Created).Pin.CID.String()
		a.files[single] = "unknown"
	})
	b.do(chromedp.Navigate(b.address + "/web/items/" + single))
	b.sees("There is no preview for this kind of file")
	b.accessible()
}

func TestPictureWithoutAnExtensionHasAPreview(t *testing.T) {
	a, root := withFamilyFiles(t)
	single := a.add("sunset", 30, a.items[0].Pin.Created).Pin.CID.String()
	a.files[single] = photo()
	a.files[root+"/dawn"] = photo()
	a.files[testCID(photo()).String()] = photo() // the page reads the content by the CID that stat reports

	b := open(t, a, "/web/items/"+single, desktop)
	b.await("document.querySelector('button.picture img')?.naturalWidth > 0")

	b.do(chromedp.Navigate(b.address + "/web/items/" + root + "?file=dawn"))
	b.shows("dawn")
	b.await("document.querySelector('.stage img')?.naturalWidth > 0")
}

func TestPDFOpensApartFromThePage(t *testing.T) {
	a, root := withFamilyFiles(t)
	b := open(t, a, "/web/items/"+root+"?file=letter.pdf", desktop)
	b.sees("Open PDF")
	b.accessible()
	b.picture("pdf-button")
	address := eval[string](b, "document.querySelector('.stage a[target=_blank]').href")
	policy := eval[string](b, fmt.Sprintf("fetch(%q).then(r => r.headers.get('X-Content-Type-Options') + ' ' + r.headers.get('Content-Security-Policy'))", address))
	if !strings.HasPrefix(policy, "nosniff sandbox ") {
		t.Errorf("the file comes with %q", policy)
	}

	for _, name := range []string{"page.pdf", "letter.pdf"} {
		b.do(chromedp.Navigate(strings.ReplaceAll(address, "letter.pdf", name)))
		b.await("document.contentType === 'application/pdf'")
		// Chromium makes an empty document of its own, and shows the file in a frame of its viewer.
		if eval[bool](b, "document.scripts.length > 0 || document.title === 'it runs'") {
			t.Errorf("%s runs as a page", name)
		}
	}
}
