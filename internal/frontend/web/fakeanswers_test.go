package web_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"image"
	"image/color"
	"image/jpeg"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/pinset"
)

// computer answers the requests about this computer as the REST API does.
func (a *archive) computer(r *http.Request) any {
	self := &a.members[0]
	switch r.Method + " " + r.URL.Path {
	case "GET /config":
		all := []api.Setting{}
		for key, value := range a.settings {
			all = append(all, api.Setting{Key: key, Value: value})
		}
		return all
	case "POST /events/test":
		return events.WebhookTest{Status: 200}
	case "POST /config":
		var changes map[string]string
		_ = json.NewDecoder(r.Body).Decode(&changes)
		for key, value := range changes {
			a.settings[key] = value
		}
		if give, err := pinset.ParseSize(changes["give"]); err == nil {
			if give > self.Used+a.free {
				return api.NewProblem(pinset.Invalid("the disk has room for %s at most", pinset.FormatSize(self.Used+a.free)), 0)
			}
			self.Lent = give
		}
		return api.SettingsChanged{}
	case "GET /network":
		return pinset.Connectivity{Online: true, PublicNetwork: true, Reachable: true, PortMapping: true, Members: a.members}
	case "GET /node":
		self := a.members[0].ID
		return gateway.NodeInfo{ID: self, Public: true, Addresses: []string{"/dns4/home.example.org/tcp/4012/p2p/" + self.String()}}
	case "GET /disk":
		return pinset.RepoStat{Used: self.Used, Free: a.free}
	case "GET /queue":
		if len(a.items) == 0 {
			return pinset.Queue{}
		}
		return pinset.Queue{PausedUntil: a.paused, Waiting: 4, Running: []pinset.QueueItem{
			{CID: a.items[0].Pin.CID.String(), Status: "pinning", Bytes: 2.1 * gb, Size: 3.4 * gb, Left: 12 * time.Minute}}}
	case "POST /pause":
		d, _ := time.ParseDuration(r.URL.Query().Get("for"))
		a.paused = time.Now().Add(d)
		return struct{}{}
	case "POST /resume":
		a.paused = time.Time{}
		return struct{}{}
	}
	return a.setup(r)
}

// answerFolder answers the requests that list or change a folder, and reports whether r was one.
func (a *archive) answerFolder(w http.ResponseWriter, r *http.Request) bool {
	root, isFolder := strings.CutPrefix(r.URL.Path, "/folders/")
	at := path.Join(root, r.URL.Query().Get("path"))
	var answer any
	switch {
	case isFolder && r.Method == http.MethodGet:
		answer = a.folderPage(at, r.URL.Query())
	case isFolder && a.refuse != nil:
		problem := api.NewProblem(a.refuse, 0)
		w.WriteHeader(problem.Status)
		answer = problem
	case isFolder && r.Method == http.MethodDelete:
		answer = a.newVersion(root, at)
	case isFolder && strings.Contains(root, "/"): // a new folder or a move
		answer = a.newVersion(path.Dir(root), "")
	case isFolder:
		made := a.newVersion(root, "")
		parts, _ := r.MultipartReader()
		for part, err := parts.NextPart(); err == nil; part, err = parts.NextPart() {
			_, params, _ := mime.ParseMediaType(part.Header.Get("Content-Disposition"))
			name, _ := url.QueryUnescape(params["filename"])
			a.files[path.Join(made.CID, r.URL.Query().Get("path"), name)] = "new"
		}
		answer = made
	case strings.HasPrefix(r.URL.Path, "/versions/") && r.Method == http.MethodPost:
		i := slices.IndexFunc(a.versions, func(v items.Version) bool { return strings.Contains(r.URL.Path, v.Pin.CID.String()) })
		chosen := items.Version{Pin: a.versions[i].Pin}
		a.versions = append(slices.Delete(a.versions, i, i+1), chosen)
		answer = api.NewVersion{CID: chosen.Pin.CID.String()}
	default:
		return false
	}

	_ = json.NewEncoder(w).Encode(answer)
	return true
}

func (a *archive) folderPage(at string, q url.Values) api.FolderPage {
	entries := map[string]api.Link{}
	for file, content := range a.files {
		name, isInside := strings.CutPrefix(file, at+"/")
		first, _, isDir := strings.Cut(name, "/")
		if search := q.Get("search"); isInside && search == "" {
			entries[first] = api.Link{Name: first, Dir: isDir, Size: uint64(len(content))}
		} else if isInside && strings.Contains(path.Base(name), search) {
			entries[name] = api.Link{Name: name, Size: uint64(len(content))}
		}
	}

	names := slices.Sorted(maps.Keys(entries))
	offset, _ := strconv.Atoi(q.Get("offset"))
	limit, _ := strconv.Atoi(q.Get("limit"))
	if i := slices.Index(names, q.Get("at")); i >= 0 {
		offset = i - i%limit
	}

	page := api.FolderPage{Offset: offset, Total: len(names)}
	for _, name := range names[offset:min(offset+limit, len(names))] {
		page.Entries = append(page.Entries, entries[name])
	}
	return page
}

