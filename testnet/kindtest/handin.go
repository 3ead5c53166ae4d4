package kindtest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/features/rules"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// Author is the peer at which data is handed in.
type Author struct {
	API   *restclient.Client
	Dial  func(ctx context.Context, network, addr string) (net.Conn, error) // connects to the same API
	Admin *restclient.Client                                                // an admin, which can be the same peer
}

// HandIn gives the data to a peer, and returns when the peer has acknowledged it. If the way is
// Fetched, the caller must let a stranger offer the blocks in Living.
func (d *Data) HandIn(ctx context.Context, a Author) error {
	return d.Way.handIn(d, ctx, a)
}

// options returns the parameters of a pin with the sample's form.
func (d *Data) options(name string) url.Values {
	q := url.Values{"name": {name}}
	switch d.Form {
	case Split:
		q.Set("split", "true")
	case Coded:
		q.Set("raid", "2+1")
	}
	return q
}

// Errors reads a response to its end, and returns its errors.
func Errors[T any](lines iter.Seq2[T, error]) (all error) {
	for _, err := range lines {
		all = errors.Join(all, err)
	}
	return all
}

// notePins adds the pins that the peer lists now to d.Pins.
func (d *Data) notePins(ctx context.Context, a Author) {
	for p, err := range a.API.Pins(ctx) {
		if err == nil {
			d.Pins = append(d.Pins, p)
		}
	}
}

// add adds the folder under two names, which makes two items of one CID.
func (d *Data) add(ctx context.Context, a Author) error {
	for _, name := range []string{d.Name, d.Name + " again"} {
		q := d.options(name)
		maps.Copy(q, url.Values{"cid-version": {"1"}, "chunker": {d.chunker()}, "from": {name}})
		dir := files.NewMapDirectory(map[string]files.Node{name: folderOf(d.contents)})

		isFirst := true
		for _, err := range a.API.Add(ctx, dir, q) {
			if err != nil {
				return err
			}
			if isFirst {
				d.notePins(ctx, a)
			}
			isFirst = false
		}
	}
	return nil
}

func (d *Data) pinCID(ctx context.Context, a Author) error {
	_, err := a.API.PinWith(ctx, d.Root.String(), d.options(d.Name))
	return err
}

// pinPaths lets the peer resolve the paths first, as clients of Kubo and ipfs-cluster do.
func (d *Data) pinPaths(ctx context.Context, a Author) error {
	return d.pinAddresses(ctx, a, d.options(d.Name))
}

// pinAliases leaves the paths to the members.
func (d *Data) pinAliases(ctx context.Context, a Author) error {
	options := d.options(d.Name)
	options.Set("lookup", "true")
	return d.pinAddresses(ctx, a, options)
}

// pinAddresses pins two addresses that lead to the same folder.
func (d *Data) pinAddresses(ctx context.Context, a Author, options url.Values) error {
	first := d.Files[0]
	first.Address = strings.Replace(first.Address, "/item/", "/same/", 1)
	d.Files = append(d.Files, first)

	for _, entry := range []string{"/item", "/same"} {
		if _, err := a.API.PinWith(ctx, d.parent+entry, options); err != nil {
			return err
		}
	}
	return nil
}

// addList adds a list with a path, and with the CID of a single file.
func (d *Data) addList(ctx context.Context, a Author) error {
	entries := lists.Entries{{Address: d.parent + "/item", Name: d.Name}, {Address: d.single.String(), Name: "single"}}
	for tally, err := range a.API.Stream(ctx, lists.Add, lists.AddRequest{ByName: lists.ByName{Name: d.Name}, Entries: entries}) {
		if err != nil || tally.Failed > 0 {
			return fmt.Errorf("add the list: %v %v", err, tally.Problems)
		}
	}
	d.notePins(ctx, a)
	return nil
}

// RuleCopies is the number of copies that a rule gives to a CAR file.
const RuleCopies = 3

// importCAR is `pin add` of a CAR file, for which a rule asks for a third copy.
func (d *Data) importCAR(ctx context.Context, a Author) error {
	rule := rules.Change{ByID: rules.ByID{ID: strings.ToLower(d.Name)}, Rule: rules.Rule{Name: d.Name, Min: RuleCopies, Max: RuleCopies}}
	if _, err := a.Admin.Call(ctx, rules.Set, rule); err != nil {
		return err
	}

	q := d.options(d.Name)
	maps.Copy(q, url.Values{"format": {"car"}, "merge": {"true"}})
	return Errors(a.API.Add(ctx, files.NewMapDirectory(map[string]files.Node{"old.car": files.NewReaderFile(CAR(d.Living))}), q))
}

