package web

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/plan"
)

type planData struct {
	Who     string // ID of a member, "new" for a new member, or "copies" for a different number of copies
	Does    string // what the member would do: "leave", "drain", or "give" to lend a different amount of disk space
	Size    string // disk space in TB that the member would lend
	Copies  string
	Members []memberBar
	Answer  answer
	Moved   string // amount of data that members would fetch
	Rows    []planRow
}

// planRow shows how a change affects one member.
type planRow struct {
	Name, Holds, Fetches string
	Away                 bool
	Keeps, Gets          float64 // lengths in the bar that shows the member's disk space, in percent of what the member lends
}

func (s *Server) plan(r *http.Request, v *view) (string, error) {
	v.Title = "Plan"
	d := newPlanData(r.URL.Query(), v.Members)
	v.Data = d
	change, err := d.change()

	var p plan.Plan
	if err == nil {
		p, err = s.plans.get(change+v.membersKey(), askedAge, func() (plan.Plan, error) {
			return s.API.Call(r.Context(), plan.Get, plan.Query{If: []string{change}})
		})
	}
	if err != nil {
		v.Problem = v.problem("plan", err)
		return "plan", nil
	}

	d.Answer = d.answer(&p, v)
	d.addRows(&p)
	return "plan", nil
}

// newPlanData reads the user's question from the address of the page. Without a question, the
// page shows what happens if the member with the largest disk leaves.
func newPlanData(q url.Values, all []memberBar) *planData {
	d := &planData{Who: q.Get("who"), Does: cmp.Or(q.Get("does"), "leave"), Size: cmp.Or(q.Get("size"), "2"), Copies: cmp.Or(q.Get("copies"), "3"), Members: all}
	if d.Who == "" {
		d.Who = "new"
		var largest uint64
		for _, m := range all {
			if !m.Self && m.Peer.Lent > largest {
				d.Who = m.ID
				largest = m.Peer.Lent
			}
		}
	}
	return d
}

func (d *planData) change() (string, error) {
	lent, err := typedSize(d.Size, "TB")
	switch {
	case d.Who == "new":
		return "join:" + lent, err
	case d.Who == "copies":
		return "replication=" + d.Copies, nil
	case d.Does == "give":
		return "give:" + d.Who + "=" + lent, err
	}
	return d.Does + ":" + d.Who, nil
}

func nameOfMember(id string, all []memberBar) string {
	for _, m := range all {
		if m.ID == id {
			return m.Name
		}
	}
	return id
}

