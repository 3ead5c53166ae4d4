//go:build secondtier

package commands

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

var (
	badSizes = []string{"1,500", "plenty", "-1"}
	badNames = []string{" ", strings.Repeat("雪", 190)}
)

// refusedValues has values that pinfold refuses for each field into which a user can type, by the
// names of form and field. A field without values takes any text, or the browser checks it.
var refusedValues = map[string][]string{
	"lend give":             append(badSizes, "1000000000"),
	"alarms notify.webhook": {"no address"},
	"place name":            badNames,
	"place region":          badNames[1:],
	"place household":       badNames[1:],
	"traffic traffic.day":   badSizes,
	"traffic traffic.month": badSizes,
	"dav device":            badNames[:1],
	"pinning app":           badNames[:1],
	"pinning quota":         badSizes,

	"member-change to": badNames,
	"item-change name": badNames,
	"folder-new name":  {" ", "..", "a.txt"},
	"file-rename name": {" ", "b.txt"},
	"share path":       {"missing.txt"},

	"add-address address": {"lake house"},
	"add-address name":    badNames[1:],
	"source-add address":  {"no name"},
	"source-add name":     badNames[1:],

	"rule-add id":      badNames[1:],
	"rule-add name":    nil,
	"rule-add larger":  badSizes,
	"rule-add smaller": badSizes,

	"list-add name":        badNames,
	"list-add addresses":   {"lake house"},
	"list-add origins":     {"no address"},
	"list-add fields":      nil,
	"list-add name-field":  nil,
	"list-against fields":  nil,
	"list-options copies":  {"many", "3..2"},
	"list-options origins": {"no address"},

	"cluster-change name":        badNames,
	"cluster-join invite":        {"no invite"},
	"cluster-join member":        badNames[1:],
	"cluster-join give":          badSizes,
	"cluster-restore invite":     {"no invite"},
	"cluster-restore line":       {"no key"},
	"cluster-restore give":       badSizes,
	"cluster-new name":           badNames[1:],
	"cluster-new give":           append(badSizes, "1000000000"),
	"cluster-volunteer archive":  {" "},
	"cluster-volunteer give":     badSizes,
	"cluster-volunteer only":     nil,
	"cluster-volunteer nickname": badNames[1:],
}

// otherValues fills the other fields of a form, so that half of a change could be saved.
const otherValues = `{
	'place region': 'Kiel', 'traffic traffic.day': '5 GB', 'traffic traffic.month': '50 GB', 'item-change copies': '1', 'list-options copies': '1',
	'add-address address': 'bafkqaatine', 'source-add address': 'no name', 'rule-add copies': '2', 'rule-add larger': '1 GB', 'list-add addresses': 'bafkqaatine',
	'cluster-volunteer archive': ' ', 'cluster-volunteer give': '0.01', 'cluster-new give': '0.01',
}`

const typedFields = `return [...document.querySelectorAll('form[method=post] :is(input, textarea)[name]')]
	.filter((e) => ['text', 'textarea'].includes(e.type)).map((e) => e.form.dataset.form + ' ' + e.name).join('\n')`

// sendValue opens a form, fills it in, and sends it. It needs the names of form and field, and a value.
const sendValue = `
	const form = document.querySelector('[data-form=%s]'), field = form.elements[%q], others = ` + otherValues + `
	while (form.closest('details:not([open])')) form.closest('details:not([open])').open = true
	field.closest('details')?.setAttribute('open', '')
	form.closest('dialog:not([open])')?.showModal()
	for (const e of form.elements) {
		const other = others[form.dataset.form + ' ' + e.name]
		if (other || e.required && !e.value) e.value = other ?? 'new'
	}
	field.focus()
	field.value = %q
	field.dispatchEvent(new Event('input', { bubbles: true }))
	setTimeout(() => form.requestSubmit([...form.elements].find((e) => e.type === 'submit' && e.formMethod !== 'dialog')))`

