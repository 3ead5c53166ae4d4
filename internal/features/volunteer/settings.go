package volunteer

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"iter"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/internal/features/publish/listname"
	"github.com/pinfold/pinfold/internal/features/rules"
	"github.com/pinfold/pinfold/pinset"
)

// Settings say which archive a volunteer helps, and with what.
type Settings struct {
	Address  string   `json:"address"`            // /ipns/NAME of the published list
	Only     []string `json:"only,omitempty"`     // keep only these items: patterns of names such as maps/*, or collections such as list:art
	Nickname string   `json:"nickname,omitempty"` // name that the members of the archive see
}

// Check validates the settings, and returns a short name for the archive.
func (s Settings) Check() (name string, err error) {
	if !strings.HasPrefix(s.Address, "/ipns/") {
		return "", pinset.Invalid("%q is not the name of a published list", s.Address).
			WithHint("the name begins with /ipns/. An admin of that cluster gets it from: %s", pinset.DoStatePublish.Elsewhere())
	}
	if err := checkNickname(s.Nickname); err != nil {
		return "", err
	}
	return follow.DefaultName(s.Address)
}

// FirstFile returns the content of FollowerConfig.File for a new volunteer.
func (s Settings) FirstFile() ([]byte, error) {
	name, err := s.Check()
	if err != nil {
		return nil, err
	}
	return json.Marshal(memory{Settings: s, Name: name})
}

func (s Settings) selects(e exportdag.Entry) bool {
	return len(s.Only) == 0 || slices.ContainsFunc(s.Only, matcherOf(e))
}

func matcherOf(e exportdag.Entry) func(pattern string) bool {
	return func(pattern string) bool { return pattern == e.Collection || rules.MatchName(pattern, e.Name) }
}

// unmatched returns the patterns that select nothing in a list.
func (s Settings) unmatched(list *exportdag.List) []string {
	patterns := slices.Clone(s.Only)
	for _, entries := range list.Entries {
		for _, e := range entries {
			patterns = slices.DeleteFunc(patterns, matcherOf(e))
		}
	}
	return patterns
}

func errUnmatched(patterns []string) error {
	return pinset.NotFound("no item in the published list matches %s", strings.Join(patterns, " or ")).
		WithHint("volunteer again with another --only. The archive's public page names its lists and sources")
}

// memory is what a volunteer saves. It is never replicated, so no other member can change it.
type memory struct {
	Settings
	Name    string        `json:"name"` // of the archive among the sources
	Source  sourceOptions `json:"source,omitzero"`
	Stopped bool          `json:"stopped,omitempty"`

	IsReselected bool `json:"reselected,omitempty"` // whether the user has changed Only since the last pass

	Names    listname.Saved `json:"names,omitzero"`
	Standing standing       `json:"standing,omitzero"`
	Refusals refusals       `json:"refusals,omitzero"`

	// Extra says how many bytes units have taken beyond their size in the list. Without it, a
	// volunteer would fetch a unit again after it has turned out too large.
	Extra map[pinset.PlacementKey]uint64 `json:"extra,omitempty"`

	GaveWay []earlyLoss `json:"gave_way,omitempty"`

	HighWaterMarks follow.HighWaterMarks `json:"marks,omitzero"` // of the selected part of the list

	Space   uint64                            `json:"space,omitempty"`   // see plan.space; it falls only when the pins fit
	Delayed map[pinset.PlacementKey]time.Time `json:"delayed,omitempty"` // since when units keep older data waiting; see plan.delay
}

// earlyLoss stands for former pins that have made room before their end. Until then, later losses add to them.
type earlyLoss struct {
	Ends  int64     `json:"ends"` // the note of these pins
	Since time.Time `json:"since"`
	Items uint64    `json:"items"`
	Bytes uint64    `json:"bytes"`
}

// sourceOptions are the fields of follow.Definition that apply to a list.
type sourceOptions struct {
	Hold    uint32            `json:"hold,omitempty"`
	Every   uint32            `json:"every,omitempty"`
	Options map[string]string `json:"options,omitempty"`
	Renews  uint32            `json:"renews,omitempty"`
}

func (o sourceOptions) definition() follow.Definition {
	return follow.Definition{Hold: o.Hold, Options: o.Options, Renews: o.Renews}
}

func (o sourceOptions) asOptions() follow.Options {
	return follow.Definition{Hold: o.Hold, Every: o.Every, Options: o.Options, Renews: o.Renews}.AsOptions(follow.FolderOptions{})
}

func (o sourceOptions) template() (pinset.Pin, error) {
	return o.definition().Template()
}

func loadMemory(path string) (m memory, err error) {
	raw, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(raw, &m)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return m, pinset.Invalid("read %s: %w", path, err).
			WithOpenHint("move the file away. Then name the archive again: %s", pinset.DoFollowAdd.With(Kind+":/ipns/NAME"))
	}
	return m, nil
}

func (m memory) isActive() bool { return m.Address != "" && !m.Stopped }

// every returns the time between two passes.
func (m memory) every() time.Duration {
	return cmp.Or(time.Duration(m.Source.Every)*time.Second, 10*time.Minute)
}

// refusals finds the items that a person has removed. A pass only lets pins expire, so any other
// removal is that of a person. The keys of both maps come from keyOf.
type refusals struct {
	Kept    map[string]keptPin       `json:"kept,omitempty"`
	Removed map[string]pinset.ItemID `json:"removed,omitempty"`
}

type keptPin struct {
	Item    pinset.ItemID `json:"item"` // in the archive
	Expires bool          `json:"expires,omitempty"`
}

// forgetVanished forgets the pins that have gone although nobody has removed them. That happens
// when the state is lost, or when it or the volunteer's file comes from a backup.
func (r *refusals) forgetVanished(pins map[string]pinset.Pin, removals iter.Seq2[history.Removed, error]) error {
	vanished := map[string]bool{}
	for key, kept := range r.Kept {
		if _, exists := pins[key]; !exists && !kept.Expires {
			vanished[key] = true
		}
	}
	if len(vanished) == 0 {
		return nil
	}

	for removal, err := range removals {
		if err != nil {
			return err
		}
		if removal.Pin.ExpireAt.IsZero() {
			delete(vanished, keyOf(removal.Pin.CID))
		}
	}

	r.Kept = maps.Clone(r.Kept)
	maps.DeleteFunc(r.Kept, func(key string, _ keptPin) bool { return vanished[key] })
	return nil
}

// update compares the pins with those after the last pass, and returns the refused items.
// Restoring a pin ends the refusal of its item.
func (r *refusals) update(pins map[string]pinset.Pin) map[pinset.ItemID]bool {
	removed := map[string]pinset.ItemID{}
	restored := map[pinset.ItemID]bool{}
	for key, item := range r.Removed {
		removed[key] = item
		if _, exists := pins[key]; exists {
			restored[item] = true
		}
	}
	maps.DeleteFunc(removed, func(_ string, item pinset.ItemID) bool { return restored[item] })

	for key, kept := range r.Kept {
		if _, exists := pins[key]; !exists && !kept.Expires {
			removed[key] = kept.Item
		}
	}
	r.Removed = removed

	refused := map[pinset.ItemID]bool{}
	for _, item := range removed {
		refused[item] = true
	}
	return refused
}
