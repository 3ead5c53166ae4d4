//go:build secondtier

package commands

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// press uses the last visible button or link with a text or label, as soon as the page has one.
func (b browser) press(text string) {
	b.t.Helper()
	testnettest.Poll(b.t, testnettest.Timeout, "the page offers "+text, func() error {
		shown, err := b.run(fmt.Sprintf(`
			const found = [...document.querySelectorAll('a, button, input')].findLast(e => e.checkVisibility() && (e.getAttribute('aria-label') ?? e.innerText.trim()) === %q)
			if (document.readyState !== 'complete' || !found) return 'it shows: ' + document.body.innerText
			found.click()
			return ''`, text))
		if shown != "" {
			return errors.New(shown)
		}
		return err
	})
}

// logIn opens the page of a peer, and returns the address of the session.
func (b browser) logIn(p testnettest.Peer) string {
	b.t.Helper()
	link := p.Output("web", "--no-browser")
	b.open(strings.TrimSpace(link))
	b.sees("Overview")
	session, err := b.run("return location.origin + prefix")
	check(b.t, err)
	return session
}

// startOnNode starts a peer with a web page. node is "embedded" or "kubo".
func startOnNode(t *testing.T, node string, more ...string) testnettest.Peer {
	settings := testnettest.Settings(more...)
	settings["api.listen"] = "127.0.0.1:" + testnettest.FreePort(t)
	settings["ipfs.node"] = node
	if node == "kubo" {
		settings["ipfs.api"] = kubotest.Start(t).API
	}
	return testnettest.StartPeerWith(t, settings)
}

// addVersions adds an item with some versions.
func addVersions(t *testing.T, p testnettest.Peer, name string, n int) {
	file := filepath.Join(t.TempDir(), name)
	for i := range n {
		check(t, os.WriteFile(file, fmt.Append(nil, name, i), 0o600))
		p.Expect(testnettest.Command{Args: "add " + file})
	}
}

// The tests of package web have a fictional peer. This one uses the page with real nodes.
func TestPageOnEachNode(t *testing.T) {
	t.Parallel()
	for node, afterDeleting := range map[string]string{"embedded": "Freed", "kubo": "stays on Kubo's disk"} {
		t.Run(node, func(t *testing.T) {
			t.Parallel()
			b := newBrowser(t)
			p := startOnNode(t, node)
			p.Expect(testnettest.Command{Args: "policy set replication=1"}) // versions that lack copies have rows of their own
			addVersions(t, p, "diary.txt", 89)                              // their CIDs do not fit into a cookie
			addVersions(t, p, "notes.txt", 2)
			session := b.logIn(p)

			b.open(session + "/web/items")
			b.sees("89 versions")
			b.press("Select all items on this page")
			b.press("Remove")
			b.press("Remove for everyone")
			b.sees("Removed 2 items")
			b.press("Undo")
			b.sees("Restored")
			b.check("the notice", `const text = document.getElementById('notice').innerText.trim(); if (!/^Restored 2\sitems$/.test(text)) return text`)
			b.sees("89 versions")

			p.Expect(testnettest.Command{Args: "pin rm --all-versions diary.txt notes.txt"})
			b.open(session + "/web/items?state=removed")
			b.press("Delete notes.txt")
			b.press("Delete for good")
			b.sees(afterDeleting)
			if out := p.Output("trash", "ls"); strings.Contains(out, "notes.txt") || !strings.Contains(out, "diary.txt") {
				t.Errorf("the trash has %s, want only diary.txt", out)
			}
			b.press("Restore diary.txt")
			b.sees("Restored diary.txt")

			p.Expect(testnettest.Command{Args: "pin rm --all-versions diary.txt"})
			useFiles(b, p, session)
		})
	}
}

