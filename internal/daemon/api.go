package daemon

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/frontend/httpapi"
	"github.com/pinfold/pinfold/internal/frontend/web"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// openAPI starts the REST API and the web page. Clients need a token, except on the Unix
// socket, which only the user who runs the daemon can open.
func (d *Daemon) openAPI(context.Context) (err error) {
	tokens := d.opts.Dir.Path("tokens")
	if d.tokens, err = identity.OpenTokens(tokens); err != nil {
		return pinset.Invalid("%w", err).
			WithOpenHint("restore the file from a backup, or move %s away and create new tokens: %s", tokens, pinset.DoTokenAdd)
	}

	admin := identity.Token{Note: "administrator", Scopes: []string{string(pinset.ScopeAdmin)}}
	if _, err := d.tokens.AdminToken(d.opts.Dir.Token(), admin, time.Now()); err != nil {
		return err
	}

	cfg := httpapi.Config{AllowRemote: d.cfg.API.AllowRemote, Version: d.opts.Version, ClusterID: string(d.founding.ID()), ClusterName: d.founding.Name(), Log: d.log, Listen: []string{d.cfg.API.Listen}, WebListen: []string{d.cfg.Web.Listen}}
	cfg.Public = d.cfg.PublicURL()
	cfg.MetricsListen = d.cfg.Metrics.Listen
	cfg.PinningListen = d.cfg.Pinning.Listen
	cfg.TokenPrefix = identity.TokenPrefix
	for _, s := range d.cfg.API.Anonymous {
		cfg.Anonymous = append(cfg.Anonymous, pinset.Scope(s))
	}

	local := restclient.New(d.opts.Dir.Socket(), "")
	if d.opts.API == nil {
		cfg.Socket = d.opts.Dir.Socket()
	} else {
		cfg.Local = d.opts.API
		local = restclient.NewWithDialer("http://pinfold", d.opts.API.Dial)
	}

	d.web = d.newWeb(local.WithDecryption(true))
	d.certificate = d.opts.Dir.Certificate(d.cfg.Proxy.Certificate, d.cfg.Proxy.Key, d.cfg.Proxy.Hosts)
	cfg.WebHosts = d.cfg.Proxy.Hosts
	if d.cfg.Web.Listen != "" {
		if cfg.WebTLS, _, err = d.certificate.Open(); err != nil {
			return err
		}
	}

	pinning := d.newPinningAPI()
	functions := apiDaemon{d.cluster, d.folders, d.reporter.LastKnown(), d.members, d}
	routes := httpapi.AdminRoutes(functions, d.web)
	routes = append(routes, httpapi.ClusterRoutes(functions)...)
	routes = append(routes, httpapi.ComputerRoutes(functions)...)
	for _, p := range d.components {
		routes = append(routes, p.routes...)
	}

	d.api, err = httpapi.New(cfg, httpapi.Deps{
		Daemon: functions, Pinner: d.pinner, Routes: routes, Authorise: d.authorise, Metrics: d.metrics.Handler(), Requests: d.metrics.Request, Web: d.web,
		PinningAPI: pinning.Serve, DAV: d.newDAV().Serve, CheckUpload: d.checkUpload, Decrypting: d.privacy.Decrypting,
	})
	if err != nil {
		return err
	}

	d.closers = append(d.closers, d.api.Close)
	d.components = append(d.components, component{name: "API", run: d.api.Run, health: d.api.Health})
	d.components = append(d.components, component{name: "wrong passwords", health: d.guesses.check})
	d.components = append(d.components, component{name: "certificate", health: d.checkCertificate})
	return nil
}

func (d *Daemon) checkCertificate() []health.Finding {
	if err := d.certificate.Check(); err != nil {
		return []health.Finding{kindBrokenCertificate.Found(nil).Because(err.Error())}
	}
	return nil
}

// apiDaemon implements the functions of the REST API.
type apiDaemon struct {
	*cluster.Cluster
	*folders.Folders
	status.LastKnown
	*members.Members
	d *Daemon
}

func (a apiDaemon) RecoverAll(ctx context.Context) error { return a.d.reporter.RecoverAll(ctx) }

// Remove evicts a member, or leaves if id is this peer. Only leaving can be forced.
func (a apiDaemon) Remove(ctx context.Context, id peer.ID, force bool) error {
	if id != a.d.self {
		return a.d.rights.Departure.Remove(ctx, id)
	}
	_, err := a.Leave(ctx, api.LeaveQuery{Force: force})
	return err
}

func (a apiDaemon) Faults() []health.Finding { return a.d.faults() }

