//go:build secondtier

package peers_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	car "github.com/ipld/go-car/v2"
	"github.com/ipld/go-car/v2/storage"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/cli"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/frontend/pinningapi"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// pinScene is the cluster for one row of the table in frontends_test.go.
type pinScene struct {
	*daemontest.Rig
	t     *testing.T
	p1    *daemontest.Peer
	node  *ipfsclienttest.Fake // of p1
	rest  string               // URL of the API of p1
	token string

	item, old cid.Cid
	file      ipld.Node // real data; see useFile
	address   string    // under which the client asks for the item; "" for its CID

	// meanwhile runs what happens during a request. A client can hear of a change before the one who
	// made it has an answer, so ask waits for both.
	meanwhile sync.WaitGroup
}

type pinMember struct {
	give string
	node ipfsclienttest.Config
}

const (
	itemBytes   = 100e6 // of all simulated data but hugeItem
	pinPatience = time.Minute
	newName     = "ann/new"
)

var hugeItem = daemontest.SimulatedCID(1)

func contentOf(via frontEnd) []byte { return []byte("the only copy for " + via) }

func fileOf(via frontEnd) ipld.Node {
	content := contentOf(via)
	if via == viaGo { // it cannot ask for a CIDv1
		return merkledag.NodeWithData(unixfs.FilePBData(content, uint64(len(content))))
	}
	return merkledag.NewRawNode(content)
}

// fullerNode adds something that real nodes can do to the fake: it resolves a name in a folder.
type fullerNode struct{ daemontest.EmbeddedNode }

func (n fullerNode) Resolve(ctx context.Context, at string) (cid.Cid, error) {
	for l, err := range n.List(ctx, path.Dir(at)) {
		if err != nil || l.Name == path.Base(at) {
			return l.CID, err
		}
	}
	return cid.Undef, pinset.NotFound("%s does not exist", at)
}

func storeBlock(ctx context.Context, n ipfsclient.Node, b blocks.Block) error {
	return n.ImportBlocks(ctx, func(put func(blocks.Block) error) error { return put(b) }, ipfsclient.ImportOptions{})
}

func newPinScene(t *testing.T, r *daemontest.Rig, c pinCase) *pinScene {
	s := &pinScene{Rig: r, t: t, rest: "http://localhost"}
	r.World.SimulatedDAG = func(k cid.Cid) (pinset.Progress, bool) {
		if k == hugeItem {
			return pinset.Progress{Blocks: 100, Bytes: 10e12}, true
		}
		isFile := slices.ContainsFunc(frontEnds, func(via frontEnd) bool { return k == fileOf(via).Cid() })
		return pinset.Progress{Blocks: 100, Bytes: itemBytes}, k.Type() == cid.Raw && !isFile
	}

	if c.members == nil {
		c.members = []pinMember{holder}
	}
	for i, m := range c.members {
		set := map[string]string{"give": m.give, "network.heartbeat": "10s"}
		if r.Net == nil {
			set["api.listen"] = "127.0.0.1:0"
		}
		p, node := r.Prepare(set), r.World.NodeWith(m.node)
		node.SetOwner(true)
		p.Node, p.HasProxy = fullerNode{daemontest.EmbeddedNode{Node: node}}, true
		r.Add(p, "")
		if i == 0 {
			s.p1, s.node = p, node
		}
	}
	if c.copies != "" {
		r.SetPolicy("replication", c.copies)
	}
	s.pass(5 * time.Second) // the members learn what the others lend

	s.token = s.tokenOf(s.p1, c.prefix)
	if r.Net == nil {
		urls := s.p1.Daemon.StartInfo(t.Context()).API
		s.rest = urls[slices.IndexFunc(urls, func(u string) bool { return strings.HasPrefix(u, "http://") })]
	}
	return s
}

func (s *pinScene) tokenOf(p *daemontest.Peer, prefix string) string {
	token := api.Token{Note: "test", Scopes: []string{"read", "pin", "add"}, NamePrefix: prefix}
	return daemontest.Must(p.AddToken(s.t.Context(), token, "")).Text
}