// useFiles uploads a file, changes a folder, and follows all links.
func useFiles(b browser, p testnettest.Peer, session string) {
	b.open(session + "/web/add")
	b.sees("Drop files or folders here")
	b.check("upload", `
		const chosen = new DataTransfer(), input = document.getElementById('choose-files')
		chosen.items.add(new File(['Dear aunt, '.repeat(7000)], 'letter.txt'))
		input.files = chosen.files
		input.dispatchEvent(new Event('change', { bubbles: true }))`)
	awaitOutput(b.t, p, "letter.txt", "pin", "ls")
	b.open(session + "/web/items")
	b.press("letter.txt")
	b.sees("This is only the first 64 kB")

	album := filepath.Join(b.t.TempDir(), "album")
	check(b.t, os.Mkdir(album, 0o700))
	check(b.t, os.WriteFile(filepath.Join(album, "a.txt"), []byte("hello"), 0o600))
	p.Expect(testnettest.Command{Args: "add -r " + album})
	b.open(session + "/web/items")
	b.press("album")
	b.sees("a.txt")
	b.submit("[data-form=folder-new] .primary", map[string]string{"name": "Boats"})
	b.sees("Made the folder Boats")
	b.check("a picture in the folder", `
		const canvas = new OffscreenCanvas(8, 8)
		canvas.getContext('2d').fillRect(0, 0, 8, 8)
		addHere(chosenEntries([new File([await canvas.convertToBlob()], 'b.png')]))`)
	b.sees("b.png")
	b.check("its thumbnail", `
		let picture
		while (!(picture = document.querySelector('.tiles [title="b.png"] img'))) await new Promise(requestAnimationFrame)
		picture.loading = 'eager'
		await picture.decode()`)
	b.check("links", visitAllPages)
}

func TestShareLinkOfThePageOpensInAnotherNetworkNamespace(t *testing.T) {
	t.Parallel()
	tiertest.Chromium(t)
	for _, name := range []string{"unshare", "nsenter", "curl"} {
		tiertest.Program(t, name)
	}
	if !kubotest.InOwnNetwork(t) {
		return
	}

	// The aunt's computer is a namespace that lasts as long as cat does.
	aunt := exec.Command("unshare", "--net", "sh", "-c", "echo; exec cat")
	in, err := aunt.StdinPipe()
	check(t, err)
	out, err := aunt.StdoutPipe()
	check(t, err)
	check(t, aunt.Start())
	t.Cleanup(func() { _ = in.Close(); _ = aunt.Wait() })
	_, err = out.Read(make([]byte, 1))
	check(t, err)

	atAunt := fmt.Sprintf("nsenter --net --target %d ", aunt.Process.Pid)
	shell := func(script string) (string, error) {
		out, err := exec.Command("sh", "-ec", script).CombinedOutput()
		return string(out), err
	}
	if out, err := shell(fmt.Sprintf(`ip link add lan type veth peer name lan netns %d
		for a in 1 2 3; do ip addr del 11.$a.0.1/32 dev lo; done
		ip addr add 192.168.7.1/24 dev lan; ip link set lan up; ip route add default via 192.168.7.2
		%sip addr add 192.168.7.2/24 dev lan; %[2]sip link set lan up`, aunt.Process.Pid, atAunt)); err != nil {
		t.Fatalf("connect the namespaces: %v\n%s", err, out)
	}
	get := func(address string) (string, error) {
		return shell(atAunt + "curl -fsSm 10 --noproxy '*' '" + address + "'")
	}

	b := newBrowser(t)
	for _, node := range []string{"embedded", "kubo"} {
		p := startOnNode(t, node, "gateway.listen=127.0.0.1:"+testnettest.FreePort(t))
		addVersions(t, p, "letter.txt", 1)
		b.open(b.logIn(p) + "/web/items")
		b.press("letter.txt")
		b.press("Share")
		b.press("Make link")
		b.sees("Made the share link")
		b.press("Let others open links")
		b.sees("http://192.168.7.1:")
		link, err := b.run(`return document.body.innerText.match(/http:\/\/192\S+\/share\/\S+/)[0]`)
		check(t, err)
		if got, err := get(link); got != "letter.txt0" {
			t.Errorf("%s: %s gives %q (%v), want the letter", node, link, got, err)
		}

		b.press("Close links to others")
		b.sees("Let others open links")
		if got, err := get(link); err == nil {
			t.Errorf("%s: after closing, %s gives %q", node, link, got)
		}
		p.Stop()
	}
}