func (a apiDaemon) Health(ctx context.Context) (api.Health, error) {
	a.d.reporter.FetchReports(ctx)
	o, err := a.d.aggregator.Overview(ctx)
	isReady := len(a.d.faults()) == 0 && a.CheckPinset() == nil
	return api.Health{OK: o.Verdict.Passes(), Ready: isReady, Verdict: o.Verdict, Entries: o.Findings}, err
}

func (a apiDaemon) ResolveName(ctx context.Context, path string) (string, error) {
	resolved, err := ipfsclient.ResolveName(ctx, ipfsclient.NamerOf(a.d.node.Node), path)
	return resolved.Path, err
}

func (a apiDaemon) Bandwidth() map[string]pinset.Bandwidth { return a.d.network.Bandwidth() }

func (a apiDaemon) StateInfo() (pinset.StateInfo, error) { return a.d.state.Info() }
func (a apiDaemon) Compact() error                       { return a.d.state.Compact() }

// Join replaces this peer's cluster with the cluster of the invite. It stops the daemon
// with ErrRestart, and the next start opens the new cluster. If this peer's cluster is in
// use, Join starts a further peer instead.
func (a apiDaemon) Join(ctx context.Context, in api.Join) (api.Joined, error) {
	d := a.d
	invite := in.Invite
	settings := in.Settings
	if err := checkAPISettings(settings); err != nil {
		return api.Joined{}, err
	}

	o := d.opts
	o.Flags = settings
	o.Ask = nil // do not ask questions here, because the user is at another terminal
	o.AskText = nil
	o.ClusterName = ""
	o.declinesKubo = in.Embedded
	o.RenewsKey = true
	o.isEvicted = d.members.IsOut()
	if in.Key != "" {
		var err error
		if o, invite, err = o.withSavedKey(in); err != nil {
			return api.Joined{}, err
		}
	}

	parsed, unreadable := identity.ParseInvite(invite) // joinAs explains a bad invite
	makesNewMember := unreadable == nil && parsed.Replaces == "" && in.Key == ""
	if in.Replaces && makesNewMember {
		return api.Joined{}, pinset.Invalid("this invite is for a new member, and you have given no saved key").
			WithHint("ask a member for an invite that replaces your old computer")
	}
	if unreadable == nil && parsed.Cluster != d.clusterDir.ID && (checkReplaceable(d.state) != nil || o.Dir.BelongsElsewhere(invite)) {
		return a.joinFurther(ctx, o, invite)
	}
	restoreSettings, err := o.Dir.BackUpSettings()
	if err != nil {
		return api.Joined{}, err
	}
	if !d.replacing.TryLock() {
		return api.Joined{}, errReplacing()
	}

	joining := pinset.Errorf(pinset.KindUnavailable, "this computer is joining another cluster").WithHint("try again in a few seconds")
	d.timedState.refuseCommits(joining) // this peer will forget its current cluster, so a new pin would be lost
	joined, err := o.joinAs(ctx, invite, []datadir.Cluster{d.clusterDir}, func(datadir.Cluster) error { return checkReplaceable(d.state) })
	if err != nil {
		err = cmp.Or(restoreSettings(), err) // this peer goes on with its IPFS node
		d.timedState.refuseCommits(nil)
		d.replacing.Unlock()

		if errors.Is(err, errInUse) { // a pin has just arrived
			return a.joinFurther(ctx, o, invite)
		}
		return joined, err
	}

	d.stopWith(ErrRestart)
	joined.Restarts = true
	return joined, nil
}

func (a apiDaemon) joinFurther(ctx context.Context, o Options, invite string) (api.Joined, error) {
	o.isEvicted = false // the further peer can be running
	joined, err := JoinFurther(ctx, o, invite)
	if err == nil {
		_, err = a.StartClusters(ctx)
	}
	return joined, err
}

// checkAPISettings returns an error if a client of the API may not change one of the
// settings. Clients may change only live settings, because others run programs, name files
// or open ports.
func checkAPISettings(changes map[string]string) error {
	for _, s := range config.Settings() {
		value, ok := changes[s.Key]
		choosesKubo := s.Key == "ipfs.node" && value == "kubo" // the answer to KuboQuestion, which names no address
		if ok && !s.Has("live") && !choosesKubo {
			return pinset.Forbidden("%s cannot be changed through the API", s.Key).
				WithHint("on the computer where pinfold runs, type: %s", pinset.DoConfigSet.With(s.Key, "VALUE"))
		}
	}
	return nil
}

func (a apiDaemon) Config(context.Context) ([]api.Setting, error) { return a.d.settings.list() }

