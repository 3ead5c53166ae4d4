//go:build secondtier

package testnet_test

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/ipfsclustertest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// The jobs of BenchmarkFeatures. Jobs with the same name are compared.

// program runs commands that begin with the same words.
type program struct {
	*featureRun
	words []string
}

func (r *featureRun) program(words ...string) program { return program{r, words} }

func (p program) run(out io.Writer, args ...string) { p.runWith(nil, out, args...) }

func (p program) runWith(in io.Reader, out io.Writer, args ...string) {
	var errs bytes.Buffer
	cmd := exec.Command(p.words[0], slices.Concat(p.words[1:], args)...)
	cmd.Env = append(os.Environ(), p.env...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = in, out, &errs
	if err := cmd.Run(); err != nil {
		p.b.Fatalf("%s: %v: %s", cmd, err, &errs)
	}
}

func (p program) job(name string, args ...string) { p.time(name, func() { p.run(nil, args...) }) }

// first is a job that later ones need. It returns the output.
func (p program) first(name string, args ...string) string {
	var out strings.Builder
	p.timeAlways(name, func() { p.run(&out, args...) })
	return strings.TrimSpace(out.String())
}

// get reads a URL to its end. header has names and values.
func (r *featureRun) get(by *http.Client, url string, header ...string) *http.Response {
	req, err := http.NewRequest(http.MethodGet, url, nil)
	must(r.b, err)
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}

	resp, err := by.Do(req)
	must(r.b, err)
	_, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, resp.Body, make([]byte, 64<<10))
	must(r.b, err)
	must(r.b, resp.Body.Close())
	if resp.StatusCode >= 300 {
		r.b.Fatalf("GET %s: %s", url, resp.Status)
	}
	return resp
}

// withOneChange adds a small file to the first folder while do runs.
func (r *featureRun) withOneChange(do func()) {
	note := filepath.Join(r.in.folders[0], "note")
	writeFrom(r.b, note, strings.NewReader(time.Now().String()))
	do()
	must(r.b, os.Remove(note))
}

func (r *featureRun) kuboClient(api string) program {
	r.env = append(r.env, "IPFS_PATH="+r.b.TempDir())
	return r.program(kubotest.Binary(r.b), "--api", api)
}

func (r *featureRun) pinfold(c *benchCluster) program {
	return r.program(c.exe, "--dir", string(c.dirs[0]))
}

func pinfoldJobs(r *featureRun) {
	gateway := "127.0.0.1:" + testnettest.FreePort(r.b)
	r.b.Setenv("PINFOLD_GATEWAY_LISTEN", gateway)
	r.b.Setenv("PINFOLD_TRACKER_KEEP", "0s")
	c := r.newPeer()
	pinfold := r.pinfold(c)
	pinfold.run(nil, "policy", "set", "replication=1", "trash=0")

	add := []string{"add", "-rQ", "--name", "item", r.in.folders[0]}
	root := pinfold.first("`add`", add...)
	pinfold.job("`add` without a change", add...)
	pinfold.job("`cat`", "cat", "item/"+r.in.files[0])
	pinfold.job("`get`", "get", "-o", r.newPath(), "item")
	car := r.newPath() + ".car"
	pinfold.first("`get --car`", "get", "--car", "-o", car, "item")
	if r.who == onEmbedded {
		pinfold.job("`get --disk`", "get", "--all", "--disk", string(c.dirs[0]), "-o", r.newPath())
	}
	pinfold.job("`ls -r`", "ls", "-r", "item")
	pinfold.job("`find`", "find", "f0")
	pinfold.job("`verify`", "verify")

	host, port, _ := strings.Cut(strings.TrimPrefix(c.proxyURL, "http://"), ":")
	rpcJobs(r.kuboClient("/ip4/"+host+"/tcp/"+port), root)
	gatewayJobs(r, "http://"+gateway+"/ipfs/"+root)
	pageJobs(pinfold, root)
	r.time("WebDAV: each file", func() {
		for _, name := range r.in.files {
			r.get(http.DefaultClient, c.restURL+"/dav/item/"+name, "Authorization", "Bearer "+c.token)
		}
	})
	goClientJobs(r, client.New(c.restURL, c.token), cid.MustParse(root))

	r.withOneChange(func() { pinfold.job("`add` with one new file", add...) })
	pinfold.run(nil, "pin", "rm", "--force", "--all-versions", "item")
	awaitIdle(r.b)
	pinfold.first("`gc` of the item", "gc", "-q")
	pinfold.job("import of a CAR file", "pin", "add", car)
	pinfold.first("`follow add`", "follow", "add", "--name", "followed", r.in.folders[3])
	pinfold.job("`follow sync` without a change", "follow", "sync", "followed")

	var sheet strings.Builder
	pinfold.run(&sheet, "key", "print")
	pinfold.runWith(strings.NewReader(sheet.String()), nil, "key", "print", "--confirm")
	pinfold.first("`add --private`", "add", "-rQ", "--private", "--name", "private", r.in.folders[1])
	pinfold.job("`get` of that", "get", "-o", r.newPath(), "private")
}