func (d *planData) answer(p *plan.Plan, v *view) answer {
	name := nameOfMember(d.Who, d.Members)
	lacking := p.NoRoom
	risk := int(p.AtRisk)
	short := int(p.Short.After)
	a := answer{Tone: toneSafe, Icon: "circle-check", Title: "All items would stay safe", Text: d.room(p, &v.Overview)}
	switch {
	case p.Lost > 0:
		a.Tone = toneLost
		a.Icon = "octagon-x"
		a.Title = itemsAre(int(p.Lost), "could be lost", "could be lost")
		a.Text = p.Loss + ". Let " + name + " hand over their copies before they leave."
	case p.Loss != "":
		a.Tone = toneUnknown
		a.Icon = "triangle-alert"
		a.Title = "It is not known whether items would be lost"
		a.Text = p.Loss + "."
	case d.hasTooFewMembers(p):
		a.Tone = toneShort
		a.Icon = "triangle-alert"
		a.Title = "There are too few members for " + d.Copies + " copies"
		a.Text = "Each copy needs a member of its own. Invite someone, or keep fewer copies."
	case short > int(p.Short.Before):
		a.Tone = toneShort
		a.Icon = "triangle-alert"
		a.Title = itemsAre(short, "would", "would") + " have too few copies"
		a.Text = "Nothing would be lost, but the cluster needs more members for this number of copies."
	case lacking > 0:
		a.Tone = toneShort
		a.Icon = "triangle-alert"
		a.Title = "The members would need " + size(lacking) + " more disk space"
		a.Text = fmt.Sprintf("Nothing would be lost. The members have room for %s of the %s that they would have to copy.", size(p.Moved.Bytes), size(p.Moved.Bytes+lacking))
	case p.OneCopy > 0 && risk == 0:
		a.Tone = toneShort
		a.Icon = "triangle-alert"
		a.Title = itemsAre(int(p.OneCopy), "would", "would") + " have only one copy"
	case risk > 0:
		a.Tone = toneBusy
		a.Icon = "circle-arrow-down"
		a.Title = itemsAre(risk, "would", "would") + " get a new copy"
		a.Text = "Nothing would be lost, and the other members have room for all copies. " + a.Text
	case v.Answer.Tone != toneSafe:
		a.Tone = toneUnknown
		a.Title = "Nothing would get worse"
		a.Text = v.Answer.Title + " now. " + a.Text
	}

	if p.OneCopy > 0 && risk > 0 {
		a.Text += " Until the others have copied, " + itemsAre(int(p.OneCopy), "would", "would") + " have only one copy."
	}
	for _, warning := range p.Warnings {
		a.Text += " " + v.Say(warning)
	}
	if p.Older > 0 {
		a.Text += " Sizes are a minimum, because each item counts with its largest version only."
	} else if p.Unsized > 0 {
		a.Text += " Sizes are a minimum, because the size of some items is not known yet."
	}
	if p.Pins > 1 && p.Moved.Bytes > 0 {
		a.Text += " Data that different items share counts for each of them."
	}
	return a
}

// hasTooFewMembers reports whether the user asks for more copies than the members can
// hold. The plan covers only up to five copies.
func (d *planData) hasTooFewMembers(p *plan.Plan) bool {
	n, _ := strconv.Atoi(d.Copies)
	isPossible := slices.ContainsFunc(p.Usable, func(u plan.Usable) bool { return u.Copies == n && u.Bytes.After > 0 })
	return d.Who == "copies" && (n > len(d.Members) || n <= 5 && !isPossible)
}

func (d *planData) room(p *plan.Plan, o *overview.Overview) string {
	copies := o.Copies
	if d.Who == "copies" {
		copies, _ = strconv.Atoi(d.Copies)
	}
	for _, u := range p.Usable {
		if u.Copies == copies && u.Bytes.After > p.Bytes {
			return "Afterwards, there would be room for " + size(u.Bytes.After-p.Bytes) + " of new items."
		}
	}
	return "Afterwards, there would be no room for new items."
}

func (d *planData) addRows(p *plan.Plan) {
	fetching := 0
	for _, m := range p.Members {
		if m.In.Bytes > 0 {
			fetching++
		}
	}

	members := slices.Clone(p.Members)
	slices.SortStableFunc(members, func(a, b plan.PlannedMember) int {
		return cmp.Or(cmp.Compare(b.Note, a.Note), cmp.Compare(max(b.Lent.Before, b.Lent.After), max(a.Lent.Before, a.Lent.After)))
	})
	for _, m := range members {
		disk := max(m.Lent.After, m.After.Bytes)
		row := planRow{Name: m.Name, Holds: size(m.Before.Bytes), Fetches: size(m.In.Bytes), Away: m.Note == plan.NoteLeaves || m.Note == plan.NoteDraining,
			Keeps: percent(m.After.Bytes-m.In.Bytes, disk), Gets: percent(m.In.Bytes, disk)}
		switch {
		case m.Note == plan.NoteJoins:
			row.Name = "New member"
			row.Holds = "–"
		case row.Away:
			row.Fetches = "Leaves"
			row.Keeps = percent(m.Before.Bytes, max(m.Lent.Before, m.Before.Bytes))
		case m.In.Bytes == 0:
			row.Fetches = "–"
		}
		d.Rows = append(d.Rows, row)
	}

	if fetching > 0 {
		d.Moved = size(p.Moved.Bytes) + " to " + plural(fetching, "member")
	}
}
