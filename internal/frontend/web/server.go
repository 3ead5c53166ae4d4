package web

import (
	"context"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"log/slog"
	"net/http"
	"path"
	"strings"
	"sync/atomic"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/internal/frontend/fileview"
	"github.com/pinfold/pinfold/internal/frontend/thumbnail"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/work/cache"
	"github.com/pinfold/pinfold/pinset"
)

// Service is an address at which other programs use this peer.
type Service struct{ Name, Address string }

// Config contains what a Server needs from the daemon.
type Config struct {
	API       *restclient.Client     // client of this peer's REST API with full access
	Authorise httpserver.Authorise   // checks the token of a session
	Addrs     func() []string        // returns the URLs under which browsers reach the page, without a slash at the end
	ID        string                 // a name for the cookie that differs between the peers on a computer
	Key       func() ([]byte, error) // returns the contents of this peer's key file, for the user to save
	KeyFile   string                 // the name under which the browser saves that file
	Log       *slog.Logger

	Services func() []Service // may be nil

	// HasKubo reports whether the computer has a Kubo that the user can choose. It may be nil.
	HasKubo func(context.Context) bool

	// FreeOnLeave chooses whether leaving deletes unpinned data. It is nil unless the IPFS node is the embedded one.
	FreeOnLeave func(bool)

	InContainer bool // whether pinfold runs in a container, and does not know the address of the computer

	// AddToken and ClusterLogin are like the endpoints with these names, but bypass the REST API. That
	// refuses scopeFolders, and would count every request of the page as one through the socket.
	AddToken     func(ctx context.Context, t api.Token, secret string) (text string, made api.Token, err error)
	ClusterLogin func(ctx context.Context, in api.ByCluster) ([]string, error)

	// Clusters returns the names of this computer's clusters, and how commands for this one begin.
	// Every page calls it, so it must be fast. It may be nil.
	Clusters func() (all []api.Cluster, program string)
}

// Server answers the requests of browsers. It is safe for concurrent use.
type Server struct {
	Config
	routes       http.ServeMux
	logins       logins
	firstPasses  firstPasses
	tree         resultCache[[]pinset.TreeCluster]
	invite       atomic.Pointer[pinset.Invite] // the latest one that the user has created
	claimInvite  atomic.Pointer[pinset.Invite] // the one from the latest claim of the steward's role
	pinningToken atomic.Pointer[api.MadeToken] // the latest one that the user has created
	davToken     atomic.Pointer[api.MadeToken] // the same for WebDAV
	network      resultCache[pinset.Connectivity]
	plans        resultCache[plan.Plan]
	deleted      resultCache[items.DeletedFiles]
	compared     resultCache[[]items.Version]
	leavePlan    resultCache[pinset.LeaveResult]
	thumbnails   *thumbnail.Maker
	isFolder     cache.LRU[cid.Cid, bool] // see icons
}

