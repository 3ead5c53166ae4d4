package web

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/frontend/dav"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

type computerData struct {
	State    memberState
	Problems []health.Finding
	Settings map[string]string // values of the peer's configuration by key
	Disk     lentDisk
	Hours    []string // times of day at which fetching of large items begins and ends; nil if there are several such periods
	Node     string
	Services []Service
	AsNode   gateway.NodeInfo // the cluster as one IPFS node
	Network  pinset.Connectivity
	Others   []memberConnection
	Paused   string // end of the pause, such as "until 18:00", or "" if fetching is not paused
	Fetches  []fetch
	Waiting  int // number of items that wait to be fetched
	Days     []eventDay
	Earlier  bool               // whether there are events before those in Days
	Leaving  bool               // whether the dialog for leaving is open
	Plan     pinset.LeaveResult // what leaving would do; set only for that dialog, and while this computer drains
	CanFree  bool               // whether leaving can delete the data from the disk
	Access   *accessData
	Pinning  *api.PinningService // values of a new token for the Pinning Service API, or nil
	DAV      *dav.Access         // the same for WebDAV

	stored map[string]string // what the fields show unless a form was refused
}

// Was returns the stored values of the given fields.
func (d *computerData) Was(names ...string) map[string]string {
	was := maps.Clone(d.stored)
	maps.DeleteFunc(was, func(name, _ string) bool { return !slices.Contains(names, name) })
	return was
}

type memberConnection struct{ Name, How string }

func (s *Server) computer(r *http.Request, v *view) (string, error) {
	v.Title = "This computer"
	if v.Remote {
		v.Title = v.Self.Name
	}

	d := &computerData{Settings: map[string]string{}, Node: nodeName(v.Self.IPFS.Agent)}
	v.Data = d
	settings, err := s.API.Config(r.Context())
	if err != nil {
		return "", err
	}

	for _, o := range settings {
		d.Settings[o.Key] = o.Value
		if strings.HasPrefix(o.Key, "traffic.") && o.Value == "0 B" {
			d.Settings[o.Key] = ""
		}
	}

	hours := d.Settings["traffic.schedule"]
	d.Settings["from"], d.Settings["to"], _ = strings.Cut(hours, "-")
	d.stored = maps.Clone(d.Settings)
	for key := range v.Form { // if the form was rejected, show what the user has typed
		d.Settings[key] = v.Form.Get(key)
	}
	if v.Form.Has("from") || !strings.Contains(hours, ",") {
		d.Hours = []string{d.Settings["from"], d.Settings["to"]}
	}
	if d.Network, err = s.network.get(v.membersKey(), askedAge, func() (pinset.Connectivity, error) { return s.API.Get(r.Context(), cluster.GetNetwork) }); err != nil {
		return "", err
	}

	d.Problems = slices.DeleteFunc(slices.Clone(v.Findings), func(f health.Finding) bool { return !f.Severity.AtLeast(health.Unknown) && f.State == "" })
	if err := s.addQueue(r, d, v.Now); err != nil {
		return "", err
	}

	stat, err := s.API.Get(r.Context(), cluster.GetDisk)
	if err != nil && len(d.Problems) == 0 { // if there are problems, show them even without the size of the disk
		return "", err
	}

	d.Disk = newLentDisk(&v.Self, stat, d.Settings["tracker.reserve"], &v.Overview)
	if err != nil || v.Self.DiskAway {
		d.Disk.All = ""
	}
	d.stored["give"] = d.Disk.Lent
	if v.Form.Get("unit") == d.Disk.Unit {
		d.Disk.Lent = v.Form.Get("give")
	}

	d.AsNode, _ = s.API.Get(r.Context(), gateway.GetNode) // the page is useful without it
	d.describe(v)
	d.CanFree = s.FreeOnLeave != nil
	d.Leaving = r.URL.Query().Has("leave") || v.Problem.In("leave-dialog") != nil
	if d.Leaving || v.Self.State == "draining" { // the plan reads all copies
		key := fmt.Sprint(d.Leaving, v.Self.State, v.Self.Held, v.Overview.Moving)
		if d.Plan, err = s.leavePlan.get(key, askedAge, func() (pinset.LeaveResult, error) { return s.API.PreviewLeave(r.Context()) }); err != nil {
			d.Plan.Refusal, d.Plan.Instead = err.Error(), pinset.TodoOf(err)
		}
	}
	if s.Services != nil {
		d.Services = s.Services()
	}
	d.Pinning = s.newPinningService(r)
	if d.Access, err = s.access(r, v, "/web/computer"); err != nil {
		return "", err
	}

	d.DAV = s.newDAVAccess(r, d.Access.Phone)
	return "computer", s.addEvents(r, d, v.Now)
}

