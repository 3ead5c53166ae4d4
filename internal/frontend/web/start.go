package web

import (
	"cmp"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/pinset"
)

type startData struct {
	Cluster string // suggested name
	Disk    lentDisk
	Node    string // name of the IPFS node, or "" for the embedded one
}

// home shows the overview, or the questions of the first start.
func (s *Server) home(r *http.Request, v *view) (string, error) {
	if !slices.ContainsFunc(v.Clusters, func(c api.Cluster) bool { return c.FirstStart }) {
		return s.overview(r, v)
	}
	stat, _ := s.API.Get(r.Context(), cluster.GetDisk) // without it, the page does not say how much is free
	settings, _ := s.API.Config(r.Context())           // likewise, it does not leave out the reserve
	reserve := ""
	if i := slices.IndexFunc(settings, func(s api.Setting) bool { return s.Key == "tracker.reserve" }); i >= 0 {
		reserve = settings[i].Value
	}

	d := startData{Cluster: v.Cluster, Disk: newLentDisk(&v.Self, stat, reserve, &v.Overview)}
	d.Disk.Lent, _, _ = strings.Cut(d.Disk.Lent, ".")
	if d.Disk.Lent == "0" {
		d.Disk.Lent = "1"
	}
	if stat.Free == 0 {
		d.Disk.All = ""
	}
	if node := nodeName(v.Self.IPFS.Agent); node != nodeName("") {
		d.Node = node
	}

	*v = view{Title: "Welcome", Self: v.Self, Data: d} // without a cluster, the layout has no navigation
	v.HasKubo = d.Node == "" && s.hasKubo(r)
	return "start", nil
}

func (s *Server) hasKubo(r *http.Request) bool { return s.HasKubo != nil && s.HasKubo(r.Context()) }

// start processes the form of the first start, for static/start.js. It answers with the text of
// an error, or with the address to poll while the peer restarts.
func (s *Server) start(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	made, err := s.firstCluster(r)
	if err != nil {
		w.WriteHeader(http.StatusUnprocessableEntity)
		_, _ = io.WriteString(w, new(view).errorText(err))
		return
	}
	if made.NameNote != "" {
		s.setNotice(w, r, &notice{Text: made.NameNote})
	}

	query := url.Values{}
	if made.Restarts {
		query.Set("cluster", made.Cluster)
	}
	_, _ = io.WriteString(w, prefixOf(r)+"/web/start?"+query.Encode())
}

func (s *Server) firstCluster(r *http.Request) (api.Joined, error) {
	if err := r.ParseForm(); err != nil {
		return api.Joined{}, pinset.Wrap(pinset.KindInvalid, err, "read the form")
	}
	if do := r.PostForm.Get("do"); do == "join" || do == "restore" {
		return s.join(r)
	}
	return s.createCluster(r)
}

// join joins the cluster of the invite in a form. With a saved key, the old name comes back.
func (s *Server) join(r *http.Request) (api.Joined, error) {
	settings, err := peerSettings(r.PostForm)
	if err != nil {
		return api.Joined{}, err
	}

	in := api.Join{Invite: r.PostForm.Get("invite"), Settings: settings, Key: r.PostForm.Get("key")}
	in.Replaces = r.PostForm.Has("replaces")
	in.Key = cmp.Or(in.Key, strings.TrimSpace(r.PostForm.Get("line")))
	in.KeyIsAway = r.PostForm.Has("away")
	return s.API.Call(r.Context(), api.JoinCluster, api.BodyOf(in))
}

// started answers 204 once the peer runs in the given cluster, and 202 before that.
func (s *Server) started(w http.ResponseWriter, r *http.Request) {
	self, err := s.API.Self(r.Context())
	if want := r.URL.Query().Get("cluster"); err != nil || want != "" && self.ClusterID != want {
		w.WriteHeader(http.StatusAccepted)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// peerSettings returns the name, the lent space and the IPFS node in a form that creates or joins a cluster.
func peerSettings(form url.Values) (settings map[string]string, err error) {
	settings = map[string]string{}
	if name := strings.TrimSpace(form.Get("member")); name != "" {
		settings["name"] = name
	}
	if give := strings.TrimSpace(form.Get("give")); give != "" {
		settings["give"], err = typedSize(give, cmp.Or(form.Get("unit"), "GB"))
	}
	if form.Has("kubo") {
		settings["ipfs.node"] = "kubo"
	}
	return settings, err
}

// createCluster creates the cluster that a form describes.
func (s *Server) createCluster(r *http.Request) (api.Joined, error) {
	form := r.PostForm
	settings, err := peerSettings(form)
	if err != nil {
		return api.Joined{}, err
	}

	help := volunteerSettings(form)
	in := api.NewCluster{Settings: settings, Only: help.Only, Nickname: help.Nickname}
	if form.Get("do") != "volunteer" {
		in.Name = strings.TrimSpace(form.Get("name"))
		in.Public = form.Get("readers") == "public"
		in.Isolated = form.Get("readers") == "isolated"
	} else if in.Volunteer = help.Address; in.Volunteer == "" {
		return api.Joined{}, pinset.Invalid("enter the address of the archive")
	}
	return s.API.Call(r.Context(), api.CreateCluster, api.BodyOf(in))
}

// welcome is the second step of the first start.
func (s *Server) welcome(r *http.Request, v *view) (_ string, err error) {
	if len(v.Clusters) > 1 { // the user has joined with a further peer, which has a page of its own
		return s.clusterPage(r, v)
	}
	v.Title = "Welcome"
	v.Data, err = s.access(r, v, "/web/welcome")
	return "welcome", err
}
