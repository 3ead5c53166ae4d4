package web

import (
	"bytes"
	"crypto/rand"
	"embed"
	"errors"
	"html/template"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/frontend/fileview"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// view contains what a template shows. The layout uses all fields except Data.
type view struct {
	Name      string // name of the template
	Title     string
	Cluster   string // name of the cluster
	Self      pinset.Peer
	Remote    bool   // whether the browser runs on another device than this peer
	Answer    answer // whether all items have enough copies
	Overview  overview.Overview
	Members   []memberBar
	Findings  []health.Finding // problems of this computer, such as a full disk
	Admins    adminNeeds
	MayInvite bool    // whether the role and the policy let this peer invite
	Notice    *notice // result of the user's last action, or nil
	Problem   *problem
	Question  *question
	Form      url.Values // values of a rejected form, so that the user does not have to type them again
	Now       time.Time
	Data      any

	MayReadFolders bool        // whether this browser may list and follow the folders of this computer
	FirstPasses    []firstPass // empty if it may not

	Clusters     []api.Cluster // all clusters of this computer
	Program      string        // beginning of commands for this cluster, such as "pinfold --cluster family"
	HasKubo      bool          // whether forms for a new cluster ask about Kubo; set only on their pages
	LentToOthers uint64        // bytes that this computer lends to its other clusters
}

// notice is a message that appears once, after an action.
type notice struct {
	Text string
	Undo string            // path to which the Undo button sends a POST request, or "" for no such button
	With map[string]string // parameters of this POST request
}

// problem explains why an action failed, next to the HTML form with the given ID.
type problem struct {
	Form, Text string
	Hint       template.HTML
	IsRefusal  bool // whether it answers a form that the user has just sent

	isShown bool
}

// Show returns the text, and notes that the page has it.
func (p *problem) Show() string {
	p.isShown = true
	return p.Text
}

// Unshown returns the problem if no part of the page has shown it so far, and otherwise nil.
func (p *problem) Unshown() *problem {
	if p == nil || p.isShown {
		return nil
	}
	return p
}

// In returns the problem if it belongs to the HTML form with this ID, and otherwise nil.
func (p *problem) In(form string) *problem {
	if p != nil && p.Form == form {
		return p
	}
	return nil
}

//go:embed templates
var templateFiles embed.FS

// templates parses the pages when the first one is shown, so that commands start faster.
var templates = sync.OnceValue(func() map[string]*template.Template {
	out := map[string]*template.Template{}
	layout := template.Must(fileview.NewTemplate().Funcs(functions).ParseFS(templateFiles, "templates/layout.html", "templates/parts.html", "templates/access.html"))
	files, _ := templateFiles.ReadDir("templates")
	for _, f := range files {
		name := strings.TrimSuffix(f.Name(), ".html")
		if name != "layout" && name != "parts" && name != "access" {
			out[name] = template.Must(template.Must(layout.Clone()).ParseFS(templateFiles, "templates/"+f.Name()))
		}
	}
	return out
})

var functions = template.FuncMap{
	"static": func(name string) string { return "/web/static/" + name + "?" + staticVersion },
	"online": pinset.OnlineNote,
	"size":   size, "plural": plural, "left": left, "when": when, "since": since, "until": pinset.FormatUntil, "percent": percent, "name": func(p pinset.Pin) string { return nameOf(&p) },
	"join": strings.Join, "dict": dict, "items": itemsAre, "sentence": sentence, "upper": strings.ToUpper, "qr": qrCode,
}

// dict lets a template pass several values to another template.
func dict(pairs ...any) map[string]any {
	out := map[string]any{}
	for i := 0; i+1 < len(pairs); i += 2 {
		out[pairs[i].(string)] = pairs[i+1]
	}
	return out
}

func (s *Server) render(w http.ResponseWriter, r *http.Request, status int, name string, v *view) {
	v.Name = name
	v.Now = time.Now()
	var page bytes.Buffer
	if err := templates()[name].ExecuteTemplate(&page, "layout.html", v); err != nil {
		s.Log.Error("cannot render a web page", "page", name, "err", err)
		http.Error(w, "pinfold cannot show this page. Its log says why.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store") // a page can have keys, or names of private files
	w.WriteHeader(status)
	_, _ = w.Write(withPrefix(r, page.Bytes()))
}

// pageFunc sets the data of a page, and returns the name of its template.
type pageFunc func(r *http.Request, v *view) (template string, err error)

func (s *Server) page(pattern string, f pageFunc) {
	s.routes.HandleFunc(pattern, s.private(func(w http.ResponseWriter, r *http.Request) { s.display(w, r, http.StatusOK, f, nil) }))
}

// action registers the function that processes a web form. If the function returns an
// error, the page with the form appears again and shows the error. Otherwise, the browser
// opens the page that follows the form (see returnPath).
func (s *Server) action(pattern string, page pageFunc, process func(*http.Request) (*notice, error)) {
	s.routes.HandleFunc(pattern, s.private(func(w http.ResponseWriter, r *http.Request) {
		if err := r.ParseForm(); err != nil {
			s.fail(w, r, pinset.Wrap(pinset.KindInvalid, err, "read the form"))
			return
		}

		n, err := process(r)
		if err != nil {
			s.display(w, r, http.StatusUnprocessableEntity, page, err)
			return
		}
		if n != nil {
			s.setNotice(w, r, n)
		}
		redirect(w, r, returnPath(r))
	}))
}

// returnPath returns the page that the browser opens after a form was processed: the one
// in the form's field "then", or else the page that contains the form.
func returnPath(r *http.Request) string {
	if then := r.PostForm.Get("then"); strings.HasPrefix(then, "/web/") || then == "/" {
		return path.Clean(then)
	}
	return formPath(r)
}

// formPath returns the page that contains the form of a request.
func formPath(r *http.Request) string {
	if from, err := url.Parse(r.Referer()); err == nil && from.Path != "" {
		return strings.TrimPrefix(from.RequestURI(), prefixOf(r))
	}
	return "/"
}

func (s *Server) display(w http.ResponseWriter, r *http.Request, status int, f pageFunc, failed error) {
	v := &view{Remote: isRemote(r), Notice: s.takeNotice(w, r), Form: r.PostForm}
	if v.MayReadFolders = s.mayReadFolders(r); v.MayReadFolders {
		v.FirstPasses = s.firstPasses.list()
	}

	err := s.load(r, v)
	v.Question, _ = errors.AsType[*question](failed)
	if v.Question == nil && failed != nil {
		v.Problem = v.problem(r.PostForm.Get("form"), failed)
		v.Problem.IsRefusal = true
	}
	if err == nil {
		var name string
		if name, err = f(r, v); err == nil {
			s.render(w, r, status, name, v)
			return
		}
	}
	s.fail(w, r, err)
}

// load fills a view with the data that most pages show, such as health findings and
// members.
func (s *Server) load(r *http.Request, v *view) error {
	self, err := s.API.Self(r.Context())
	if err == nil {
		v.Overview, err = s.API.Get(r.Context(), overview.Get)
	}
	if err != nil {
		return err
	}

	v.Self = self.Peer
	v.Cluster = self.ClusterName
	v.Now = time.Now()
	v.Findings = slices.Clone(v.Overview.Findings)
	s.addClusters(v)
	if v.Members, err = s.members(r, v); err != nil {
		return err
	}
	if v.Answer, err = s.answer(r, v); err != nil {
		return err
	}
	if v.MayInvite, err = s.mayInvite(r, v); err != nil {
		return err
	}

	v.Answer.Actions = slices.DeleteFunc(v.Answer.Actions, func(a action) bool {
		return a == addFiles && !v.Writes() || a == inviteSomeone && !v.MayInvite
	})
	v.Admins, err = s.adminNeeds(r, v)
	return err
}

// DiskIsFull reports whether this computer cannot lend more disk space.
func (v *view) DiskIsFull() bool {
	return slices.ContainsFunc(v.Findings, func(f health.Finding) bool { return f.Code == "disk-reserve" || f.Code == "ipfs-disk-full" })
}

func (s *Server) fail(w http.ResponseWriter, r *http.Request, err error) {
	var v view
	s.addClusters(&v)
	s.render(w, r, pinset.KindOf(err).Info().HTTP, "error", &view{Title: "Error", Data: v.problem("", err)})
}

// notices has the latest notices by their random IDs, because a cookie is too small for the Undo of many
// pins. It belongs to no Server, since an action such as joining a cluster replaces that.
var notices, _ = lru.New[string, *notice](64) // fails only for a size below 1

// noticeCookie returns the name of the cookie that carries a notice's ID to the next page. The
// name contains the session's secret, so that a server on another port cannot set this cookie
// and choose what the Undo button does.
func noticeCookie(r *http.Request) string { return "pinfold-notice-" + path.Base(prefixOf(r)) }

func (s *Server) setNotice(w http.ResponseWriter, r *http.Request, n *notice) {
	id := rand.Text()
	notices.Add(id, n)
	http.SetCookie(w, &http.Cookie{Name: noticeCookie(r), Value: id, Path: prefixOf(r) + "/", MaxAge: 60, HttpOnly: true, SameSite: http.SameSiteStrictMode})
}

func (s *Server) takeNotice(w http.ResponseWriter, r *http.Request) *notice {
	c, err := r.Cookie(noticeCookie(r))
	if err != nil {
		return nil
	}
	http.SetCookie(w, &http.Cookie{Name: noticeCookie(r), Path: prefixOf(r) + "/", MaxAge: -1})
	n, _ := notices.Get(c.Value)
	return n
}
