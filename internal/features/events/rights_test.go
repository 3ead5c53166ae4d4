package events

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/health"
)

func TestChangesOfRightsAreWarnings(t *testing.T) {
	h := newHistory(t)
	onlyAnn := map[string]string{ann.String(): "ann"}
	both := map[string]string{ann.String(): "ann", bob.String(): "bob"}
	week := 7 * 24 * time.Hour
	for _, step := range []struct {
		name   string
		rights *Rights
		want   []string
	}{
		{"the first state", &Rights{Steward: ann.String(), Admins: onlyAnn, Trash: week}, nil},
		{"a second admin", &Rights{Steward: ann.String(), Admins: both, Trash: week}, []string{"bob is now an admin"}},
		{"one admin less", &Rights{Steward: ann.String(), Admins: onlyAnn, Trash: week}, nil},
		{"no state", nil, nil},
		{"that admin again", &Rights{Steward: ann.String(), Admins: both, Trash: week}, []string{"bob is now an admin"}},
		{"a takeover", &Rights{Steward: bob.String(), Admins: both, Trash: time.Hour, Public: true}, []string{
			"bob is now the steward, who appoints the admins",
			"the policy's time for the trash is now 1 hour, and was 7 days",
			"the cluster is now public: everybody on the Internet can fetch its files",
		}},
	} {
		h.open() // each change happens while the peer is off
		h.state.Rights = step.rights
		h.want(step.name, h.after(0), step.want...)
		if len(step.want) > 0 && h.Latest().Severity != health.Warning {
			t.Errorf("%s has the severity %s", step.name, h.Latest().Severity)
		}
	}
}

func TestFirstMemberWhoServesStrangersIsOneWarning(t *testing.T) {
	h := newHistory(t)
	const text = "strangers who know a CID can now fetch the cluster's files from "
	for _, step := range []struct {
		name   string
		rights Rights
		want   []string
	}{
		{"the first state", Rights{MembersOnly: true}, nil},
		{"the first member", Rights{OpenedBy: "bob"}, []string{text + "bob"}},
		{"a second one", Rights{OpenedBy: "ann, bob"}, nil},
		{"both have left", Rights{MembersOnly: true}, nil},
		{"one returns", Rights{OpenedBy: "ann"}, []string{text + "ann"}},
		{"and leaves", Rights{MembersOnly: true}, nil},
		{"this computer is the first", Rights{}, nil},
	} {
		h.open()
		h.state.Rights = &step.rights
		h.want(step.name, h.after(0), step.want...)
		if len(step.want) > 0 && h.Latest().Severity != health.Warning {
			t.Errorf("%s has the severity %s", step.name, h.Latest().Severity)
		}
	}
}
