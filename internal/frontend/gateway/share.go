package gateway

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"net/url"
	gopath "path"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/boxo/path"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/network/publicaddr"
	"github.com/pinfold/pinfold/pinset"
)

// records contains one record for each link, and each member who has made it; see ownID.
const records = pinset.RecordKind[record]("share")

// endedKeys contains the keys of the links that somebody has ended. Removing their records is not
// enough, because a member who has not heard of that can share the same thing, and write the key again.
const endedKeys = pinset.RecordKind[bool]("endedshare")

// maxShareName is the maximum length of a share's name, in bytes.
const maxShareName = 1024

type record struct {
	Root   string `cbor:"root"`             // CID of the pin that contains the shared data
	Name   string `cbor:"name"`             // name of the pin, followed by the path below it
	Dir    bool   `cbor:"dir,omitempty"`    // whether the shared data is a folder
	Expire int64  `cbor:"expire,omitempty"` // in Unix seconds; 0 means never

	// These fields find the shared data in other versions, after Root was removed.
	Items []sharedItem `cbor:"items,omitempty"` // the items of which Root is a version
	Path  string       `cbor:"path,omitempty"`  // path of the data below Root

	// A link with a key has one of these fields; see key.go.
	Data   string `cbor:"data,omitempty"`   // CID of the shared data
	Latest bool   `cbor:"latest,omitempty"` // whether the link leads to Path in the newest version of the only item

	Hidden bool `cbor:"hidden,omitempty"` // whether the link also gives hidden names; see hidden.go
}

func (r record) expired(now time.Time) bool { return r.Expire != 0 && now.Unix() >= r.Expire }

func recordID(c cid.Cid) string { return pinset.V1(c).String() }

// pinOf returns a pin of a CID that has not expired. It prefers one that includes the linked
// blocks, and then one with a name.
func (g *Gateway) pinOf(ctx context.Context, c cid.Cid) (best pinset.Pin, found bool, err error) {
	pins, err := g.cfg.State.PinsOf(ctx, c)
	for _, p := range pins {
		if p.Expired(g.cfg.Clock.Now()) {
			continue
		}
		if !found || p.Mode == pinset.Recursive && (best.Mode != pinset.Recursive || best.Name == "") {
			best, found = p, true
		}
	}
	return best, found, err
}

// workingShare returns a share that makes a link work now, and the version that has its data, or
// cid.Undef. The error is errUnsure if that depends on a version that cannot be read.
func (g *Gateway) workingShare(ctx context.Context, prefix string, key cid.Cid) (_ madeShare, version cid.Cid, _ error) {
	shares, err := g.sharesOf(ctx, prefix, key)
	if err != nil || g.isolated() {
		return madeShare{}, cid.Undef, err
	}

	var failed error
	for _, s := range shares {
		root, err := g.keptIn(ctx, s, searchTime)
		if root.Defined() {
			return s, root, nil
		}
		failed = cmp.Or(failed, err)
	}
	return madeShare{}, cid.Undef, failed
}

// AddShare lets everybody who has the link read a file or folder, on the gateways of all members.
// If the same thing has a link already, it returns that one. The error is KindNotFound if the path
// does not begin with a pin, and KindRefused in an isolated cluster.
func (g *Gateway) AddShare(ctx context.Context, q ShareRequest) (Shares, error) {
	if g.isolated() {
		return Shares{}, pinset.Errorf(pinset.KindRefused, "this cluster is isolated, so only its members can read its files").
			WithHint("add the file to another cluster, and share it there")
	}
	if err := g.cfg.Members.CheckWriter(); err != nil {
		return Shares{}, err
	}
	if q.Reuse != "" && !q.Latest {
		return Shares{}, pinset.Invalid("only a share link to the newest version can get an earlier address")
	}

	r, err := g.describe(ctx, q)
	if err != nil {
		return Shares{}, err
	}
	key, err := g.chooseKey(ctx, r, q.Reuse)
	if err != nil {
		return Shares{}, err
	}
	existing, err := g.sharesOf(ctx, r.prefix(), key)
	if err != nil {
		return Shares{}, err
	}

	var before *Share
	r.Expire = g.endAfter(q.DefaultExpireIn)
	if len(existing) > 0 {
		last := lastToEnd(existing)
		r.Expire = last.Expire
		before = new(last.share("", true))
	}
	if q.ExpireIn != nil {
		r.Expire = g.endAfter(*q.ExpireIn)
	}

	id := g.ownID(r, key)
	op, err := records.Set(id, r)
	if err != nil {
		return Shares{}, err
	}
	ops := []pinset.Op{op}
	for _, s := range existing {
		if s.id != id && s.outlasts(r) { // a link works until its last record ends
			ops = append(ops, records.Remove(s.id))
		}
	}
	if q.Reuse != "" {
		ops = append(ops, endedKeys.Remove(recordID(key)))
	}
	if err := g.commit(ctx, ops...); err != nil {
		return Shares{}, err
	}

	g.awaitRouter(ctx)
	others := slices.DeleteFunc(existing, func(s madeShare) bool { return s.id == id || s.outlasts(r) })
	made, err := g.listed(ctx, append([]madeShare{{r, id, key, g.cfg.Self}}, others...))
	made.Before = before
	return made, err
}