// New returns a Server with all pages of the web interface.
func New(c Config) *Server {
	s := &Server{Config: c, thumbnails: thumbnail.NewMaker(thumbnailCache)}
	s.isFolder, _ = lru.New[cid.Cid, bool](cachedKinds) // fails only for a size below 1
	s.routes.HandleFunc("GET /web/login", s.login)
	s.routes.HandleFunc("POST /web/logout", s.logout)
	s.routes.HandleFunc("GET /web/live", s.private(s.live))
	s.routes.HandleFunc("GET /web/state", s.private(s.state))
	s.routes.Handle("GET /web/static/", http.StripPrefix("/web/static/", http.HandlerFunc(serveStatic)))
	s.routes.HandleFunc("GET /web/", s.private(func(w http.ResponseWriter, r *http.Request) {
		s.fail(w, r, pinset.NotFound("pinfold has no page with this address"))
	}))
	s.page("GET /{$}", s.home)
	s.routes.HandleFunc("POST /web/start", s.private(s.start))
	s.routes.HandleFunc("GET /web/start", s.private(s.started))
	s.page("GET /web/welcome", s.welcome)
	s.page("GET /web/items", s.items)
	s.page("GET /web/find", s.findPage)
	s.page("GET /web/add", s.add)
	s.action("POST /web/add", s.add, s.addFromIPFS)
	s.action("POST /web/add/cancel", s.add, s.cancelUpload)
	s.routes.HandleFunc("GET /web/albums", s.private(s.albumChoices))
	s.page("GET /web/items/{cid}", s.item)
	s.action("POST /web/items/{cid}", s.item, s.changeItem)
	s.page("GET /web/items/{cid}/move", s.movePage)
	s.action("POST /web/items/{cid}/move", s.movePage, s.moveFile)
	s.action("POST /web/items/{cid}/new-folder", s.item, s.makeFolder)
	s.page("GET /web/items/{cid}/changes", s.changesPage)
	s.page("GET /web/items/{cid}/deleted", s.deletedPage)
	s.routes.HandleFunc("GET /web/items/{cid}/deleted.zip", s.private(s.downloadDeleted))
	s.action("POST /web/items/{cid}/share", s.item, s.changeShares)
	s.action("POST /web/items/{cid}/reach", s.item, s.switchSharePort)
	s.action("POST /web/items/{cid}/remove", s.item, s.removeItems)
	s.action("POST /web/items/{cid}/remove-version", s.item, s.removeVersion)
	s.action("POST /web/items/{cid}/undo-change", s.item, s.undoChange)
	s.action("POST /web/items/{cid}/restore-version", s.item, s.restoreVersion)
	s.action("POST /web/items/{cid}/restore-file", s.item, s.restoreFile)
	s.action("POST /web/items/{cid}/merge-version", s.item, s.mergeVersion)
	s.action("POST /web/items/{cid}/remove-file", s.item, s.removeFile)
	s.action("POST /web/items/{cid}/withdraw", s.item, s.withdrawFile)
	s.page("GET /web/shares", s.sharesPage)
	s.action("POST /web/shares/share", s.sharesPage, s.changeShares)
	s.action("POST /web/shares/reach", s.sharesPage, s.switchSharePort)
	s.page("GET /web/withdrawals", s.withdrawalsPage)
	s.action("POST /web/withdrawals/undo", s.withdrawalsPage, s.undoWithdrawal)
	s.action("POST /web/withdrawals/remove", s.withdrawalsPage, s.removeItems)
	s.action("POST /web/withdrawals/empty", s.withdrawalsPage, s.emptyTrash)
	s.routes.HandleFunc("GET /web/thumbnail", s.private(s.thumbnail))
	s.routes.HandleFunc("GET /web/cover", s.private(s.cover))
	s.routes.HandleFunc("GET /web/report", s.private(s.report))
	s.routes.HandleFunc("GET /web/picture", s.private(s.picture))
	s.routes.HandleFunc("GET /web/pdf/{name}", s.private(s.document))
	s.routes.HandleFunc("GET /web/download", s.private(s.download))
	s.action("POST /web/items/remove", s.items, s.removeItems)
	s.action("POST /web/items/restore", s.items, s.restoreItems)
	s.action("POST /web/items/empty", s.items, s.emptyTrash)
	s.action("POST /web/trash/accept", s.overview, s.acceptEmptying)
	s.action("POST /web/computer/mute", s.computer, s.changeMute)
	s.action("POST /web/undo", s.overview, s.undoRemoval)
	s.action("POST /web/unlisted/pin", s.overview, s.pinUnlisted)
	s.action("POST /web/unlisted/delete", s.overview, s.deleteUnlisted)
	s.page("GET /web/sources", s.sources)
	s.action("POST /web/sources", s.sources, s.followName)
	s.action("POST /web/sources/volunteer", s.sources, s.changeVolunteer)
	s.action("POST /web/sources/change", s.sources, s.changeSource)
	s.page("GET "+followPath, s.followPage)
	s.action("POST "+followPath, s.followPage, s.followFolder)
	s.page("GET "+bringBackPath, s.bringBackPage)
	s.action("POST "+bringBackPath, s.bringBackPage, s.bringBack)
	s.page("GET "+followPath+"/inbox", s.inbox)
	s.action("POST "+followPath+"/inbox", s.inbox, s.acceptFiles)
	s.action("POST "+followPath+"/readers", s.sources, s.changeReaders)
	s.action("POST "+followPath+"/cancel", s.sources, s.cancelFirstPass)
	s.page("GET /web/lists", s.listPage)
	s.action("POST /web/lists", s.listPage, s.changeLists)
	s.routes.HandleFunc("GET /web/lists/report", s.private(s.listReport))
	s.routes.HandleFunc("POST /web/lists/report", s.private(s.listReport))
	s.page("GET /web/members", s.memberPage)
	s.action("POST /web/members/change", s.memberPage, s.changeMember)
	s.action("POST /web/members/admin", s.memberPage, s.chooseAdmin)
	s.action("POST /web/members/confirm", s.memberPage, s.confirmGuest)
	s.action("POST /web/members/replace", s.memberPage, s.replaceMember)
	s.action("POST /web/members/invite/replace", s.memberPage, s.inviteReplacement)
	s.action("POST /web/members/steward", s.memberPage, s.changeSteward)
	s.routes.HandleFunc("POST /web/computer/key", s.private(s.saveKey))
	s.page("GET "+sheetPath, s.sheetPage)
	s.action("POST "+sheetPath, s.sheetPage, s.changeKeys)
	s.action("POST /web/members/secret", s.memberPage, s.rotateSecret)
	s.action("POST /web/members/invite", s.memberPage, s.createInvite)
	s.action("POST /web/members/invite/close", s.memberPage, s.closeInvite)
	s.action("POST /web/members/evict", s.memberPage, s.evictFormer)
	s.page("GET /web/plan", s.plan)
	s.page("GET /web/rules", s.rulePage)
	s.action("POST /web/rules", s.rulePage, s.changeRules)
	s.page("GET /web/clusters", s.clusterPage)
	s.routes.HandleFunc("GET /web/clusters/open", s.private(s.openCluster))
	s.action("POST /web/clusters/change", s.clusterPage, s.changeCluster)
	s.action("POST /web/clusters/join", s.clusterPage, s.joinCluster)
	s.action("POST /web/clusters/new", s.clusterPage, s.newCluster)
	s.page("GET /web/computer", s.computer)
	s.action("POST /web/computer/phone", s.accessPage, s.switchPhone)
	s.action("POST /web/computer/autostart", s.accessPage, s.enableAutostart)
	s.action("POST /web/computer/drain", s.computer, s.changeMember)
	s.routes.HandleFunc("POST /web/computer/leave", s.private(s.leave))
	s.page("GET /web/computer/leave", s.computer) // the page that shows a refusal updates itself
	s.action("POST /web/computer/settings", s.computer, s.changeSettings)
	s.action("POST /web/computer/pinning", s.computer, s.createPinningToken)
	s.action("POST /web/computer/dav", s.computer, s.createDAVToken)
	s.action("POST /web/computer/pause", s.computer, s.pause)
	return s
}