// useDataOf gives a front end items of its own.
func (s *pinScene) useDataOf(via frontEnd) {
	i := slices.Index(frontEnds, via)
	s.item, s.old, s.file, s.address = daemontest.SimulatedCID(100+i), daemontest.SimulatedCID(200+i), fileOf(via), ""
}

// pass lets virtual time pass. In real time, it does nothing.
func (s *pinScene) pass(d time.Duration) {
	if s.Net != nil {
		time.Sleep(d)
	}
}

// What is given.

func inTurn(steps ...func(*pinScene)) func(*pinScene) {
	return func(s *pinScene) {
		for _, step := range steps {
			if step != nil {
				step(s)
			}
		}
	}
}

func (s *pinScene) pin(k cid.Cid, options string) {
	_, err := s.p1.PinWith(s.t.Context(), k.String(), daemontest.Must(url.ParseQuery(options)))
	daemontest.NoError(s.t, err)
}

func pinnedWith(options string) func(*pinScene) {
	return func(s *pinScene) { s.pin(s.item, options) }
}

func oldPinnedWith(options string) func(*pinScene) {
	return func(s *pinScene) { s.pin(s.old, options) }
}

func (s *pinScene) pinOld() { s.pin(s.old, "wait=pinned:1") }

func (s *pinScene) awaitExpiry() {
	kubotest.Eventually(s.t, time.Minute, "the pin has expired", func() error {
		if p, _, err := s.p1.PinOf(s.t.Context(), s.item, ""); err == nil && !p.Expired(time.Now()) {
			return fmt.Errorf("it lasts until %s", p.ExpireAt)
		}
		return nil
	})
}

func (s *pinScene) removeSoon() {
	removal := pinset.Removal{CID: s.item, Force: true}
	s.meanwhile.Go(func() {
		time.Sleep(5 * time.Second)
		if _, err := s.p1.Unpin(s.t.Context(), removal); err != nil {
			s.t.Error(err)
		}
	})
}

func (s *pinScene) evictHolderOfOld() {
	friend := s.Join(nil).ID(s.t)
	s.pin(s.old, "wait=seen:2&name="+newName+"&user-allocations="+friend.String())
	s.friendIsOff()
	daemontest.NoError(s.t, s.p1.RemovePeer(s.t.Context(), friend))
	s.Peers = s.Peers[:1]
	daemontest.AwaitMembers(s.t, s.p1, 1)
}

func (s *pinScene) friendIsOff() {
	s.End(s.Peers[1])
	s.pass(15 * time.Second)
}

func (s *pinScene) friendPauses() {
	daemontest.NoError(s.t, s.Peers[1].Pause(s.t.Context(), 0))
	s.pass(5 * time.Second)
}

func (s *pinScene) friendSets(key, value string) {
	daemontest.Must(s.Peers[1].Set(s.t.Context(), map[string]string{key: value}))
	s.pass(5 * time.Second)
}

func (s *pinScene) friendIsOutsideHours() {
	from := time.Now().Add(5 * time.Hour)
	s.friendSets("traffic.schedule", from.Format("15:04-")+from.Add(time.Hour).Format("15:04"))
}

// friendUsesUpTraffic sets a huge limit, because a small one would make p3 a holder in his place.
func (s *pinScene) friendUsesUpTraffic() {
	s.pin(hugeItem, "wait=pinned:2")
	s.pass(time.Minute) // the traffic is counted
	s.friendSets("traffic.day", "5TB")
}

func (s *pinScene) nodeHangs() { s.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.Hang}) }

func (s *pinScene) useFile() { s.item = s.file.Cid() }

func (s *pinScene) ownerPins() {
	s.useFile()
	daemontest.NoError(s.t, storeBlock(s.t.Context(), s.node, s.file))
	daemontest.NoError(s.t, s.node.Pin(s.t.Context(), s.item, pinset.PinOptions{Mode: pinset.Recursive, Name: "mine"}))
}

func (s *pinScene) useFolder() {
	folder := unixfs.EmptyDirNode()
	daemontest.NoError(s.t, folder.AddNodeLink("file", s.file))
	daemontest.NoError(s.t, storeBlock(s.t.Context(), s.node, folder))
	s.address = "/ipfs/" + folder.Cid().String() + "/file"
}

