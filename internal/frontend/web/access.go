package web

import (
	"context"
	"errors"
	"html/template"
	"net/http"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// phoneNote ends the note of a token whose browser has logged in through web.listen.
const phoneNote = " over your network"

// accessData says whether phones can open the page, and whether pinfold starts with the computer.
// The templates for it are in access.html.
type accessData struct {
	Page        string // path of the page that shows it
	Remote      bool
	InContainer bool // see Config
	Problem     *problem
	Autostart   api.Autostart
	Phone       api.PhoneAccess
	Dialog      bool          // whether to show the dialog for the phone
	QR          template.HTML // login link; only in the dialog
}

func (s *Server) access(r *http.Request, v *view, page string) (d *accessData, err error) {
	d = &accessData{Page: page, Remote: v.Remote, InContainer: s.InContainer, Problem: v.Problem, Dialog: r.URL.Query().Has("phone") || r.PostForm.Get("form") == "phone"}
	if d.Autostart, err = s.API.Get(r.Context(), api.GetAutostart); err != nil {
		return nil, err
	}
	if d.Phone, err = s.API.Get(r.Context(), api.GetPhoneAccess); err != nil {
		return nil, err
	}
	if d.Dialog && d.Phone.Address != "" {
		d.QR = qrCode(d.Phone.Address + "/web/login?code=" + s.logins.shared())
	}
	return d, nil
}

// Fingerprint returns that of the certificate in pairs of digits, as browsers show it.
func (d *accessData) Fingerprint() string {
	var pairs []string
	for digits := strings.ToUpper(d.Phone.Fingerprint); len(digits) >= 2; digits = digits[2:] {
		pairs = append(pairs, digits[:2])
	}
	return strings.Join(pairs, " ")
}

// Offline reports whether this computer has no address that a phone could use.
func (d *accessData) Offline() bool { return strings.HasPrefix(d.Phone.Address, "https://127.") }

// accessPage shows the page that contains a form of access.html.
func (s *Server) accessPage(r *http.Request, v *view) (string, error) {
	if strings.HasPrefix(r.PostForm.Get("then"), "/web/welcome") {
		return s.welcome(r, v)
	}
	return s.computer(r, v)
}

func (s *Server) switchPhone(r *http.Request) (*notice, error) {
	if isRemote(r) {
		return nil, errRemote()
	}
	on := r.PostForm.Get("do") == "on"
	if err := s.API.Do(r.Context(), api.SetPhoneAccess, api.Switch{On: on}); err != nil || on {
		return nil, err
	}
	return &notice{Text: "Phones are logged out, and can no longer open this page"}, nil
}

func (s *Server) enableAutostart(r *http.Request) (*notice, error) {
	if isRemote(r) {
		return nil, errRemote()
	}
	return nil, s.API.Do(r.Context(), api.EnableAutostart, api.None{})
}

func errRemote() error {
	return pinset.Forbidden("only a browser on the computer where pinfold runs can do this, and none while api.url is set").
		WithHint("use the command line on that computer")
}

// LogOutPhones ends the sessions of all browsers that have logged in through web.listen. It also
// makes all unused login links invalid, because a phone can have made any of them.
func (s *Server) LogOutPhones(ctx context.Context) error {
	s.logins.forget()
	tokens, err := s.API.Tokens(ctx)
	for _, t := range tokens {
		if isSession(t) && strings.HasSuffix(t.Note, phoneNote) {
			err = errors.Join(err, s.API.RevokeToken(ctx, t.ID))
		}
	}
	return err
}