func rpcJobs(ipfs program, root string) {
	ipfs.job("proxy: `add`", "add", "-rQ", ipfs.in.folders[1])
	ipfs.job("proxy: `cat`", "cat", root+"/"+ipfs.in.files[0])
	ipfs.job("proxy: `get`", "get", "-o", ipfs.newPath(), root)
	ipfs.job("proxy: `refs -r`", "refs", "-r", root)
	ipfs.job("proxy: `dag export`", "dag", "export", root)
}

func gatewayJobs(r *featureRun, url string) {
	file := url + "/" + r.in.files[0]
	r.time("gateway: a file", func() { r.get(http.DefaultClient, file) })
	r.time("gateway: a range", func() { r.get(http.DefaultClient, file, "Range", "bytes=-50") })
	r.time("gateway: TAR", func() { r.get(http.DefaultClient, url+"?format=tar") })
	r.time("gateway: CAR", func() { r.get(http.DefaultClient, url+"?format=car") })
}

func pageJobs(pinfold program, root string) {
	var said strings.Builder
	pinfold.run(&said, "web", "--no-browser")
	cookies, err := cookiejar.New(nil)
	must(pinfold.b, err)
	browser := &http.Client{Jar: cookies}
	home := pinfold.get(browser, regexp.MustCompile(`http\S+`).FindString(said.String())).Request.URL.String()

	pinfold.time("page: the item", func() { pinfold.get(browser, home+"web/items/"+root) })
	pinfold.time("page: ZIP", func() { pinfold.get(browser, home+"web/download?cid="+root) })
}

func goClientJobs(r *featureRun, c *client.Client, root cid.Cid) {
	r.time("Go client: `AddFS`", func() {
		_, err := c.AddFS(r.b.Context(), os.DirFS(r.in.folders[2]), client.Options{Name: "from Go"})
		must(r.b, err)
	})
	r.time("Go client: each file", func() {
		item := c.FS(r.b.Context(), root)
		for _, name := range r.in.files {
			_, err := fs.ReadFile(item, name)
			must(r.b, err)
		}
	})
	must(r.b, c.Close())
}

func kuboJobs(r *featureRun) {
	port := testnettest.FreePort(r.b)
	ipfs := r.kuboClient(kubotest.Start(r.b, kubotest.Set("Addresses.Gateway", "/ip4/127.0.0.1/tcp/"+port)).API)

	add := []string{"add", "-rQ", r.in.folders[0]}
	root := ipfs.first("`add`", add...)
	ipfs.job("`add` without a change", add...)
	ipfs.job("`cat`", "cat", root+"/"+r.in.files[0])
	ipfs.job("`get`", "get", "-o", r.newPath(), root)
	car, err := os.Create(r.newPath())
	must(r.b, err)
	r.timeAlways("`get --car`", func() { ipfs.run(car, "dag", "export", root) })
	must(r.b, car.Close())
	ipfs.job("`verify`", "repo", "verify")

	rpcJobs(ipfs, root)
	gatewayJobs(r, "http://127.0.0.1:"+port+"/ipfs/"+root)

	r.withOneChange(func() { ipfs.job("`add` with one new file", append(add, "--pin=false")...) })
	ipfs.run(nil, "pin", "rm", root)
	ipfs.first("`gc` of the item", "repo", "gc")
	ipfs.job("import of a CAR file", "dag", "import", car.Name())
}

