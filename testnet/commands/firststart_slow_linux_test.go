//go:build secondtier

package commands

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/testnet/testnettest"
)

// submit fills in a form, and presses one of its buttons.
func (b browser) submit(button string, fields map[string]string) {
	b.t.Helper()
	values, _ := json.Marshal(fields)
	b.check(button, fmt.Sprintf(`
		const button = document.querySelector(%q)
		for (const [name, value] of Object.entries(%s ?? {})) {
			const field = button.form.elements[name] // a list if several choices have a field with this name
			for (const f of field instanceof RadioNodeList && field[0].type !== 'radio' ? field : [field]) f.value = value
		}
		button.form.dispatchEvent(new Event('change'))
		setTimeout(() => button.click())`, button, values))
}

func TestFirstStartNeedsOnlyThePage(t *testing.T) {
	t.Parallel()

	b := newBrowser(t)
	alice, bob := newFreshComputer(t), newFreshComputer(t)

	b.open(alice.pinfold("web")) // the command has ended, and the peer goes on
	b.sees("Welcome to pinfold")
	b.submit("#start button", map[string]string{"name": "Family", "readers": "isolated", "member": "Alice", "give": "2", "unit": "GB"})
	b.sees("You are in Family")
	if all := alice.pinfold("--json", "cluster", "ls"); strings.Count(all, `"id"`) != 1 || !strings.Contains(all, `"isolated":true`) || !strings.Contains(all, `"lends":2000000000`) {
		t.Errorf("Alice's clusters: %s", all)
	}

	testPhone(t, b, alice)

	up := bob.command("up") // as a service manager starts it
	if err := up.Start(); err != nil {
		t.Fatal(err)
	}

	go func() { _ = up.Wait() }()
	bob.prints(`"first_start":true`, "--json", "cluster", "ls")
	b.open(bob.pinfold("web"))
	b.sees("Welcome to pinfold")
	b.submit("#start button", map[string]string{"do": "join", "invite": alice.pinfold("invite"), "member": "Bob", "give": "1", "unit": "GB"})
	b.sees("You are in Family")
	alice.prints("Bob", "peers")

	page, _ := b.run("return location.href.replace('/welcome', '')")
	b.open(page + "/clusters")
	b.submit("#volunteer button", map[string]string{"archive": "/ipns/archive.example.org", "give": "1"})
	bob.prints(`"volunteer":true`, "--json", "cluster", "ls")
	b.open(page + "/computer?leave")
	b.submit("#leave-dialog .danger", nil)
	b.sees("You have left the cluster")
}

// testPhone begins on the second page of the first start.
func testPhone(t *testing.T, b browser, c freshComputer) {
	page, _ := b.run("return location.href")
	jar, _ := cookiejar.New(nil)
	phone := &http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	get := func(address string) (status int, final string) {
		resp, err := phone.Get(address)
		if err != nil {
			return 0, ""
		}
		defer resp.Body.Close()
		return resp.StatusCode, resp.Request.URL.String()
	}

	switchOn := func() (link string) {
		b.open(page + "?phone")
		b.submit("[value=on]", nil)
		b.sees("Open this page on your phone")
		c.prints("https://", "--json", "web")
		var out struct{ Links []string }
		if err := json.Unmarshal([]byte(c.pinfold("--json", "web")), &out); err != nil {
			t.Fatal(err)
		}
		return out.Links[1]
	}

	status, session := get(switchOn())
	if status != http.StatusOK {
		t.Fatalf("the phone's login: status %d", status)
	}

	c.pinfold("down")
	b.open(c.pinfold("web"))
	b.sees("The cluster is empty")
	if status, _ := get(session); status != http.StatusOK {
		t.Errorf("after a restart, the phone gets status %d", status)
	}

	b.open(page)
	b.submit("[value=off]", nil)
	b.sees("Access for phones in your network is off")
	if status, _ := get(session); status != 0 {
		t.Errorf("without access, the phone gets status %d", status)
	}

	switchOn()
	if status, _ := get(session); status == http.StatusOK {
		t.Error("the phone is still logged in")
	}
}

// follows opens the first link that a selector finds, as soon as the page has one.
func (b browser) follows(selector string) {
	b.t.Helper()
	var address string
	testnettest.Poll(b.t, testnettest.Timeout, "the page has "+selector, func() (err error) {
		address, err = b.run(fmt.Sprintf("return document.querySelector(%q).href", selector))
		return err
	})
	b.open(address)
}

var jargon = regexp.MustCompile(`(?i).*(steward|claim|guest|evict|shared secret|rendezvous|12D3Koo|alice \(\w{6}\)).*`)

// readsPlainly waits for a text, and checks that the page has no word that a family should not need.
func (b browser) readsPlainly(text string) {
	b.t.Helper()
	b.sees(text)
	page, err := b.run("return document.body.innerText")
	if line := jargon.FindString(page); line != "" || err != nil {
		b.t.Errorf("the page with %q says %q (%v)", text, line, err)
	}
}

func TestNewComputerNeedsOnlyThePage(t *testing.T) {
	t.Parallel()

	b := newBrowser(t)
	alice := newFreshComputer(t)
	bob := newFreshComputer(t)
	carol := newFreshComputer(t)
	alice.pinfold("init", "--name", "alice", "--cluster", "Family", "--give", "1GB")
	alice.pinfold("web")
	for name, c := range map[string]freshComputer{"bob": bob, "carol": carol} {
		c.pinfold("join", "--name", name, "--give", "1GB", alice.pinfold("invite"))
		c.pinfold("web")
		c.prints("pinfold1", "invite") // Alice has confirmed them
	}

	pictures := filepath.Join(t.TempDir(), "Pictures")
	check(t, os.Mkdir(pictures, 0o700))
	check(t, os.WriteFile(filepath.Join(pictures, "cat.jpg"), []byte("a cat"), 0o600))
	alice.pinfold("follow", "add", pictures)
	for _, c := range []freshComputer{bob, carol} {
		c.prints(`"copies":3`, "--json", "status", "Pictures")
	}
	old := regexp.MustCompile(`12D3\w+`).FindString(alice.pinfold("id"))
	alice.pinfold("down")
	check(t, os.RemoveAll(pictures))
	bob.prints("alice is offline", "health")

	b.open(bob.pinfold("web"))
	b.follows(`a[href$="/web/members"]`)
	b.follows(`a[href$="?replace=` + old + `"]`)
	b.readsPlainly("Whoever uses this invite becomes alice")
	b.submit("dialog .primary", nil)
	b.readsPlainly("Invite the new computer")
	message, err := b.run("return document.getElementById('message').textContent")
	check(t, err)

	next := newFreshComputer(t)
	b.open(next.pinfold("web"))
	b.readsPlainly("Replace my old computer")
	b.submit("#start button", map[string]string{"do": "restore", "invite": message, "give": "1", "unit": "GB"})
	b.readsPlainly("You are in Family")

	b.open(carol.pinfold("web"))
	b.readsPlainly("has a new computer, invited by bob")
	b.follows("#new-computers .button")
	b.readsPlainly("Have you heard this from alice in person?")
	b.submit("dialog .primary", nil)
	b.readsPlainly("has replaced the old one")

	b.open(next.pinfold("web"))
	b.readsPlainly("Bring the files back")
	b.follows(`a[href*="/follow/back"]`)
	b.readsPlainly("Pictures")
	b.submit("[data-form=follow-back] .primary", map[string]string{"folder": pictures})
	testnettest.Poll(t, testnettest.Timeout, "the file is back", func() error {
		_, err := os.Stat(filepath.Join(pictures, "cat.jpg"))
		return err
	})
}