// What is seen afterwards.

func (s *pinScene) ownerUnpins() string {
	s.node.Forget(s.item)
	for _, err := range s.node.GC(s.t.Context()) {
		daemontest.NoError(s.t, err)
	}
	if s.node.Has(s.item) {
		return "the file stays"
	}
	return "the file is lost"
}

// holders looks twice, so that it also notices a stand-in that was not awaited.
func (s *pinScene) holders() string {
	look := func() string {
		names := []string{"held by"}
		for i, p := range s.Peers {
			if p.Node.(fullerNode).Node.(*ipfsclienttest.Fake).Holds(s.item) {
				names = append(names, fmt.Sprint("p", i+1))
			}
		}
		return strings.Join(names, " ")
	}
	first := look()
	s.pass(30 * time.Second)
	return strings.Join(slices.Compact([]string{first, look()}), ", later ")
}

// stored describes the item's pin, as in "recursive name=first expires".
func (s *pinScene) stored() string {
	p, _, err := s.p1.PinOf(s.t.Context(), s.item, "")
	if pinset.KindOf(err) == pinset.KindNotFound {
		return "no pin"
	}
	daemontest.NoError(s.t, err)

	text := p.Mode.String()
	if p.Name != "" {
		text += " name=" + p.Name
	}
	if p.Priority != 0 {
		text += fmt.Sprint(" priority=", p.Priority)
	}
	if colour := p.Metadata["colour"]; colour != "" {
		text += " colour=" + colour
	}
	if len(p.Include) > 0 {
		text += fmt.Sprint(" on=", p.Include)
	}
	if !p.ExpireAt.IsZero() {
		text += " expires"
	}
	return text
}

func (s *pinScene) versions() string {
	s.pass(time.Minute)
	if _, _, err := s.p1.PinOf(s.t.Context(), s.old, ""); pinset.KindOf(err) == pinset.KindNotFound {
		return s.stored() + "; the old one is gone"
	}
	return s.stored() + "; the old one stays"
}

// The clients.

// ask sends the request of a wish, and returns the answer; see pinCase.
func (s *pinScene) ask(via frontEnd, request string) string {
	request = strings.NewReplacer("/{cid}", path.Join("/", cmp.Or(s.address, s.item.String())), "{cid}", cmp.Or(s.address, s.item.String()),
		"{old}", s.old.String(), "{name}", newName).Replace(request)
	began := time.Now()
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*pinPatience)
	defer cancel()
	defer s.meanwhile.Wait()

	var err error
	switch via {
	case viaCommand:
		err = s.command(ctx, strings.Fields(request))
	case viaService:
		err = s.askService(ctx, request)
	case viaGo:
		err = s.callClient(ctx, strings.Fields(request))
	default:
		_, err = s.send(ctx, via, request)
	}

	switch isLate := time.Since(began) >= pinPatience; {
	case isLate:
		return fmt.Sprint("waits: ", err)
	case err != nil:
		return fmt.Sprint("fails: ", err)
	}
	return "yes"
}

// upload returns the name and the content of {file} or {car}, and "" for other words.
func (s *pinScene) upload(word string) (name string, content []byte) {
	switch word {
	case "{file}":
		return "file", s.file.RawData()
	case "{car}":
		var file bytes.Buffer
		w := daemontest.Must(storage.NewWritable(&file, []cid.Cid{s.file.Cid()}, car.WriteAsCarV1(true)))
		daemontest.NoError(s.t, w.Put(s.t.Context(), s.file.Cid().KeyString(), s.file.RawData()))
		return "file.car", file.Bytes()
	}
	return "", nil
}

func (s *pinScene) command(ctx context.Context, args []string) error {
	for i, arg := range args {
		if name, content := s.upload(arg); name != "" {
			args[i] = filepath.Join(s.t.TempDir(), name)
			daemontest.NoError(s.t, os.WriteFile(args[i], content, 0o600))
		}
	}
	if s.Net != nil {
		ctx = cli.WithClient(ctx, s.p1.Client)
	}

	var problems strings.Builder
	args = append([]string{"pinfold", "--api", s.rest, "--token", s.token}, args...)
	if cli.Run(ctx, args, cli.Streams{In: strings.NewReader(""), Out: io.Discard, Err: &problems}) != 0 {
		return errors.New(strings.Join(strings.Fields(problems.String()), " "))
	}
	return nil
}

