//go:build secondtier

package web_test

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/features/rules"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

func TestOnlyAdminAppointsSecondOne(t *testing.T) {
	a := harbourStreet()
	a.members[1].Role = "writer"
	a.findings = []health.Finding{{Code: "only-admin", Severity: health.Info}}
	b := open(t, a, "/", desktop)
	b.sees("You are the only admin")
	b.views("only-admin")
	if text := b.text("main"); strings.Index(text, "Added last") > strings.Index(text, "You are the only admin") {
		t.Errorf("a chore comes before the archive:\n%s", text)
	}

	b.choose("[name=admin]", "attic")
	b.press("Make admin")
	b.sees("now has a second admin")
	if got := a.lastRequest(); got != "POST /peers/"+testPeer("attic").String()+"/role?role=admin" {
		t.Errorf("last request = %q, want the one that makes attic an admin", got)
	}
}

// The reminder does not depend on the number of admins.
func TestStewardIsRemindedToSaveTheKey(t *testing.T) {
	a := harbourStreet()
	a.members[1].Role = "admin"
	a.findings = []health.Finding{{Code: "key-not-saved", Severity: health.Info}}
	b := open(t, a, "/", desktop)
	b.sees("Whoever has it can hand over your role.")
	if key := eval[string](b, "{const r = new XMLHttpRequest(); r.open('POST', document.querySelector('#key-not-saved [data-plain]').action, false); r.send(); r.responseText}"); key != "the key" {
		t.Errorf("the download is %q", key)
	}
}

func TestWriterRenamesItself(t *testing.T) {
	a := harbourStreet()
	a.members[0].Role = "writer"
	b := open(t, a, "/web/members", desktop)
	b.press("Actions for study-pc")
	b.press("Rename")
	b.sees("All members see this name")
	b.enter("[name=to]", "den")
	b.press("Save name")
	b.sees("Changed the name")
	a.change(func() {
		if a.settings["name"] != "den" {
			t.Errorf("the name is %q", a.settings["name"])
		}
	})
}

func TestPagesOfferOnlyWhatTheRoleAllows(t *testing.T) {
	a := harbourStreet()
	a.removed, a.items = a.items[:massRemoval], a.items[massRemoval:]
	a.versions = []items.Version{{Pin: a.items[0].Pin}, {Pin: a.items[1].Pin}}
	a.sources = []follow.Source{{Name: "docs", Kind: "name", State: "safe"}}
	a.rules = []rules.Listed{{ID: "news"}}
	b := open(t, a, "/", desktop)

	// The script lists the targets of all forms and links that change the archive.
	// The port for share links belongs to this computer, so every role may open it.
	const script = `['/', '/web/items', '/web/items?state=removed', '/web/items/CID', '/web/add', '/web/sources', '/web/rules', '/web/members',
			'/web/members?do=role&member=PEER', '/web/plan', '/web/computer'].flatMap((path) => {
		const r = new XMLHttpRequest(); r.open('GET', prefix + path, false); r.send()
		if (r.status !== 200) return [path + ' fails']
		return [...new DOMParser().parseFromString(r.responseText, 'text/html').querySelectorAll('form[method=post], a[href*="do="], a[href*="invite"], a[href$="/web/add"], a[href$="/web/follow"]')]
			.map((e) => (e.getAttribute('action') ?? e.getAttribute('href')).slice(prefix.length))
	}).filter((to) => !/^.web.(computer|logout)|do=rename|do=mirror|reach$/.test(to)).join(' ')`

	offers := func(role string) string {
		a.change(func() { a.members[0].Role = role })
		return eval[string](b, strings.NewReplacer("CID", a.items[0].Pin.CID.String(), "PEER", a.members[2].ID.String()).Replace(script))
	}
	admin, writer := offers("admin"), offers("writer")
	for _, to := range []string{"/web/add", "/web/undo", "/web/items/remove", "/web/items/restore", "/remove-version", "/web/sources/change", "/web/rules"} {
		if !strings.Contains(writer, to) {
			t.Errorf("a writer lacks %s: %s", to, writer)
		}
	}

	for _, to := range []string{"/web/items/empty", "/web/members/change", "do=remove"} {
		if !strings.Contains(admin, to) || strings.Contains(writer, to) {
			t.Errorf("%s is not for admins only", to)
		}
	}

	for _, role := range []string{"keeper", "observer"} {
		if got := offers(role); got != "" {
			t.Errorf("the role %s sees: %s", role, got)
		}
	}

	a.change(func() { a.items, a.removed = nil, nil }) // the overview of an empty archive suggests an invite
	for _, reserved := range []bool{false, true} {
		a.change(func() { a.members[0].Role, a.onlyAdminsInvite = "writer", reserved })
		page := eval[string](b, "{const r = new XMLHttpRequest(); r.open('GET', prefix + '/', false); r.send(); r.responseText}")
		if offered := strings.Contains(page, "?invite"); offered == reserved {
			t.Errorf("only admins invite: %t, and a writer is offered an invite: %t", reserved, offered)
		}
	}
}

func TestAdminSaysYesToTheNewComputerOfAMember(t *testing.T) {
	a := harbourStreet()
	a.findings = []health.Finding{{Code: rights.NewComputerCode, Severity: health.Warning, Subject: "attic", Title: "attic has a new computer"}}

	b := open(t, a, "/", desktop)
	b.sees("has a new computer")
	b.views("new-computer")
	b.press("Replace the old one")
	b.sees("Have you heard this from attic in person?")
	b.press("Yes, replace it")
	b.sees("has replaced the old one")
}

func TestEachPieceOfAdviceAppearsOnce(t *testing.T) {
	a := harbourStreet()
	for _, code := range []string{"only-admin", "no-receiver", "key-not-saved"} {
		a.findings = append(a.findings, health.Finding{Code: code, Severity: health.Info})
	}

	b := open(t, a, "/", desktop)
	for path, want := range map[string]string{"/": "Your key has no copy", "/web/members": "You are the only admin"} {
		b.do(chromedp.Navigate(b.address + path))
		text := b.text("main")
		for _, advice := range []string{"Your key has no copy", "You are the only admin", "Nobody will be told"} {
			if got := strings.Contains(text, advice); got != (advice == want) {
				t.Errorf("%s shows %q: %t", path, advice, got)
			}
		}
	}
}

func TestMembersShowTheirConnectionAndHowFullTheyAre(t *testing.T) {
	a := harbourStreet()
	a.members[1].Connection = pinset.ConnectionRelayed
	a.members[1].Lent, a.members[1].Used = 1000, 250
	a.members[2].Connection = pinset.ConnectionLocal
	b := open(t, a, "/web/members", desktop)
	b.sees("Connection: relayed")
	b.sees("Connection: direct")

	widths := "[...document.getElementById('" + a.members[1].ID.String() + "').querySelectorAll('.bar rect')].map(r => r.getAttribute('width')).join()"
	if got := eval[string](b, widths); got != "100,25" {
		t.Errorf("the bar and its used part are %s wide, want 100,25", got)
	}
	if strings.Contains(b.text("nav"), "Lists") {
		t.Error("the menu has Lists, although there is no list")
	}
}