// security keeps a browser from loading anything that is not part of this program.
var security = map[string]string{
	"Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; media-src 'self'; frame-src 'self'; " +
		"connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
	"Cross-Origin-Opener-Policy":   "same-origin",
	"Cross-Origin-Resource-Policy": "same-origin",
	"Referrer-Policy":              "same-origin",
	"X-Content-Type-Options":       "nosniff",
	"X-Frame-Options":              "DENY",
}

// ServeHTTP answers the requests for / and for paths that begin with /web/.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	for name, value := range security {
		w.Header().Set(name, value)
	}
	s.routes.ServeHTTP(w, r)
}

// private refuses browsers that are not logged in. It also guards the folders of this computer.
func (s *Server) private(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !s.loggedIn(r) {
			s.render(w, r, http.StatusUnauthorized, "login", &view{Title: "Log in"})
			return
		}
		if strings.Contains(r.Pattern, followPath) && !s.mayReadFolders(r) {
			s.fail(w, r, pinset.Forbidden("this login may not read the folders of the computer").
				WithHint("use a browser on the computer where pinfold runs, and log in with: %s", pinset.DoWeb))
			return
		}
		next(w, r)
	}
}

func (s *Server) loggedIn(r *http.Request) bool {
	token := s.Session(r)
	if token == "" {
		return false
	}
	grant, err := s.Authorise(r.Context(), token)
	return err == nil && grant.Has(pinset.ScopeAdmin)
}

//go:embed static
var static embed.FS

// staticVersion is part of the URLs of static files, so that browsers can keep the files until
// they change.
var staticVersion = func() string {
	sum := sha256.New()
	for _, files := range []embed.FS{static, fileview.Static} {
		_ = fs.WalkDir(files, ".", func(name string, d fs.DirEntry, _ error) error {
			if b, err := files.ReadFile(name); err == nil {
				sum.Write(b)
			}
			return nil
		})
	}
	return hex.EncodeToString(sum.Sum(nil))[:12]
}()

func serveStatic(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Has(staticVersion) {
		w.Header().Set("Cache-Control", "max-age=31536000, immutable")
	}
	files := static
	name := path.Join("static", r.URL.Path)
	if _, err := fs.Stat(files, name); err != nil {
		files = fileview.Static
	}
	http.ServeFileFS(w, r, files, name)
}