type eventDay struct {
	Day    string
	Events []health.Event
}

// addEvents adds the latest events, or all of them if the request asks for that.
func (s *Server) addEvents(r *http.Request, d *computerData, now time.Time) error {
	const latest = 15
	limit := latest + 1
	if r.URL.Query().Has("events") {
		limit = 0
	}

	var all []health.Event
	for e, err := range s.API.Stream(r.Context(), events.List, events.Query{Last: limit}) {
		if err != nil {
			return err
		}
		all = append(all, e)
	}

	if limit > 0 && len(all) > latest {
		all = all[len(all)-latest:]
		d.Earlier = true
	}
	d.Days = eventDays(all, now)
	return nil
}

func eventDays(all []health.Event, now time.Time) (out []eventDay) {
	for _, e := range all {
		e.Time = e.Time.Local()
		day := when(e.Time, now)
		switch daysBetween(e.Time, now) {
		case 0:
			day = "Today"
		case 1:
			day = "Yesterday"
		}
		if len(out) == 0 || out[0].Day != day {
			out = slices.Insert(out, 0, eventDay{Day: day})
		}
		out[0].Events = slices.Insert(out[0].Events, 0, e)
	}
	return out
}

func (d *computerData) describe(v *view) {
	connected := 0
	for _, m := range d.Network.Members {
		if m.Self {
			continue
		}
		c := memberConnection{m.Name, d.Network.ConnectionTo(&m)}
		if c.How != "" {
			connected++
		} else {
			c.How = strings.TrimSpace("offline " + since(m.LastSeen, v.Now))
		}
		d.Others = append(d.Others, c)
	}

	switch {
	case v.Self.DiskAway:
		d.State = memberState{"octagon-x", "lost", "The IPFS node or its disk does not work."}
	case v.Self.IPFS.Error != "":
		d.State = memberState{"octagon-x", "lost", "The IPFS node does not answer."}
	case d.Network.NoRoute:
		d.State = memberState{"wifi-off", "short", "No Internet connection."}
	case !d.Network.Online:
		d.State = memberState{"wifi-off", "short", "No node of the public IPFS network answers."}
	case d.Paused != "":
		d.State = memberState{"pause", "unknown", "Online, but starts no new download " + d.Paused + "."}
	case len(d.Others) == 0:
		d.State = memberState{"circle-check", "safe", "Online."}
	default:
		d.State = memberState{"circle-check", "safe", fmt.Sprintf("Online. Connected to %s of %s.", count(connected), plural(len(d.Others), "other member"))}
	}
}

func nodeName(agent string) string {
	name, version, _ := strings.Cut(strings.Trim(agent, "/"), "/")
	switch name {
	case "", "pinfold":
		return "The IPFS node inside pinfold"
	case "kubo":
		name = "Kubo"
	}
	return strings.TrimSpace(name + " " + version)
}

// lentDisk shows how much of the disk this computer lends. The unit is GB, or MB on a small
// disk.
type lentDisk struct {
	Unit             string
	Lent, Most       string // lent disk space, and the most that the user can lend, as numbers without the unit
	Used, Free, Rest string // sizes of the disk space that is used, lent but free, and not lent
	All              string // size of the disk space that the user can lend, or "" if it is not known
	Bar              struct{ Lent, Used float64 }
	Need             uint64 // disk space in bytes that the archive needs, or 0
	More             uint64 // disk space in bytes to lend so that the archive has enough; 0 if the disk is too small
}

func newLentDisk(self *pinset.Peer, stat pinset.RepoStat, reserve string, o *overview.Overview) lentDisk {
	keep, _ := pinset.ParseSize(reserve)
	most := self.Used + stat.Free - min(stat.Free, keep)
	all := max(most, self.Lent)
	d := lentDisk{Unit: "GB", Used: size(self.Used), Free: size(self.Lent - min(self.Lent, self.Used)), Rest: size(all - self.Lent), All: size(most)}
	unit := 1e9
	if all < 10e9 {
		d.Unit = "MB"
		unit = 1e6
	}

	d.Lent = number(float64(self.Lent) / unit)
	d.Most = number(float64(all) / unit)
	d.Bar.Lent = percent(self.Lent, all)
	d.Bar.Used = percent(self.Used, all)
	if o.IsAboutAlarm() && o.NeedHere() > 0 {
		if d.Need = o.NeedHere(); self.Lent+d.Need <= most {
			d.More = self.Lent + d.Need
		}
	}
	return d
}

