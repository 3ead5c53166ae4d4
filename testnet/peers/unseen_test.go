//go:build secondtier && unix

package peers_test

import (
	"html"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
)

// owner types commands at a lone peer, and has a folder for her files.
type owner struct {
	*testing.T
	peer *daemontest.Peer
	dir  string
}

func asOwner(t *testing.T, life func(o owner)) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) { life(owner{t, withRealBlocks(t, 1).Peers[0], t.TempDir()}) })
}

// write saves a file whose content is its name, and returns where it is.
func (o owner) write(path string, mode fs.FileMode) string {
	full := filepath.Join(o.dir, path)
	writeOldFile(o.T, full, filepath.Base(path))
	daemontest.NoError(o.T, os.Chmod(full, mode))
	for dir := filepath.Dir(full); dir != o.dir; dir = filepath.Dir(dir) {
		daemontest.NoError(o.T, os.Chmod(dir, 0o755))
	}
	return full
}

// types runs a command line in which DIR stands for her folder. A line that begins with ! must fail.
func (o owner) types(line, want string) {
	o.Helper()
	line, fails := strings.CutPrefix(line, "! ")
	said, code := typeInProcess(o.T, o.peer, strings.Fields(strings.ReplaceAll(line, "DIR", o.dir))...)
	if (code != 0) != fails || !strings.Contains(strings.Join(strings.Fields(said), " "), want) {
		o.Errorf("%s: exit code %d, want failure %t and %q in:\n%s", line, code, fails, want, said)
	}
	time.Sleep(time.Minute)
}

func (o owner) expectMode(path string, want fs.FileMode) {
	o.Helper()
	if got := daemontest.Must(os.Stat(filepath.Join(o.dir, path))).Mode().Perm(); got != want {
		o.Errorf("%s has the mode %o, want %o", path, got, want)
	}
}

func TestUnseenSecretsNeedAChoice(t *testing.T) {
	asOwner(t, func(o owner) {
		for _, folder := range []string{"added", "followed"} {
			o.write(folder+"/.envelope.txt", 0o644)
			o.write(folder+"/.config/rclone/rclone.conf", 0o600)
		}
		for command, folder := range map[string]string{"add -r": "added", "follow add": "followed"} {
			o.types("! "+command+" DIR/"+folder, `".config"`)
			o.types(command+" --no-secrets DIR/"+folder, "")
			o.types("cat "+folder+"/.envelope.txt", "envelope")
			o.types("! cat "+folder+"/.config/rclone/rclone.conf", "")
		}
		o.types("! add -r DIR/added/.config", "hidden and private")

		// What it has once taken, it goes on taking. A new one stays out.
		o.write("followed/.notes/todo", 0o644)
		o.types("follow sync followed", "")
		o.write("followed/.notes/todo", 0o600)
		o.write("followed/.docker/config.json", 0o600)
		o.types("follow sync followed", ".docker")
		o.types("cat followed/.notes/todo", "todo")
		o.types("! cat followed/.docker/config.json", "")
		o.types("! health", `can be secrets`)
		o.types("! follow add DIR/followed", `".docker"`)

		o.write("laptop/bob/.bashrc", 0o644)
		o.types("! add -r DIR/laptop", "home folder")

		o.write("keys/letter", 0o644)
		o.write("keys/.gnupg/key", 0o600)
		o.types("add -r DIR/keys", "secrets")
		o.types("! add -r --wait DIR/keys", "keep the original")
		o.types("add -r --wait --no-secrets DIR/keys", "")
	})
}

func TestUnseenChoicesStayWithTheirItem(t *testing.T) {
	asOwner(t, func(o owner) {
		o.write("desk/plan", 0o644)
		o.write("desk/drafts/first", 0o644)
		o.types("follow add DIR/desk --ignore drafts", "")
		daemontest.NoError(o.T, os.Rename(o.dir+"/desk", o.dir+"/job"))
		o.types("follow add DIR/job", "ignored 1 entry")

		o.write("club/Photos/match.jpg", 0o644)
		o.write("private/Photos/passport.jpg", 0o644)
		o.types("follow add DIR/club/Photos", "")
		o.types("follow rm Photos", "")
		o.types("! follow add DIR/private/Photos", "lacks most of its files")
		daemontest.NoError(o.T, os.Rename(o.dir+"/club", o.dir+"/moved"))
		o.types("follow add DIR/moved/Photos", "")

		o.types("share Photos --latest", "")
		o.types("follow rm Photos", "")
		daemontest.NoError(o.T, os.Rename(o.dir+"/moved", o.dir+"/again"))
		o.types("! follow add DIR/again/Photos", "a share link shows")
		o.types("follow add DIR/again/Photos --new-version", "")
	})
}