func (r *featureRun) restic() program {
	if _, err := exec.LookPath("restic"); err != nil {
		r.b.Skip("needs restic")
	}
	r.env = []string{"RESTIC_REPOSITORY=" + r.b.TempDir(), "RESTIC_CACHE_DIR=" + r.b.TempDir(), "RESTIC_PASSWORD=benchmark", "RESTIC_COMPRESSION=off"}
	restic := r.program("restic")
	restic.run(nil, "init")
	return restic
}

func resticJobs(r *featureRun) {
	restic, folder := r.restic(), r.in.folders[0]
	restic.first("`add`", "backup", folder)
	restic.job("`add` without a change", "backup", folder)
	restic.job("`cat`", "dump", "latest", folder+"/"+r.in.files[0])
	restic.job("`get`", "restore", "latest", "--target", r.newPath())
	restic.job("`ls -r`", "ls", "latest")
	restic.job("`find`", "find", "--snapshot", "latest", "f0")
	restic.job("`verify`", "check", "--read-data")
	restic.job("page: ZIP", "dump", "--archive", "zip", "latest", folder)

	r.withOneChange(func() { restic.job("`add` with one new file", "backup", folder) })
	restic.first("`follow add`", "backup", r.in.folders[3])
	restic.job("`follow sync` without a change", "backup", r.in.folders[3])
	restic.first("`add --private`", "backup", r.in.folders[1])
	restic.job("`get` of that", "restore", "latest", "--target", r.newPath())
}

const (
	wideAdd  = "`add` of a folder with 50,000 empty files"
	wideList = "`ls` of that folder"
)

func wideJobs(r *featureRun) {
	pinfold := r.pinfold(r.newPeer())
	pinfold.job(wideList, "ls", pinfold.first(wideAdd, "add", "-rQ", r.in.folders[0]))
}

func wideKuboJobs(r *featureRun) {
	ipfs := r.kuboClient(kubotest.Start(r.b).API)
	ipfs.job(wideList, "ls", ipfs.first(wideAdd, "add", "-rQ", r.in.folders[0]))
}

func wideResticJobs(r *featureRun) {
	restic := r.restic()
	restic.first(wideAdd, "backup", r.in.folders[0])
	restic.job(wideList, "ls", "latest")
}

const (
	importJob = "`state import` of 100,000 pins"
	exportJob = "`state export` of them"
)

func pinsetJobs(r *featureRun) {
	pinfold := r.pinfold(r.newPeer())
	pinfold.run(nil, "queue", "pause")
	pinfold.first(importJob, "state", "import", r.in.files[0])
	awaitIdle(r.b)
	pinfold.job(exportJob, "state", "export")
}

// rivalPinsetJobs runs while the peer is stopped, as ipfs-cluster demands.
func rivalPinsetJobs(r *featureRun) {
	i := slices.IndexFunc(programs(), isIPFSCluster)
	if i < 0 {
		r.b.Skip("needs -compare")
	}
	peer := ipfsclustertest.NewPeer(r.b, programs()[i])
	peer.Configure(r.b, fmt.Sprint("/ip4/127.0.0.1/tcp/", testnettest.FreePort(r.b)))

	service := r.program(peer.Exe, "--config", peer.Dir, "state")
	service.first(importJob, "import", "--force", r.in.files[0])
	service.job(exportJob, "export")
}
