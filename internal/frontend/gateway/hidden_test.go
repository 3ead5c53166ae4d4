package gateway

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// hiddenTree is a random folder. Each hidden file, and each name below a hidden one, contains "MARK".
type hiddenTree struct {
	*site
	dice   *rand.Rand
	paths  []string
	hidden []cid.Cid
}

var hiddenNames = []string{".MARK", "$RECYCLE.BIN", "System Volume Information", "thumbs.db", "desktop.ini", "#recycle", "@Recycle", "@eaDir", "RECYCLER", "lost+found"}

func (h *hiddenTree) grow(path string, isHidden bool) cid.Cid {
	h.paths = append(h.paths, path)
	mark := map[bool]string{true: "MARK"}[isHidden]
	var c cid.Cid
	switch kind := h.dice.IntN(4); {
	case path == "" || kind < 2 && strings.Count(path, "/") < 3:
		entries := map[string]cid.Cid{mark + "file.txt": h.file(mark + " in " + path)}
		for _, name := range append([]string{"a", "index.html", "index.htm", ".well-known"}, hiddenNames...) {
			if name == ".MARK" || h.dice.IntN(3) == 0 {
				entries[name] = h.grow(path+"/"+name, isHidden || name != ".well-known" && pinset.IsHiddenName(name))
			}
		}
		c = h.sizedFolder(entries)
	case kind == 2:
		targets := []string{".MARK", ".MARK/MARKfile.txt", "../.MARK", "a", "a/.MARK", "file.txt"}
		data, _ := unixfs.SymlinkData(targets[h.dice.IntN(len(targets))])
		return h.store(merkledag.NodeWithData(data))
	default:
		c = h.file(mark + " at " + path)
	}
	if isHidden {
		h.hidden = append(h.hidden, c)
	}
	return c
}

// tells returns a request below a link whose answer has a hidden name or file, or "".
func (h *hiddenTree) tells(link Share) string {
	addresses := []string{}
	for _, path := range h.paths {
		address := strings.TrimSuffix(link.Path, "/") + (&url.URL{Path: path}).EscapedPath()
		addresses = append(addresses, address, address+"/")
	}
	for _, c := range h.hidden {
		addresses = append(addresses, at(c, ""), at(c, "/"))
	}

	handler := h.newHandler(httpserver.Rules{Remote: true})
	for _, address := range addresses {
		for query := range strings.FieldsSeq("x format=raw format=car format=tar format=dag-json album=zip album=file view=.MARK") {
			for _, accept := range []string{"", "text/html"} {
				w := httptest.NewRecorder()
				r := httptest.NewRequest("GET", address+"?"+query, nil)
				r.Header.Set("Accept", accept)
				serveUntilAbort(handler, w, r)
				body := strings.ReplaceAll(w.Body.String(), query, "") // a redirect repeats the request
				for _, name := range append([]string{"MARK"}, hiddenNames...) {
					if strings.Contains(body, name) {
						return fmt.Sprintf("%s with Accept %q tells %q", r.URL, accept, name)
					}
				}
			}
		}
	}
	return ""
}

func TestLinkGivesNoHiddenName(t *testing.T) {
	synctest.Test(t, checkLinksGiveNoHiddenName) // refusals wait for a limit
}

func checkLinksGiveNoHiddenName(t *testing.T) {
	for seed := range tiertest.Seeds[uint64](0, 6) {
		h := &hiddenTree{site: newSite(t, withoutSharePort), dice: rand.New(rand.NewPCG(seed, 0))}
		h.holiday = h.grow("", false)
		h.pins = map[cid.Cid]pinset.Pin{h.holiday: {CID: h.holiday, Name: "holiday", Mode: pinset.Recursive}}

		q := ShareRequest{Path: h.holiday.String()}
		for _, link := range []Share{h.add(q).Shares[0], h.shareLatest(q), h.storedLink(h.holiday, 0)} {
			h.expect(stranger, link.Path+"file.txt", http.StatusOK, " in ")
			if told := h.tells(link); told != "" {
				t.Errorf("seed %d: %s", seed, told)
			}
		}

		q.Hidden = true
		if h.tells(h.add(q).Shares[0]) == "" {
			t.Errorf("seed %d: a link with hidden files gives none", seed)
		}
	}
}

func TestKeySaysWhetherItsLinkGivesHiddenNames(t *testing.T) {
	s := newSite(t)
	root := s.folder(map[string]cid.Cid{".git": s.private, ".well-known": s.holiday})
	s.pins[root] = pinset.Pin{CID: root, Name: "site", Mode: pinset.Recursive}
	store := func(r record, key cid.Cid) string {
		op, _ := records.Set(s.ownID(r, key), r)
		_, _ = s.Commit(t.Context(), op)
		return fixedPrefix + key.String()
	}

	r := record{Root: recordID(root), Data: recordID(root), Name: "site", Dir: true}
	for _, text := range []string{storedKeyText, r.keyText()} {
		key := r.keyWith(text, make([]byte, saltSize))
		s.expect(stranger, store(r, key)+"/.well-known/beach.txt", 200, "sand")
		s.expect(stranger, store(r, key)+"/.git", 404, "")

		widened := r
		widened.Hidden = true
		s.expect(stranger, store(widened, key)+"/.git", 404, notServed)
	}
	s.expect(stranger, s.share(root.String()+"/.git", 0).Path, 200, "tax return")
}