func TestMemberWithoutAShareIsShownWithItsCopies(t *testing.T) {
	t.Parallel()
	b := newBrowser(t)
	alice := startOnNode(t, "embedded")
	addVersions(t, alice, "diary.txt", 3)
	testnettest.StartPeerIn(t, testnettest.NewDir(t), alice.Invite(), testnettest.Settings("name=bob", "give=0"))
	awaitOutput(t, alice, "bob", "peers")
	alice.Expect(testnettest.Command{Args: "plan --if leave:alice", Text: []string{"confirms a copy: 1 item", "copy of 1 item: diary.txt"}})
	alice.Expect(
		testnettest.Command{Args: "peers role bob observer"},
		testnettest.Command{Args: "peers replace alice bob", Code: 2, Text: []string{"bob may only read"}},
		testnettest.Command{Args: "drain"},
	)

	awaitOutput(t, alice, "short", "--json", "status", "diary.txt")
	testnettest.Poll(t, tiertest.Hang, "alice has reported that she drains", func() error {
		if _, out, _ := alice.Run("--json", "audit"); !strings.Contains(out, `"held":0`) {
			return errors.New(out)
		}
		return nil
	})
	b.open(b.logIn(alice) + "/web/members")
	b.sees("Draining: hands the items over")
	b.check("alice's copies", `const n = document.querySelector('.people tbody .number').innerText; if (n !== '3') return n`)
}

func TestEvictedMemberLeavesFreesTheSpaceAndReturns(t *testing.T) {
	t.Parallel()
	b := newBrowser(t)
	alice := testnettest.StartPeer(t, "alice", "")
	bob := newFreshComputer(t)
	bob.pinfold("join", "--name", "bob", "--give", "1GB", alice.Invite())
	b.open(bob.pinfold("web"))

	film := filepath.Join(t.TempDir(), "film")
	check(t, os.WriteFile(film, testnettest.Random(1<<20), 0o600))
	alice.Expect(testnettest.Command{Args: "add " + film})
	bob.prints("is safe", "status") // this rests on alice's report, without which bob keeps his copy
	home := strings.TrimPrefix(bob.env[0], "HOME=")
	if !hasFileWith(home, testnettest.Random(1 << 20)[1000:1100]) {
		t.Fatal("bob's disk lacks the film")
	}
	alice.Expect(testnettest.Command{Args: "peers evict bob --force"})

	b.sees("Join again with a new invite")
	b.press("Leave")
	b.press("Leave the cluster")
	b.sees("Free the disk space")
	b.check("tick", `document.querySelector('[name=free]').click()`)
	b.press("Leave now")
	b.sees("This computer then gets a new key")
	testnettest.Poll(t, tiertest.Hang, "the film is gone", func() error {
		if hasFileWith(home, testnettest.Random(1 << 20)[1000:1100]) {
			return errors.New("not yet")
		}
		return nil
	})

	bob.pinfold("down")
	b.open(bob.pinfold("web"))
	b.sees("Welcome to pinfold")
	b.submit("#start button", map[string]string{"do": "join", "invite": alice.Invite(), "member": "robert", "give": "1", "unit": "GB"})
	b.sees("Overview")
	awaitOutput(t, alice, "robert", "peers")
}

// hasFileWith reports whether a file below a folder contains some bytes.
func hasFileWith(dir string, part []byte) (found bool) {
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			data, _ := os.ReadFile(path) // the peer can delete it meanwhile
			found = found || strings.Contains(string(data), string(part))
		}
		return nil
	})
	return found
}