func number(f float64) string { return strconv.FormatFloat(math.Round(f*1000)/1000, 'f', -1, 64) }

func (s *Server) addQueue(r *http.Request, d *computerData, now time.Time) error {
	q, err := s.API.Queue(r.Context(), 1)
	if err != nil {
		return err
	}

	d.Paused = pauseEnd(q.PausedUntil, now)
	d.Waiting = q.Waiting
	for _, it := range q.Running {
		if it.Status != pinset.StatusPinning.String() {
			continue
		}
		f := fetch{CID: it.CID, Name: it.CID, Left: left(it.Left), Amount: size(it.Bytes), Percent: percent(it.Bytes, it.Size)}
		if it.Size > 0 {
			f.Amount = part(it.Bytes, it.Size)
		}
		if id, err := cid.Decode(it.CID); err == nil {
			if p, _, err := s.API.PinOf(r.Context(), id, it.Owner); err == nil { // if the pin cannot be read, the page shows the CID instead of the name
				f.Name = nameOf(&p)
			}
		}
		d.Fetches = append(d.Fetches, f)
	}
	return nil
}

// pauseEnd describes the end of a pause, such as "until 18:00", or returns "" if there is
// none.
func pauseEnd(end, now time.Time) string {
	end = end.Local()
	switch {
	case end.Unix() <= 0:
		return ""
	case end.Year() >= 9999:
		return "until you resume"
	case daysBetween(now, end) == 1:
		return "until tomorrow " + end.Format("15:04")
	}
	return "until " + date(end, now, "15:04", "Monday", "2 Jan 2006")
}

func (s *Server) changeSettings(r *http.Request) (*notice, error) {
	current, err := s.API.Config(r.Context())
	if err != nil {
		return nil, err
	}

	form := changedFields(r.PostForm)
	changes := map[string]string{}
	for _, o := range current {
		if !form.Has(o.Key) {
			continue
		}
		value := strings.TrimSpace(form.Get(o.Key))
		if o.Key == "give" && value == "" {
			return nil, pinset.Invalid("enter how much you lend") // an empty field must not hand over all copies
		}
		if o.Key == "give" || o.Key == "traffic.day" || o.Key == "traffic.month" {
			if value, err = typedSize(cmp.Or(value, "0 B"), cmp.Or(form.Get("unit"), "GB")); err != nil {
				return nil, err
			}
		}
		if value != o.Value {
			changes[o.Key] = value
		}
	}

	from, to := r.PostForm.Get("from"), r.PostForm.Get("to")
	if form.Has("from") || form.Has("to") {
		if (from == "") != (to == "") {
			return nil, pinset.Invalid("enter a start and an end, or neither")
		}
		changes["traffic.schedule"] = strings.Trim(from+"-"+to, "-")
	}

	warnings, err := s.API.Set(r.Context(), changes)
	if err != nil && settingWords.Replace(err.Error()) != err.Error() {
		return nil, pinset.Errorf(pinset.KindOf(err), "%s", settingWords.Replace(err.Error()))
	}
	if err == nil && strings.TrimSpace(r.PostForm.Get("notify.webhook")) != "" {
		test, _ := s.API.Call(r.Context(), events.TestWebhook, api.None{}) // an error counts as no answer
		if !test.HasArrived() {
			return nil, pinset.Invalid("the address is saved. %s", test)
		}
		warnings = append(warnings, test.String())
	}
	return &notice{Text: sentence(strings.Join(append([]string{"Saved"}, warnings...), ". "))}, err
}

func (s *Server) pause(r *http.Request) (*notice, error) {
	now := time.Now()
	switch r.PostForm.Get("until") {
	case "resume":
		return nil, s.API.Resume(r.Context())
	case "hour":
		return nil, s.API.Pause(r.Context(), time.Hour)
	case "tomorrow":
		return nil, s.API.Pause(r.Context(), time.Date(now.Year(), now.Month(), now.Day()+1, 8, 0, 0, 0, time.Local).Sub(now))
	}
	return nil, s.API.Pause(r.Context(), 0)
}

// changeMute mutes a problem, or ends its mute.
func (s *Server) changeMute(r *http.Request) (*notice, error) {
	request := overview.MuteRequest{Code: r.PostForm.Get("code"), Subject: r.PostForm.Get("subject")}
	if r.PostForm.Get("do") == "unmute" {
		_, err := s.API.Call(r.Context(), overview.Unmute, request)
		return &notice{Text: "The problem is no longer muted"}, err
	}
	_, err := s.API.Call(r.Context(), overview.Mute, request)
	return &notice{Text: "Muted on this computer, until it ends or gets worse"}, err
}