// whereIsTheReason needs the names of form and field.
const whereIsTheReason = `
	const reason = document.querySelector('[data-refusal]'), field = document.querySelector('[data-form=%s]')?.elements[%q]
	if (!reason || document.readyState !== 'complete') return document.getElementById('notice') ? 'missing, and the page says ' + notice.innerText : ''
	const { left, top, bottom } = reason.getBoundingClientRect()
	if (![top + 4, bottom - 4].every((y) => reason.contains(document.elementFromPoint(left + 8, y)))) return 'out of view: ' + reason.innerText.slice(0, 99)
	return field.form.contains(reason) || field.form.nextElementSibling === reason ? 'in view' : 'away from its form'`

func TestRefusedValuesChangeNothing(t *testing.T) {
	t.Parallel()

	c := newFreshComputer(t)
	c.pinfold("web")
	dir := t.TempDir()
	for name, text := range map[string]string{"a.txt": "bafkqablimvwgy3y\n", "b.txt": "text"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	item := "/web/items/" + c.pinfold("add", "-rQ", dir)
	c.pinfold("list", "add", "art", filepath.Join(dir, "a.txt"))

	var self struct{ ID string }
	if err := json.Unmarshal([]byte(c.pinfold("--json", "id")), &self); err != nil {
		t.Fatal(err)
	}

	b := newBrowser(t)
	if err := chromedp.Do(b.ctx, chromedp.EmulateViewport(1280, 800)); err != nil {
		t.Fatal(err)
	}
	b.open(c.pinfold("web"))
	home, _ := b.run("return location.origin + prefix")

	for _, page := range []string{"/web/computer", "/web/members?do=rename&member=" + self.ID, item, item + "/move?file=a.txt", "/web/add", "/web/sources", "/web/rules", "/web/lists", "/web/clusters"} {
		before := c.stored()
		b.open(home + page)
		fields, err := b.run(typedFields)
		if err != nil || fields == "" {
			t.Errorf("%s has the fields %q, %v", page, fields, err)
			continue
		}

		for field := range strings.SplitSeq(fields, "\n") {
			values, isKnown := refusedValues[field]
			if !isKnown {
				t.Errorf("add the field %q to refusedValues", field)
			}
			for _, value := range values {
				b.open(home + page)
				if where := b.refuses(field, value); where != "in view" {
					t.Errorf("%s = %.20q: the reason is %s", field, value, where)
				}
			}
		}

		if diff := cmp.Diff(before, c.stored()); diff != "" {
			t.Errorf("the refused forms of %s have changed this:\n%s", page, diff)
		}
	}

	c.pinfold("down")
	c.pinfold("web") // the peer still starts
}

// refuses sends a value in a field, and returns where the reason of the refusal is.
func (b browser) refuses(formAndField, value string) (where string) {
	b.t.Helper()
	form, field, _ := strings.Cut(formAndField, " ")
	b.check(formAndField, fmt.Sprintf(sendValue, form, field, value))
	kubotest.Eventually(b.t, testnettest.Timeout, formAndField+" gets an answer", func() (err error) {
		if where, err = b.run(fmt.Sprintf(whereIsTheReason, form, field)); err == nil && where == "" {
			err = fmt.Errorf("the value %.20q has none", value)
		}
		return err
	})
	return where
}

// stored returns the settings and the state of a computer.
func (c freshComputer) stored() (lines []string) {
	c.t.Helper()
	home := strings.TrimPrefix(c.env[0], "HOME=")
	_ = filepath.WalkDir(home, func(path string, _ os.DirEntry, _ error) error {
		if filepath.Base(path) == "config.toml" {
			text, err := os.ReadFile(path)
			lines = append(lines, path, string(text), fmt.Sprint(err))
		}
		return nil
	})

	for _, command := range []string{"config show", "share ls", "rule ls", "follow ls"} {
		lines = append(lines, c.pinfold(strings.Fields(command)...))
	}
	export := strings.Split(strings.ReplaceAll(c.pinfold("state", "export"), `,"had":true`, ""), "\n") // the peer sets that by itself
	tokens := strings.Count(c.pinfold("--json", "token", "ls"), `"id"`)
	return slices.Concat(lines, export[1:len(export)-1], []string{fmt.Sprint(tokens, " tokens")}) // the first and last lines have the time
}