// callClient calls methods of the public Go client, one after the other.
func (s *pinScene) callClient(ctx context.Context, methods []string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, pinPatience)
	defer cancel()
	c := client.New(s.rest, s.token)
	if s.Net != nil {
		c = client.NewWithDialer(s.p1.Dial, "")
	}
	defer c.Close()

	for _, method := range methods {
		switch {
		case err != nil:
		case method == "Pin":
			err = c.Pin(ctx, s.item, client.Options{})
		case method == "PinNamed":
			err = c.Pin(ctx, s.item, client.Options{Name: newName})
		case method == "UnpinOld":
			err = c.Unpin(ctx, client.Pin{CID: s.old})
		case method == "Wait":
			err = c.Wait(ctx, s.item)
		case method == "Add":
			_, err = c.Add(ctx, bytes.NewReader(contentOf(viaGo)), client.Options{})
		default:
			s.t.Fatalf("the client has no method %s", method)
		}
	}
	return err
}

// askService knows the method POLL, which posts a request and then waits for its status.
func (s *pinScene) askService(ctx context.Context, request string) error {
	var status struct {
		RequestID, Status string
		Info              map[string]string
		Results           []struct{ RequestID string }
	}
	send := func(request string) error {
		body, err := s.send(ctx, viaService, request)
		if err != nil || len(body) == 0 {
			return err
		}
		return json.Unmarshal(body, &status)
	}

	if strings.Contains(request, "{request}") {
		if err := send("GET /pins?status=queued,pinning,pinned&cid=" + s.old.String()); err != nil || len(status.Results) != 1 {
			s.t.Fatalf("the old pin has the requests %v, %v, want one", status.Results, err)
		}
		request = strings.Replace(request, "{request}", status.Results[0].RequestID, 1)
	}

	end := time.Now().Add(pinPatience)
	err := send(strings.Replace(request, "POLL", "POST", 1))
	for pause := 10 * time.Millisecond; err == nil && strings.HasPrefix(request, "POLL") && status.Status != "pinned"; pause += pause / 2 {
		if status.Status == "failed" || time.Now().After(end) {
			return fmt.Errorf("%s: %s", status.Status, status.Info["status_details"])
		}
		time.Sleep(min(pause, 5*time.Second))
		err = send("GET /pins/" + status.RequestID)
	}
	return err
}

// send sends "METHOD PATH [BODY]".
func (s *pinScene) send(ctx context.Context, via frontEnd, request string) ([]byte, error) {
	method, rest, _ := strings.Cut(request, " ")
	address, text, _ := strings.Cut(rest, " ")
	client, base := s.p1.HTTP(), s.rest
	if s.Net == nil {
		client = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	}
	switch via {
	case viaProxy:
		client, base = s.p1.Proxy(), "http://localhost/api/v0"
	case viaService:
		base += pinningapi.Path
	}

	var body io.Reader = strings.NewReader(text)
	header := http.Header{"Te": {"trailers"}}
	if name, content := s.upload(text); name != "" {
		form := files.NewMultiFileReader(files.NewMapDirectory(map[string]files.Node{name: files.NewBytesFile(content)}), true, false)
		body = form
		header.Set("Content-Type", "multipart/form-data; boundary="+form.Boundary())
	}
	if via == viaREST {
		header.Set("User-Agent", "pinfold")
	}
	header.Set("Authorization", "Bearer "+s.token)

	r := daemontest.Must(http.NewRequestWithContext(ctx, method, base+address, body))
	r.Header = header
	response, err := client.Do(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if late := response.Trailer.Get("X-Stream-Error"); late != "" || response.StatusCode >= http.StatusBadRequest {
		return nil, errors.New(cmp.Or(late, string(answer)))
	}
	return answer, err
}