// stopWith stops the daemon, after a delay in which the API can still send its response.
func (b *base) stopWith(cause error) {
	time.AfterFunc(200*time.Millisecond, func() { b.stop(cause) })
}

var errLeft = errors.New("this computer has left the cluster")

func (d *Daemon) authorise(_ context.Context, text string) (httpserver.Grant, error) {
	if d.password.matches(text) {
		return passwordGrant, nil
	}

	t, err := d.tokens.Authorise(text, time.Now())
	if err != nil {
		d.guesses.add(text)
		return httpserver.Grant{}, pinset.Wrap(pinset.KindUnauthorised, err, "check token")
	}
	g := httpserver.Grant{User: t.Note, Owner: t.Owner, NamePrefix: t.NamePrefix, Quota: t.Quota}
	for _, s := range t.Scopes {
		g.Scopes = append(g.Scopes, pinset.Scope(s))
	}
	return g, nil
}

// authorisePeer returns what a peer with a link may do with the IPFS proxy.
func (l *featureLayer) authorisePeer(_ context.Context, id peer.ID) (httpserver.Grant, error) {
	granted, ok := l.state.Authority().Link(id)
	if !ok {
		return httpserver.Grant{}, pinset.Errorf(pinset.KindUnauthorised, "computer %s has no link to this cluster", id)
	}

	l.linker.NoteLink(id)
	return linkGrant(granted)
}

func (a apiDaemon) Tokens(context.Context) ([]api.Token, error) {
	return a.d.tokens.Tokens(), nil
}

func (a apiDaemon) AddToken(_ context.Context, t api.Token, secret string) (text string, _ api.Token, err error) {
	if secret != "" {
		t, err = a.d.tokens.Import(t, secret, time.Now())
	} else {
		text, t, err = a.d.tokens.Create(t, time.Now())
	}

	switch {
	case errors.Is(err, identity.ErrTokenExists):
		return "", api.Token{}, pinset.Errorf(pinset.KindConflict, "create token: %w", err).
			WithHint("to find the ID of the token, run %q. To delete it: %s", pinset.DoTokenLs, pinset.DoTokenRm.With("ID"))
	case errors.Is(err, identity.ErrInvalidTokenSecret):
		return "", api.Token{}, pinset.Wrap(pinset.KindInvalid, err, "create token")
	}

	t.Endpoint = cmp.Or(a.d.pinningEndpoint(t), a.d.davEndpoint(t))
	return text, t, err
}

func (a apiDaemon) RevokeToken(_ context.Context, id string) error {
	err := a.d.tokens.Revoke(id)
	if errors.Is(err, identity.ErrTokenUnknown) {
		return pinset.NotFound("no token has the ID %q", id).WithHint("%s", pinset.DoTokenLs)
	}
	return err
}

func (d *Daemon) newWeb(api *restclient.Client) *web.Server {
	id := d.self.String()
	dir := sha256.Sum256([]byte(d.opts.Dir)) // the key changes when the user restores one, and the browser must stay logged in
	var freeOnLeave func(bool)
	if d.node.BuiltIn { // the unpinned data on another node may be its owner's
		freeOnLeave = d.freesOnLeave.Store
	}
	return web.New(web.Config{
		Key:      d.downloadKey,
		KeyFile:  "pinfold-" + id[len(id)-8:] + ".key",
		API:      api,
		AddToken: apiDaemon{d: d}.AddToken, ClusterLogin: apiDaemon{d: d}.ClusterLogin,
		Authorise: d.authorise, Addrs: d.webAddrs, Clusters: d.clusterNames, ID: hex.EncodeToString(dir[:4]), Log: d.log,
		InContainer: d.cfg.LacksLocalIP(), Services: d.services, HasKubo: d.hasKubo, FreeOnLeave: freeOnLeave,
	})
}

// webAddrs returns the URLs of the web page, beginning with that of the reverse proxy, or
// else the one for this computer.
func (d *Daemon) webAddrs() []string {
	var out []string
	if public := d.cfg.PublicURL().String(); public != "" && d.cfg.API.Listen != "" {
		out = append(out, public)
	}

	for _, addr := range d.api.Addrs() {
		scheme, at, isURL := strings.Cut(addr, "://")
		if !isURL {
			continue
		}
		if host, port, _ := net.SplitHostPort(at); net.ParseIP(host).IsUnspecified() {
			ip := "127.0.0.1"
			if scheme == "https" { // the page for phones and other computers
				ip = d.cfg.LocalIP()
			}
			addr = scheme + "://" + net.JoinHostPort(ip, port)
		}
		out = append(out, addr)
	}
	return out
}

func (a apiDaemon) Work() *progress.Board { return &a.d.progressBoard }
