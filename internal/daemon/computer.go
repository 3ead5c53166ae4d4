package daemon

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/pinset"
)

// Autostart is the system service that starts the program after a restart of the computer.
type Autostart interface {
	State(ctx context.Context) api.Autostart
	Enable(ctx context.Context) error
}

func (a apiDaemon) Autostart(ctx context.Context) (api.Autostart, error) {
	if a.d.opts.Autostart == nil {
		return api.Autostart{Text: "Another program runs pinfold."}, nil
	}
	return a.d.opts.Autostart.State(ctx), nil
}

func (a apiDaemon) EnableAutostart(ctx context.Context) error {
	if a.d.opts.Autostart == nil {
		return pinset.Errorf(pinset.KindConflict, "another program runs pinfold")
	}
	return a.d.opts.Autostart.Enable(ctx)
}

// StopProgram makes Up return, after a delay in which the API can still send its response.
func (a apiDaemon) StopProgram(context.Context) error {
	if p := a.d.opts.Program; p != nil {
		time.AfterFunc(200*time.Millisecond, p.Stop)
	} else {
		a.d.stopWith(nil)
	}
	return nil
}

// PhoneAccess returns the address for other devices, and the certificate that they see there.
func (a apiDaemon) PhoneAccess(context.Context) (out api.PhoneAccess, err error) {
	d := a.d
	for _, addr := range d.webAddrs() {
		if strings.HasPrefix(addr, "https://") && addr != d.cfg.PublicURL().String() {
			out.Address = addr
			_, out.Fingerprint, err = d.certificate.Open()
		}
	}
	return out, err
}

// SetPhoneAccess changes web.listen for all clusters of this computer, because the page switches
// between them. Of peers that do not run, it only closes the port.
func (a apiDaemon) SetPhoneAccess(ctx context.Context, on bool) error {
	errs := []error{a.d.setPhoneAccess(ctx, on)}
	running := []*Daemon{a.d}
	for _, c := range a.d.opts.Dir.LocalClusters() {
		switch r := a.d.opts.peer(c.Dir); {
		case c.Dir == a.d.opts.Dir:
		case r.Daemon != nil:
			errs = append(errs, r.Daemon.setPhoneAccess(ctx, on))
			running = append(running, r.Daemon)
		case !on:
			errs = append(errs, (&liveSettings{dir: c.Dir}).setWebListen(""))
		}
	}

	if on {
		return errors.Join(errs...)
	}
	ctx = context.WithoutCancel(ctx) // the request can have come through a port that is closed now
	for _, d := range running {      // only now, because a phone can make login links for all clusters through any port
		errs = append(errs, d.web.LogOutPhones(ctx))
	}
	return errors.Join(errs...)
}

func (d *Daemon) setPhoneAccess(ctx context.Context, on bool) error {
	d.phone.Lock()
	defer d.phone.Unlock()
	if on == (d.settings.config().Web.Listen != "") {
		return nil
	}
	if _, ok := d.opts.Dir.Environment()["web.listen"]; ok {
		return pinset.Errorf(pinset.KindConflict, "web.listen is set by the environment variable %s", config.EnvName("web.listen")).
			WithHint("change the variable, and restart pinfold")
	}
	if !on { // close the port even if the disk is full
		return errors.Join(d.api.ListenWeb(nil), d.settings.setWebListen(""))
	}
	if err := d.web.LogOutPhones(ctx); err != nil { // the port can have been closed while this peer did not run
		return err
	}

	config, _, err := d.certificate.Open()
	if err != nil {
		return err
	}

	addr := d.opts.Dir.PhoneAddress()
	if err := d.api.ListenWeb(config, addr); err != nil {
		return err
	}
	if err := d.settings.setWebListen(addr); err != nil {
		return errors.Join(err, d.api.ListenWeb(nil))
	}
	return nil
}

// setWebListen saves web.listen, which is not a live setting because it opens a port.
func (o *liveSettings) setWebListen(addr string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	err := o.dir.SaveOptions(api.ConfigChange{Set: map[string]string{"web.listen": addr}})
	if err == nil || addr == "" {
		o.cfg.Web.Listen = addr
	}
	return err
}
