//go:build secondtier

package web_test

import (
	"bytes"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// photo returns an image that shows the sky above the sea.
func photo() string {
	p := image.NewRGBA(image.Rect(0, 0, 640, 420))
	for y := range 420 {
		for x := range 640 {
			c := color.RGBA{uint8(255 - y/3), uint8(200 - y/4), uint8(150 + y/5), 255}
			if y > 280 {
				c = color.RGBA{20, uint8(60 + y/6), uint8(90 + (x+y*7)%40), 255}
			}
			p.Set(x, y, c)
		}
	}

	var out bytes.Buffer
	_ = png.Encode(&out, p)
	return out.String()
}

// withFiles returns an archive in which some items have data.
func withFiles() (a *archive, folder, text string) {
	a = troubled()
	folder = a.items[1].Pin.CID.String()
	text = a.add("notes.txt", 30, a.items[3].Pin.Created).Pin.CID.String()
	a.files = map[string]string{
		folder + "/IMG_2043.png": photo(), folder + "/letter.txt": "Dear <b>Minka</b>", folder + "/page.html": "<script>alert(1)</script>",
		folder + "/Minka on the windowsill, first day after the operation, with Oma’s hand.jpg": "x", text: "Milk, bread\u202e\n",
	}
	return a, folder, text
}

func TestItem(t *testing.T) {
	a, folder, text := withFiles()
	b := open(t, a, "/web/items/"+folder, desktop)
	b.sees("Waits for attic, offline since")
	b.sees("Who has it 2 of 3")
	b.await("document.querySelector('.tiles img').naturalWidth === 320")
	b.press("letter.txt 17 B")
	b.sees("Dear <b>Minka</b>")
	b.press("Next file")
	b.sees("There is no preview for this kind of file")
	if strings.Contains(b.text("main"), "alert(1)") {
		t.Error("the page shows the content of an HTML file")
	}

	var single string
	a.change(func() {
		single = a.add("IMG_2043.png", 30, a.items[3].Pin.Created).Pin.CID.String()
		a.files[single] = photo()
	})
	b.do(chromedp.Navigate(b.address + "/web/items/" + single))
	b.await("document.querySelector('.preview img').naturalWidth === 640")
	b.views("item")
	b.resize(phone)
	b.press("Enlarge IMG_2043.png")
	b.await("document.querySelector('#enlarged img').clientWidth === 1000")
	b.accessible()
	b.picture("item-enlarged")
	b.press("Close IMG_2043.png")
	b.await("!document.querySelector('#enlarged').open")
	b.do(chromedp.Navigate(b.address + "/web/items/" + text))
	b.sees("Milk, bread")
}

func TestDownload(t *testing.T) {
	a, folder, text := withFiles()
	failed := a.items[10].Pin.CID.String()
	token := testCID("token").String()
	a.files[token] = otherData
	b := open(t, a, "/web/items", desktop)
	for _, row := range []struct{ query, name, content string }{
		{"cid=" + token, token + ".car", otherData},
		{"cid=" + text + "&cid=" + token, token + ".car", otherData},
		{"cid=" + text, `filename=notes.txt`, "Milk, bread"},
		{"cid=" + folder + "/letter.txt", `filename=letter.txt`, "Dear <b>Minka</b>"},
		{"cid=" + folder, `.zip`, "Lake house, summer 2019 🌊/letter.txt"},
		{"cid=" + text + "&cid=" + text, `"notes.txt and 1 more.zip"`, "notes (2).txt"},
		{"cid=" + failed + "&cid=" + text, `"House papers and 1 more.zip"`, "House papers: no member has"},
		{"cid=" + failed, "null", "No member has “House papers” now."},
	} {
		got := eval[string](b, fmt.Sprintf("fetch(prefix + '/web/download?%s').then(async r => r.headers.get('Content-Disposition') + await r.text())", row.query))
		if !strings.Contains(got, row.name) || !strings.Contains(got, row.content) {
			t.Errorf("%s: %.300q, want %s with %s", row.query, got, row.name, row.content)
		}
	}

	b.do(chromedp.Navigate(b.address + "/web/items/" + failed))
	if offered := eval[bool](b, "document.querySelector('a[href*=download]') !== null"); offered {
		t.Error("the page offers to download an item that nobody has")
	}
	b.expectError("503")
}

func TestDownloadWhatExistsOfAnIncompleteFolder(t *testing.T) {
	a, folder, _ := withFiles()
	a.items[1].Holders = nil
	open(t, a, "/web/items/"+folder, desktop).sees("Download what exists")
}

func TestChangeAndRemoveItem(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/web/items/"+a.items[10].Pin.CID.String(), phone)
	b.press("Change")
	b.enter("input[name=name]", "House papers 🏠")
	b.choose("select[name=copies]", "One")
	b.accessible()
	b.picture("item-change")
	b.press("Save")
	b.sees("Saved")
	b.sees("House papers 🏠")
	a.change(func() {
		if got := strings.Join(a.requests, "\n"); !strings.Contains(got, "replication-min=-1") {
			t.Errorf("the number of copies has not changed: %s", got)
		}
	})

	b.press("Copy CID")
	b.sees("Copied")
	b.press("Remove")
	b.press("Keep it")
	b.press("Remove")
	b.press("Remove for everyone")
	b.sees("Removed House papers 🏠")
	b.sees("1 to 11 of 11")
}

func TestChangeItemWithoutName(t *testing.T) {
	a := harbourStreet()
	a.items[0].Pin.Name = ""
	a.items[1].Pin.Owner = "sailing-club"
	b := open(t, a, "/web/items/"+a.items[0].Pin.CID.String(), desktop)
	b.press("Change")
	b.press("Save")
	b.sees("Saved")
	if name := a.items[0].Pin.Name; name != "" {
		t.Errorf("the item has got the name %q", name)
	}

	b.do(chromedp.Navigate(b.address + "/web/items/" + a.items[1].Pin.CID.String()))
	b.await("!document.querySelector('[data-open=change]')")

	// A page that is out of date still has the form.
	answer := eval[string](b, "fetch(location.href, { method: 'POST', body: new URLSearchParams({ form: 'change', name: 'Sea' }) }).then(r => r.status + '')")
	if answer != "422" {
		t.Errorf("the change of an item that a token owns has the status %s", answer)
	}
	b.expectError("422")
}