func TestUnseenRemovalAndItsLinksAreOnePlan(t *testing.T) {
	asOwner(t, func(o owner) {
		for _, name := range []string{"sea.jpg", "private.jpg", "2019/a.jpg", "2020/b.jpg", ".thumbs"} {
			o.write("beach/"+name, 0o644)
		}
		o.types("add -r DIR/beach", "")
		o.types("share beach/2019 --latest", "")
		o.types("share beach/2020", "")
		o.types("pin rm beach/2019", "")
		o.types("share ls", "nothing at this path")

		o.types("share beach", "")
		o.types("pin rm beach/.thumbs", "")
		o.types("! pin rm beach/private.jpg --yes", `the share link to "beach" would go on showing`)
		o.types("cat beach/private.jpg", "private")
		o.types("pin rm beach/sea.jpg --links keep", "still shows")
		o.types("pin rm beach/private.jpg --links end", "")
		o.types("! share rm beach", "no share link of its own")
		o.types("share rm beach/2020", "")

		o.types("policy set public=true --yes", `such as "beach/.thumbs"`)
	})
}

func TestUnseenFilesComeBackNoMoreReadable(t *testing.T) {
	asOwner(t, func(o owner) {
		o.write("wallet", 0o600)
		o.types("add DIR/wallet", "")
		o.types("get wallet -o DIR/back", "")
		o.expectMode("back", 0o600)

		o.write("docs/tax/2025.pdf", 0o644)
		o.write("docs/diary", 0o644)
		o.write("docs/key", 0o600)
		daemontest.NoError(o.T, os.Chmod(o.dir+"/docs", 0o750))
		o.types("add -r DIR/docs", "")
		for path, mode := range map[string]fs.FileMode{"docs": 0o755, "docs/tax": 0o700, "docs/diary": 0o600, "docs/key": 0o744} {
			daemontest.NoError(o.T, os.Chmod(filepath.Join(o.dir, path), mode))
		}
		o.types("get docs -o DIR/docs", "")
		for path, mode := range map[string]fs.FileMode{"docs": 0o750, "docs/tax": 0o700, "docs/diary": 0o600, "docs/key": 0o700} {
			o.expectMode(path, mode)
		}
		o.types("get docs -o DIR/docs --force", "")
		o.expectMode("docs/diary", 0o644)

		o.write("plain", 0o644)
		o.types("add DIR/plain --preserve-mode=false", "")
		o.types("get plain -o DIR/back --force", "")
		o.expectMode("back", 0o600)
	})
}

func TestUnseenPageShowsWhatIsShared(t *testing.T) {
	asOwner(t, func(o owner) {
		for _, name := range []string{"sea.jpg", "2019/a.jpg", ".git/config"} {
			o.write("beach/"+name, 0o644)
		}
		o.types("add -r DIR/beach", "")
		o.types("share beach/2019 --latest", "")
		o.types("share beach", "")
		item := "/web/items/" + versionsNamed(o.T, o.peer, "beach")[0].CID.String()
		expect := func(method, path string, form url.Values, status int, want string) {
			o.Helper()
			page := browse(o.T, o.peer, method, path, form)
			if text := html.UnescapeString(page.Body.String()) + page.Header().Get("Location"); page.Code != status || !strings.Contains(text, want) {
				o.Errorf("%s %s: status %d, want %d and %q in %.300s", method, path, page.Code, status, want, text)
			}
		}

		expect("GET", "/web/items", nil, 200, "shared by link")
		expect("GET", "/web/shares", nil, 200, "beach/2019")
		expect("POST", item+"/share", url.Values{"path": {"sea.jpg"}}, 303, "link=")
		expect("POST", item+"/move?file=2019", url.Values{"name": {"2020"}}, 422, `"beach/2019" will no longer open`)
		expect("POST", "/web/members/invite", url.Values{"uses": {"1"}, "expire": {"1h"}, "kubo": {"on"}}, 422, `such as "beach/.git"`)

		expect("POST", item+"/remove-file?file=sea.jpg", url.Values{}, 422, "Remove, and keep the link")
		expect("POST", item+"/remove-file?file=sea.jpg", url.Values{"agreed": {"yes"}}, 303, "")
		o.types("! share rm beach/sea.jpg", "no share link of its own")
	})
}