// FollowRequest returns the request to follow a folder with the sample's form.
func (d *Data) FollowRequest(dir, name string) follow.SourceRequest {
	r := follow.SourceRequest{Source: dir, Name: name, Options: map[string]string{}}
	r.Folder = follow.FolderOptions{NoMtime: new(true), NoMode: new(true), CIDVersion: new(1), Chunker: d.chunker()}
	for key, values := range d.options(name) {
		r.Options[key] = values[0]
	}
	delete(r.Options, "name")
	return r
}

// follow saves two versions of a followed folder, and publishes the list of pins.
func (d *Data) follow(ctx context.Context, a Author) error {
	d.followed = cmp.Or(d.followed, d.t.TempDir())
	dir := d.followed
	for path, data := range d.contents {
		d.must(os.MkdirAll(filepath.Join(dir, filepath.Dir(path)), 0o700))
		d.must(os.WriteFile(filepath.Join(dir, path), data, 0o600))
	}

	if _, err := a.API.Call(ctx, follow.Add, api.BodyOf(d.FollowRequest(dir, d.Name))); err != nil {
		return err
	}

	next := maps.Clone(d.contents)
	next["b/new"] = d.noise(d.blockSize)
	delete(next, "a/0")
	d.addVersion(next)
	d.must(os.WriteFile(filepath.Join(dir, "b/new"), next["b/new"], 0o600))
	d.must(os.Remove(filepath.Join(dir, "a/0")))
	if _, err := a.API.Call(ctx, follow.Sync, follow.SyncQuery{Name: d.Name}); err != nil {
		return err
	}

	if _, err := a.Admin.Call(ctx, rights.SetPolicy, api.BodyOf(map[string]string{"public": "true"})); err != nil {
		return err
	}
	_, err := a.Admin.Get(ctx, publish.Start)
	return err
}

// Quota returns the quota of the sample's token in bytes. It has room for all that the sample
// declares, and for less than one further block.
func (d *Data) Quota() uint64 {
	return uint64((len(d.contents)+3)*d.blockSize + d.blockSize/2 + 10_000)
}

// request asks the Pinning Service for the folder, with a new token that has a quota.
func (d *Data) request(ctx context.Context, a Author) error {
	made, err := a.API.AddToken(ctx, api.Token{Note: d.Name, Scopes: []string{string(pinset.ScopePSA)}, Owner: strings.ToLower(d.Name), Quota: d.Quota()}, "")
	if err != nil {
		return err
	}
	d.token = made.Text
	return d.Request(ctx, a, d.Root)
}

// ErrOverQuota is the error of Request if the quota is used up.
var ErrOverQuota = errors.New("the quota is used up")

// Request asks the Pinning Service for a CID, with the sample's token.
func (d *Data) Request(ctx context.Context, a Author, k cid.Cid) error {
	return d.callService(ctx, a, http.MethodPost, "", fmt.Sprintf(`{"cid": %q, "name": %q}`, k, d.Name), new(struct{}))
}

// RequestStatus returns the status of the token's request for a CID, such as "pinned".
func (d *Data) RequestStatus(ctx context.Context, a Author, k cid.Cid) (string, error) {
	var list struct{ Results []struct{ Status string } }
	err := d.callService(ctx, a, http.MethodGet, "?status=queued,pinning,pinned,failed&cid="+k.String(), "", &list)
	if err != nil || len(list.Results) == 0 {
		return "", err
	}
	return list.Results[0].Status, nil
}

func (d *Data) callService(ctx context.Context, a Author, method, query, body string, answer any) error {
	r, err := http.NewRequestWithContext(ctx, method, "http://pinfold/psa/pins"+query, strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Authorization", "Bearer "+d.token)
	r.Header.Set("Content-Type", "application/json")

	response, err := (&http.Transport{DialContext: a.Dial, DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case strings.Contains(string(text), "INSUFFICIENT_FUNDS"):
		return ErrOverQuota
	case response.StatusCode >= http.StatusBadRequest:
		return fmt.Errorf("the Pinning Service answers %s: %s", response.Status, text)
	}
	return json.Unmarshal(text, answer)
}