// endAfter returns record.Expire for a link that lasts so many seconds from now, or forever for 0.
func (g *Gateway) endAfter(seconds uint32) int64 {
	if seconds == 0 {
		return 0
	}
	return g.cfg.Clock.Now().Unix() + int64(seconds)
}

// describe returns the record for a request, without an expiry time.
func (g *Gateway) describe(ctx context.Context, q ShareRequest) (record, error) {
	p, err := parseSharedPath(q.Path)
	if err != nil {
		return record{}, err
	}

	below := p.Segments()[2:]
	root, err := pinset.DataOf(ctx, g.cfg.State, p.RootCid())
	if err != nil {
		return record{}, err
	}
	if pinset.IsAliasCID(root) {
		return record{}, pinset.NotFound("the members have not found this address yet").WithHint("%s", pinset.DoStatus.With(root))
	}

	pin, found, err := g.pinOf(ctx, root)
	if err != nil {
		return record{}, err
	}
	if !found && len(below) > 0 {
		return record{}, pinset.NotFound("the cluster no longer has this version of the folder, or never had it").
			WithHint("open the newest version, and share from there")
	}
	if !found || pin.Mode != pinset.Recursive {
		return record{}, pinset.NotFound("the cluster has no recursive item with the CID %s", root).
			WithHint("to share a file in a folder, name the folder too: %s", pinset.DoShare.With("FOLDER/FILE"))
	}

	if pin.IsPrivate() {
		return record{}, pinset.Errorf(pinset.KindRefused, "%q is private, so it has no share links", pin.Name).WithHint("get the file, and add it as another item")
	}

	items, err := g.chosenItems(ctx, p.RootCid(), q)
	if err != nil {
		return record{}, err
	}
	name := root.String() // readers do not see this, and must not get the name of an item that was not meant
	if len(items) == 1 {
		name = cmp.Or(items[0].Name, items[0].Newest().Address, name)
	}

	r := record{Root: recordID(root), Name: strings.Join(append([]string{name}, below...), "/"), Path: strings.Join(below, "/"), Latest: q.Latest, Hidden: q.Hidden}
	if len(r.Name) > maxShareName {
		return record{}, pinset.Invalid("the path has %d bytes, and the limit is %d", len(r.Name), maxShareName)
	}
	for _, item := range items {
		r.Items = append(r.Items, sharedItem(item.Key))
	}

	link, err := unixfs.Stat(ctx, unixfs.NewReader(1, func(ctx context.Context, c cid.Cid) ([]byte, error) {
		b, err := g.block(ctx, c, false)
		if err != nil {
			return nil, pinset.Wrap(pinset.KindUnavailable, err, "read the folder")
		}
		return b.RawData(), nil
	}), "/ipfs/"+root.String()+"/"+r.Path)

	if link.Target != "" {
		return record{}, pinset.Invalid("%s is a symbolic link", r.Name).WithHint("share a folder that contains both the link and its target")
	}

	if len(below) == 0 {
		link.CID = root // a whole pin can be shared before its data has arrived
	} else if err != nil {
		return record{}, err
	}

	r.Dir = link.Dir
	if !q.Latest {
		r.Data = recordID(link.CID)
	}
	return r, nil
}

// parseSharedPath parses ShareRequest.Path.
func parseSharedPath(text string) (path.ImmutablePath, error) {
	p, err := parsePath("/ipfs/" + strings.TrimPrefix(pinset.ContentPath(text), "/ipfs/"))
	if err != nil {
		return p, pinset.Invalid("path %q: want CID or CID/PATH", text)
	}
	return p, nil
}

func parsePath(text string) (path.ImmutablePath, error) {
	p, err := path.NewPath(text)
	if err != nil {
		return path.ImmutablePath{}, err
	}
	return path.NewImmutablePath(p)
}

