package commands

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/testnet/testnettest"
)

// freshComputer has an empty home directory, and runs pinfold as a program of its own.
type freshComputer struct {
	t   *testing.T
	env []string
}

func newFreshComputer(t *testing.T) freshComputer {
	api := "127.0.0.1:" + testnettest.FreePort(t) // the page needs a port that stays when the peer restarts
	c := freshComputer{t, []string{"HOME=" + filepath.Dir(testnettest.NewDir(t)), "PATH=" + os.Getenv("PATH"), "PINFOLD_API_LISTEN=" + api,
		"PINFOLD_NETWORK_LISTEN=/ip4/127.0.0.1/tcp/0", "PINFOLD_IPFS_LISTEN=/ip4/127.0.0.1/tcp/0", "PINFOLD_IPFS_NODE=embedded", "PINFOLD_GATEWAY_LISTEN=",
		"PINFOLD_PROXY_LISTEN=", "PINFOLD_NETWORK_MDNS=false", "PINFOLD_NETWORK_BOOTSTRAP=", "PINFOLD_NETWORK_PORT_MAP=false"}}
	t.Cleanup(func() { c.pinfold("down") })
	return c
}

func (c freshComputer) command(args ...string) *exec.Cmd {
	cmd := exec.Command("pinfold", args...)
	cmd.Env = c.env
	return cmd
}

func (c freshComputer) pinfold(args ...string) string {
	c.t.Helper()
	cmd, errs := c.command(args...), new(bytes.Buffer)
	cmd.Stderr = errs
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("pinfold %s: %v\n%s", args, err, errs)
	}
	return strings.TrimSpace(string(out))
}

func (c freshComputer) prints(text string, args ...string) {
	c.t.Helper()
	testnettest.Poll(c.t, testnettest.Patience, "pinfold prints "+text, func() error {
		if out, _ := c.command(args...).Output(); !strings.Contains(string(out), text) {
			return fmt.Errorf("it prints %s", out)
		}
		return nil
	})
}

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
	b.open(page + "/computer")
	b.submit("#leave-dialog .danger", nil)
	b.sees("You have left the archive")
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
	b.sees("The archive is empty")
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

// A pin makes the cluster worth keeping, even if the user has never seen the page.
func TestFirstStartEndsWithTheFirstPin(t *testing.T) {
	t.Parallel()

	c := newFreshComputer(t)
	c.pinfold("web")
	c.prints(`"first_start":true`, "--json", "cluster", "ls")
	c.pinfold("pin", "add", "bafkqablimvwgy3y")
	if all := c.pinfold("--json", "cluster", "ls"); strings.Contains(all, "first_start") {
		t.Errorf("the page would offer to replace the cluster: %s", all)
	}

	busy := newFreshComputer(t)
	busy.env = append(busy.env, c.env[2])
	if out, err := busy.command("web").CombinedOutput(); err == nil || !strings.Contains(string(out), "other programs use these ports") {
		t.Errorf("with a port that is in use: %v\n%s", err, out)
	}
}

func TestFirstStartEndsWithAFollowedFolder(t *testing.T) {
	t.Parallel()

	c, folder := newFreshComputer(t), t.TempDir()
	if err := os.WriteFile(filepath.Join(folder, "letter"), []byte("Dear Bob"), 0o600); err != nil {
		t.Fatal(err)
	}

	c.pinfold("web")
	c.pinfold("follow", "add", folder)
	if all := c.pinfold("--json", "cluster", "ls"); strings.Contains(all, "first_start") {
		t.Errorf("the page would offer to replace the cluster: %s", all)
	}
}