// newVersion adds a copy of an item without one file.
func (a *archive) newVersion(root, without string) api.NewVersion {
	for _, it := range a.items {
		if it.Pin.CID.String() == root {
			if len(a.versions) == 0 {
				a.versions = []items.Version{{Pin: it.Pin}}
			}
			it.Pin.CID = testCID(root + without)
			a.items = append(a.items, it)
			a.versions = append(a.versions, items.Version{Pin: it.Pin})
		}
	}

	made := api.NewVersion{CID: testCID(root + without).String(), Before: root}
	for file, content := range maps.Clone(a.files) {
		if name, found := strings.CutPrefix(file, root); found && file != without {
			a.files[made.CID+name] = content
		}
	}
	return made
}

// landscape returns one of many small JPEG files that show the sun above hills.
func landscape(n int) string {
	p := image.NewRGBA(image.Rect(0, 0, 240, 160))
	for y := range 160 {
		for x := range 240 {
			c := color.RGBA{uint8(90 + n*23%140 + y/8), uint8(150 + y/3), uint8(230 - n*17%90), 255}
			dx := x - 70 - n*31%100
			dy := y - 30 - n*7%40
			if y > 110+(x-n*50%240)*(x-n*50%240)/900 {
				c = color.RGBA{uint8(30 + n*11%60), uint8(160 - y/2), 60, 255}
			} else if dx*dx+dy*dy < 200 {
				c = color.RGBA{255, 240, 190, 255}
			}
			p.SetRGBA(x, y, c)
		}
	}

	var out bytes.Buffer
	_ = jpeg.Encode(&out, p, nil)
	return out.String()
}

// withAlbum returns an archive with an item whose folder "2019/July" has some photos, and three
// files that only look like photos.
func withAlbum(photos int) (a *archive, root string) {
	a = harbourStreet()
	root = a.items[0].Pin.CID.String()
	huge := []byte(landscape(0))
	copy(huge[bytes.Index(huge, []byte{0xff, 0xc0})+5:], []byte{0xc3, 0x50, 0xc3, 0x50}) // 50,000 × 50,000 pixels
	july := root + "/2019/July/"
	a.files = map[string]string{root + "/read me.txt": "Hello", root + "/2020/boat #1?.jpg": landscape(99), july + "Evening/stars.jpg": landscape(98),
		july + "broken.jpg": landscape(0)[:700], july + "huge.jpg": string(huge), july + "text.png": "no picture", july + "film.mp4": "", july + "diary.txt": "Rain"}
	for n := range photos {
		a.files[fmt.Sprintf("%sIMG_%04d.jpg", july, n+1)] = landscape(n % 12)
	}
	return a, root
}

// changeMember changes a member as the REST API does.
func (a *archive) changeMember(r *http.Request, id, change string) error {
	i := slices.IndexFunc(a.members, func(m pinset.Peer) bool { return m.ID.String() == id })
	if change == "replace" && slices.ContainsFunc(a.former, func(m rights.FormerMember) bool { return m.ID.String() == id }) {
		return nil
	}
	if i < 0 {
		return pinset.NotFound("no such member")
	}

	switch m := &a.members[i]; change {
	case "role":
		m.Role = r.URL.Query().Get("role")
	case "drain":
		m.State = "draining"
	case "undrain":
		m.State = "active"
	}
	return nil
}

func (a *archive) changeRights(c rights.Change) {
	a.made = c
	i := slices.IndexFunc(a.members, func(m pinset.Peer) bool { return m.ID == c.Member })
	switch {
	case c.Action == rights.Evict && i < 0:
		a.former = slices.DeleteFunc(a.former, func(m rights.FormerMember) bool { return m.ID == c.Member })
	case c.Action == rights.Evict:
		a.members = slices.Delete(a.members, i, i+1)
	case c.Action == rights.GiveRole:
		a.members[i].Role = c.Role
	}
}

func (a *archive) reach() gateway.Reach {
	if a.reachable {
		return gateway.Reach{Audience: gateway.Internet, Open: true, Who: "everybody who has the link can open it", Note: "Try the link on a phone without Wi-Fi."}
	}
	return gateway.Reach{Who: "only this computer can open the link", Missing: "the gateway has no address"}
}

const testKey = "k51qzi5uqu5dkhhwedf1l0s5xi065ku4rb77hzipyrk6cdk58ol5sa7o190nep"