// commit makes changes, and also removes the records that have expired.
func (g *Gateway) commit(ctx context.Context, ops ...pinset.Op) error {
	entries, err := g.cfg.State.Records(ctx, records.Prefix())
	if err != nil {
		return err
	}

	const slack, most = 24 * time.Hour, 100 // slack allows for a clock that is ahead
	for id, r := range records.Decode(entries) {
		isChanged := slices.ContainsFunc(ops, func(op pinset.Op) bool { return op.Key == records.Key(id) })
		if r.expired(g.cfg.Clock.Now().Add(-slack)) && !isChanged && len(ops) < most {
			ops = append(ops, records.Remove(id))
		}
	}

	_, err = g.cfg.State.Commit(ctx, ops...)
	return err
}

// RemoveShare ends the link with a key, or else the links to a CID, whoever has made them. The error is
// KindNotFound if there are none.
func (g *Gateway) RemoveShare(ctx context.Context, c cid.Cid) error {
	if err := g.cfg.Members.CheckWriter(); err != nil {
		return err
	}
	ops, err := g.removals(ctx, c)
	if err != nil {
		return err
	}
	if len(ops) == 0 {
		return pinset.NotFound("%s is not shared", c).WithHint("%s", pinset.DoShareLs)
	}
	return g.commit(ctx, ops...)
}

// ListShares returns the shares that have not ended, sorted by name.
func (g *Gateway) ListShares(ctx context.Context) (Shares, error) {
	shares, err := g.readShares(ctx, records.Prefix())
	if err != nil {
		return Shares{}, err
	}
	slices.SortStableFunc(shares, func(a, b madeShare) int { return cmp.Compare(a.Name, b.Name) })
	return g.listed(ctx, shares)
}

func (m madeShare) share(gatewayURL string, kept bool) Share {
	s := Share{CID: m.cid, Data: m.data(), Name: m.Name, Path: m.prefix() + m.cid.String(), Latest: m.Latest, Hidden: m.Hidden, Unpinned: !kept}
	s.Root, _ = cid.Decode(m.Root) // a share with an invalid root is not kept
	for _, item := range m.Items {
		s.Items = append(s.Items, SharedItem{item.User, item.ID.String()})
	}

	title := titleOf(m.Name)
	if m.Dir {
		s.Path += "/"
	} else if title != "" {
		s.Path += "?" + url.Values{"filename": {title}}.Encode()
	}

	if gatewayURL != "" {
		s.URL = gatewayURL + s.Path
	}
	if m.Expire != 0 {
		s.Expires = time.Unix(m.Expire, 0).UTC()
	}
	return s
}

// gatewayReach says who can open links to this peer's gateway, without the share port.
func (g *Gateway) gatewayReach() Reach {
	addr, err := g.listening()
	out := reachOf(addr, g.cfg.URL, g.cfg.LocalIP)
	if err != nil {
		out.Missing = "this computer's gateway has not started: " + err.Error()
	}
	return out
}

// reachOf says who can connect to a gateway. addr is its host:port, or "" if it does not listen.
func reachOf(addr, configured string, localIP func() string) Reach {
	host, port, _ := net.SplitHostPort(addr)
	switch {
	case addr == "":
		return Reach{Audience: Nobody, Who: "nobody can open the share link on this computer's gateway", Missing: "this computer's gateway is off",
			Todo: adviceToOpen}
	case configured != "":
		u, _ := url.Parse(configured) // the daemon has validated it
		if audienceOf(u.Hostname()) == Internet {
			return Reach{Audience: Internet, URL: configured,
				Who: "everybody who has the share link can open it, if " + u.Host + " leads to this computer's gateway; pinfold has not checked that"}
		}
		host = u.Hostname()
	default:
		if net.ParseIP(host).IsUnspecified() {
			host = localIP()
		}
		configured = "http://" + net.JoinHostPort(host, port)
	}

	out := Reach{Audience: audienceOf(host), URL: configured}
	switch out.Audience {
	case Computer:
		out.Who = "only this computer can open the share link"
		out.Missing = "the gateway has no address that other computers can reach"
		out.Todo = adviceToOpen
	case Network:
		out.Who = "only people in your local network can open the share link"
		out.Missing = "the gateway has no address on the Internet"
		out.Todo = adviceToOpen
	default:
		out.Who = "everybody who has the share link can open it, if no firewall blocks port " + port + "; pinfold has not checked that"
	}
	return out
}

// audienceOf guesses from a host name or IP address who can connect to it.
func audienceOf(host string) Audience {
	ip, err := netip.ParseAddr(host)
	ip = ip.Unmap()
	switch {
	case host == "localhost" || ip.IsLoopback():
		return Computer
	case err == nil && !publicaddr.IsIP(ip):
		return Network
	case err != nil && slices.Contains([]string{"", ".local", ".lan", ".internal", ".arpa"}, gopath.Ext(host)):
		return Network
	}
	return Internet
}
