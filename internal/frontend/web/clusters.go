package web

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// addClusters adds what the layout needs for the switch between the clusters of this computer.
func (s *Server) addClusters(v *view) {
	if s.Clusters == nil {
		return
	}
	v.Clusters, v.Program = s.Clusters()
	for _, c := range v.Clusters {
		if c.Current {
			v.Cluster = c.Name
		} else {
			v.LentToOthers += c.Lends
		}
	}
}

func (s *Server) clusterPage(r *http.Request, v *view) (_ string, err error) {
	v.Title = "Your clusters"
	v.HasKubo = s.hasKubo(r)
	v.Data, err = s.API.Get(r.Context(), api.ListClusters)
	return "clusters", err
}

// openCluster sends the browser to the page of another cluster, with a link that logs it in
// there. It answers a link and not a form, because forms may only lead to this server. Other
// websites cannot use that link, because they do not know the session's prefix.
func (s *Server) openCluster(w http.ResponseWriter, r *http.Request) {
	ctx := api.WithCaller(r.Context(), api.Caller{Local: s.mayReadFolders(r)}) // the new login may do no more than this one
	links, err := s.ClusterLogin(ctx, api.ByCluster{Cluster: r.URL.Query().Get("cluster")})
	if err != nil {
		s.fail(w, r, err)
		return
	}

	scheme := "http://"
	setting := "api.listen"
	if r.TLS != nil {
		scheme = "https://"
		setting = "web.listen"
	}
	if origin := httpserver.PublicURLOf(r).Origin; origin != "" {
		scheme = origin[:strings.Index(origin, "://")+len("://")]
		setting = "api.url"
	}

	for _, link := range links {
		if strings.HasPrefix(link, scheme) {
			http.Redirect(w, r, link, http.StatusSeeOther)
			return
		}
	}

	if setting == "web.listen" {
		s.fail(w, r, pinset.Errorf(pinset.KindConflict, "phones cannot open the page of that cluster").
			WithHint("on the computer, switch to that cluster, and choose “Open on your phone” under “This computer”"))
		return
	}

	s.fail(w, r, pinset.Errorf(pinset.KindConflict, "the page of that cluster is off, because its setting %s is empty", setting).
		WithHint("type: %s", pinset.DoWithCluster.With("NAME", "config", "set", setting, "ADDRESS")))
}

func (s *Server) changeCluster(r *http.Request) (*notice, error) {
	which := api.ByCluster{Cluster: r.PostForm.Get("cluster")}
	if r.PostForm.Get("do") == "default" {
		return &notice{Text: "Commands now use this cluster."}, s.API.Do(r.Context(), api.DefaultCluster, which)
	}
	name := strings.TrimSpace(r.PostForm.Get("name"))
	return &notice{Text: fmt.Sprintf("The cluster is now called “%s” on this computer.", name)},
		s.API.Do(r.Context(), api.RenameCluster, api.Rename{ByCluster: which, Name: name})
}

func (s *Server) joinCluster(r *http.Request) (*notice, error) {
	joined, err := s.join(r)
	if joined.Known {
		return &notice{Text: fmt.Sprintf("You are already in “%s”.", joined.Name)}, err
	}
	text := fmt.Sprintf("You have joined “%s”.", joined.Name)
	if joined.NameNote != "" {
		text += " " + sentence(joined.NameNote)
	}
	if joined.NewKey {
		text += " This computer has a new key, and keeps its data."
	}
	if joined.ServesStrangers {
		text += " This computer’s IPFS node gives its files to strangers who know their address."
	}
	return &notice{Text: text}, err
}

func (s *Server) newCluster(r *http.Request) (*notice, error) {
	made, err := s.createCluster(r)
	return &notice{Text: fmt.Sprintf("You have created “%s”.", made.Name)}, err
}