// setup answers the requests that create, join and leave clusters, and those below /computer.
func (a *archive) setup(r *http.Request) any {
	switch r.Method + " " + r.URL.Path {
	case "GET /clusters":
		return a.clusters
	case "POST /clusters":
		a.created = api.NewCluster{}
		_ = json.NewDecoder(r.Body).Decode(&a.created)
		first := a.clusters[0].FirstStart
		a.clusters[0].FirstStart = false
		if first {
			a.name = a.created.Name
			a.clusters[0].Name = a.created.Name
		}
		return api.Joined{Cluster: "fictional", Name: a.created.Name, Restarts: first}
	case "POST /cluster/join":
		var join api.Join
		if json.NewDecoder(r.Body).Decode(&join) == nil && join.Again {
			return api.Joined{Restarts: true}
		}
		a.joined = join
		if join.Key != "" || strings.HasPrefix(join.Invite, "pinfold1") {
			a.clusters[0].FirstStart = false
			return api.Joined{Cluster: "fictional", Restarts: true}
		}
		return api.NewProblem(pinset.Invalid("this is not an invite").WithHint("copy the whole long line from your friend’s message"), 0)
	case "POST /cluster/leave":
		plan := pinset.LeaveResult{Needed: a.needed, Questions: a.questions}
		if a.needed.Copies > 0 {
			plan.Refusal, plan.Instead = "other members still need your copies", pinset.Advise("run %q and wait", pinset.DoDrain)
		}
		return plan
	case "GET /computer/phone":
		return api.PhoneAccess{Address: a.lan, Fingerprint: strings.Repeat("3fa9c107", 8)}
	case "POST /computer/phone":
		a.lan = ""
		if r.URL.Query().Get("on") == "true" {
			a.lan = "https://192.168.1.20:9443"
		}
		return struct{}{}
	case "GET /computer/autostart":
		return api.Autostart{Enabled: a.autostart, Possible: true, Text: "It starts together with this computer."}
	case "POST /computer/autostart":
		a.autostart = true
		return struct{}{}
	}
	return nil
}

func (a *archive) clusterNames() ([]api.Cluster, string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.clusters) > 1 {
		return slices.Clone(a.clusters), "pinfold --cluster harbour"
	}
	return slices.Clone(a.clusters), "pinfold"
}

// plan predicts what happens if a member leaves or joins. All other members share its data.
func (a *archive) plan(r *http.Request) plan.Plan {
	verb, rest, _ := strings.Cut(r.URL.Query().Get("if"), ":")
	p := plan.Plan{Bytes: 2400 * gb, Usable: []plan.Usable{{Copies: 3, Bytes: plan.BeforeAfter{Before: 2700 * gb, After: 3100 * gb}}}}
	var moved, lent uint64
	for _, m := range a.members {
		lent += m.Lent
		if m.ID.String() == rest {
			moved = m.Used
			lent -= m.Lent
			p.AtRisk = 537
		}
	}

	for _, m := range a.members {
		row := plan.PlannedMember{Peer: m.ID, Name: m.Name, Before: pinset.Amount{Bytes: m.Used}, Lent: plan.BeforeAfter{Before: m.Lent, After: m.Lent}}
		if m.ID.String() == rest {
			row.Note = "leaves"
			row.Lent.After = 0
		} else {
			row.In.Bytes = uint64(float64(moved) / float64(lent) * float64(m.Lent))
			row.After.Bytes = m.Used + row.In.Bytes
		}
		lacking := row.After.Bytes - min(row.After.Bytes, m.Lent)
		row.In.Bytes -= lacking
		row.After.Bytes -= lacking
		p.NoRoom += lacking
		p.Moved.Bytes += row.In.Bytes
		p.Members = append(p.Members, row)
	}

	if verb == "join" {
		give, _ := pinset.ParseSize(rest)
		p.Moved.Bytes = give / 2
		p.Members = append(p.Members, plan.PlannedMember{Name: "joiner 1", Note: "joins", Lent: plan.BeforeAfter{After: give}, In: p.Moved, After: p.Moved})
	}
	return p
}

// answerAct plans or carries out an act. The tests of whole peers check its rules.
func (a *archive) answerAct(r *http.Request) (lines []any) {
	var act items.Act
	_ = json.NewDecoder(r.Body).Decode(&act)
	from, to := &a.items, &a.removed
	if act.Action == items.Restore {
		from, to = to, from
	}

	var plan items.Plan
	for _, it := range slices.Clone(*from) {
		id := it.Pin.CID.String()
		i := slices.IndexFunc(act.Items, func(ref items.Ref) bool { return ref.Name == id })
		if i < 0 && !slices.Contains(act.Removed.Keys, it.Pin.Key()) && act.Removed.By != a.members[1].ID {
			continue
		}

		switch {
		case r.URL.Path == items.PlanAct.Path:
			plan.Pins = append(plan.Pins, it.Pin.Key())
			continue
		case act.Action == items.Withdraw:
		case act.Action == items.Rename:
			a.items[slices.IndexFunc(a.items, func(o overview.Item) bool { return o.Pin.CID == it.Pin.CID })].Pin.Name = act.Name
		default:
			a.move(id, from, to)
		}
		a.requests = append(a.requests, fmt.Sprint(act.Action, " ", id, " ", it.Pin.Owner))
		lines = append(lines, items.Done{Pin: api.Pin{Pin: it.Pin}, ItemStayed: i >= 0 && !act.Items[i].AllVersions})
	}

	if r.URL.Path == items.PlanAct.Path {
		plan.Yes, plan.Questions = act.Yes, pinset.Unanswered(a.questions, act.Yes)
		return []any{plan}
	}
	return lines
}
