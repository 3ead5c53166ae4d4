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

// records contains one record for each shared file or folder, and each member who shares it; see ownID.
const records = pinset.RecordKind[record]("share")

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

	Latest bool `cbor:"latest,omitempty"` // whether the link leads to Path in the newest version of the only item; see latest.go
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

// isShared reports whether the link to a CID works now. The error is errUnsure if that
// depends on a version that cannot be read.
func (g *Gateway) isShared(ctx context.Context, c cid.Cid) (bool, error) {
	shares, err := g.sharesOf(ctx, c, false)
	if err != nil || g.isolated() {
		return false, err
	}

	var failed error
	for _, s := range shares {
		root, err := g.keptIn(ctx, s, searchTime)
		if root.Defined() {
			return true, nil
		}
		failed = cmp.Or(failed, err)
	}
	return false, failed
}

// AddShare lets everybody who has the link read a file or folder, on the gateways of all
// members. If this member shares it already, the new expiry time replaces the old one. The error is
// KindNotFound if the path does not begin with a pin, and KindRefused in an isolated cluster.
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

	target, r, err := g.describe(ctx, q)
	if err == nil && q.Latest {
		target, r, err = g.asLatest(ctx, r, q)
	}
	if err != nil {
		return Shares{}, err
	}
	if q.ExpireIn > 0 {
		r.Expire = g.cfg.Clock.Now().Unix() + int64(q.ExpireIn)
	}

	op, err := records.Set(g.ownID(target), r)
	if err != nil {
		return Shares{}, err
	}
	if err := g.commit(ctx, op); err != nil {
		return Shares{}, err
	}

	g.awaitRouter(ctx)
	own := madeShare{r, g.ownID(target), pinset.V1(target), g.cfg.Self}
	others, err := g.sharesOf(ctx, target, q.Latest)
	if err != nil {
		return Shares{}, err
	}

	others = slices.DeleteFunc(others, func(s madeShare) bool { return s.id == own.id })
	return g.listed(ctx, append([]madeShare{own}, others...))
}

// describe returns the CID at a path below a pin, and its record without an expiry time.
func (g *Gateway) describe(ctx context.Context, q ShareRequest) (cid.Cid, record, error) {
	p, err := parseSharedPath(q.Path)
	if err != nil {
		return cid.Undef, record{}, err
	}

	below := p.Segments()[2:]
	root, err := pinset.DataOf(ctx, g.cfg.State, p.RootCid())
	if err != nil {
		return cid.Undef, record{}, err
	}
	if pinset.IsAliasCID(root) {
		return cid.Undef, record{}, pinset.NotFound("the members have not found this address yet").WithHint("%s", pinset.DoStatus.With(root))
	}

	pin, found, err := g.pinOf(ctx, root)
	if err != nil {
		return cid.Undef, record{}, err
	}
	if !found && len(below) > 0 {
		return cid.Undef, record{}, pinset.NotFound("the cluster no longer has this version of the folder, or never had it").
			WithHint("open the newest version, and share from there")
	}
	if !found || pin.Mode != pinset.Recursive {
		return cid.Undef, record{}, pinset.NotFound("the cluster has no recursive item with the CID %s", root).
			WithHint("to share a file in a folder, name the folder too: %s", pinset.DoShare.With("FOLDER/FILE"))
	}

	r := record{Root: recordID(root), Name: strings.Join(append([]string{cmp.Or(pin.Name, root.String())}, below...), "/")}
	if len(r.Name) > maxShareName {
		return cid.Undef, record{}, pinset.Invalid("the path has %d bytes, and the limit is %d", len(r.Name), maxShareName)
	}

	r.Path = strings.Join(below, "/")
	if r.Items, err = g.itemsOf(ctx, root); err != nil {
		return cid.Undef, record{}, err
	}

	link, err := unixfs.Stat(ctx, unixfs.NewReader(1, func(ctx context.Context, c cid.Cid) ([]byte, error) {
		b, err := g.block(ctx, c, false)
		if err != nil {
			return nil, pinset.Wrap(pinset.KindUnavailable, err, "read the folder")
		}
		return b.RawData(), nil
	}), "/ipfs/"+root.String()+"/"+r.Path)

	if q.Latest && link.Target != "" {
		return cid.Undef, record{}, pinset.Invalid("%s is a symbolic link", r.Name).WithHint("share a folder that contains both the link and its target")
	}

	r.Dir = link.Dir
	if len(below) == 0 {
		return root, r, nil // a whole pin can be shared before its data has arrived
	}
	return link.CID, r, err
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

// RemoveShare ends the link with a CID or key, whoever has made it. The error is KindNotFound if the CID is not shared.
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

func (r record) share(c cid.Cid, gatewayURL string, kept bool) Share {
	address := "/ipfs/" + c.String()
	if r.Latest {
		address = latestPrefix + c.String()
	}

	s := Share{CID: c, Name: r.Name, Path: address + "/", Latest: r.Latest, Unpinned: !kept}
	s.Root, _ = cid.Decode(r.Root) // a share with an invalid root is not kept
	if !r.Dir {
		s.Path = address + "?" + url.Values{"filename": {gopath.Base(r.Name)}}.Encode()
	}
	if gatewayURL != "" {
		s.URL = gatewayURL + s.Path
	}
	if r.Expire != 0 {
		s.Expires = time.Unix(r.Expire, 0).UTC()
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
