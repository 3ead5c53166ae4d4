//go:build secondtier && unix

package peers_test

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
)

// lifeRule is the number of a rule in testdata/lives/README.md.
type lifeRule int

const (
	nothingIsRevealed lifeRule = iota + 1
	nothingIsLost
	herDiskDecides
	safeComesBack
	refusalChangesNothing
)

func (r lifeRule) String() string { return fmt.Sprint("rule ", int(r)) }

// breach is a broken rule. It is zero if all hold.
type breach struct {
	rule lifeRule
	what string
}

func breaks(rule lifeRule, format string, args ...any) breach {
	return breach{rule, fmt.Sprintf(format, args...)}
}

// lifeModel knows what people have done, and nothing of pinfold. Each new file has a content of its own, which
// therefore stands for that file under any name.
type lifeModel struct {
	saved     fileTree            // Ann's files when she last saved the folder, without those that she keeps back
	deleted   map[string]bool     // content that she had saved earlier, and that has since left her disk
	sent      map[string]bool     // content from Bob that is not among her files, and that nobody has removed
	ignored   []string            // names in her patterns
	withdrawn map[string][]string // the contents that each withdrawn path has had
	edited    map[string][]string // the further ones that she had there when she saved the folder

	isInParts bool // whether older versions keep a withdrawn file

	cleoReads bool            // whether she is a reader of the private item's newest version
	shown     map[string]bool // content that was in a version of which she is a reader
}

func newLifeModel(isInParts bool) *lifeModel {
	return &lifeModel{isInParts: isInParts, deleted: map[string]bool{}, sent: map[string]bool{}, withdrawn: map[string][]string{}, edited: map[string][]string{}, shown: map[string]bool{}}
}

func (tree fileTree) has(content string) bool {
	return slices.Contains(slices.Collect(maps.Values(tree)), content)
}

func (tree fileTree) paths() []string { return slices.Sorted(maps.Keys(tree)) }

func (m *lifeModel) isWithdrawn(content string) bool {
	return slices.Contains(slices.Concat(slices.Collect(maps.Values(m.withdrawn))...), content)
}

func (m *lifeModel) isIgnored(at string) bool { return slices.Contains(m.ignored, path.Base(at)) }

func (m *lifeModel) isKeptBack(at, content string) bool {
	isEdit := slices.Contains(slices.Concat(slices.Collect(maps.Values(m.edited))...), content)
	isInItem := m.saved.has(content) || m.sent[content]
	return m.isIgnored(at) || m.withdrawn[at] != nil || m.isWithdrawn(content) || isEdit && !isInItem
}

// save notes that Ann has made a version from her disk.
func (m *lifeModel) save(disk fileTree) {
	for _, content := range m.saved {
		m.deleted[content] = true
	}
	for at := range m.withdrawn {
		if content, exists := disk[at]; exists {
			m.edited[at] = append(m.edited[at], content)
		}
	}

	next := maps.Clone(disk)
	maps.DeleteFunc(next, m.isKeptBack)
	m.saved = next
	for _, content := range m.saved {
		delete(m.deleted, content)
		delete(m.sent, content) // it is hers now, and she may delete it
		m.shown[content] = m.shown[content] || m.cleoReads
	}
}

// withdraw notes that whatever some versions have at a path must stay out.
func (m *lifeModel) withdraw(at string, versions []fileTree) {
	for _, v := range versions {
		if content, exists := v[at]; exists {
			m.withdrawn[at] = append(m.withdrawn[at], content)
			delete(m.sent, content)
		}
	}
	maps.DeleteFunc(m.saved, m.isKeptBack)
}

// lifeView is what people see of the cluster.
type lifeView struct {
	versions []fileTree // of all items, except the inbox
	newest   fileTree   // what the item's name gives
	inbox    []fileTree
}

// judge returns the first rule that a view breaks.
func (m *lifeModel) judge(v lifeView) breach {
	for _, version := range v.versions {
		for _, at := range version.paths() {
			if m.isWithdrawn(version[at]) && !m.isInParts {
				return breaks(nothingIsRevealed, "a version has %s, whose content she has withdrawn", at)
			}
		}
	}

	for _, at := range m.saved.paths() {
		if v.newest[at] != m.saved[at] {
			return breaks(nothingIsLost, "the newest version has %q at %s, and not her %q", v.newest[at], at, m.saved[at])
		}
	}
	for _, content := range slices.Sorted(maps.Keys(m.sent)) {
		isInInbox := slices.ContainsFunc(v.inbox, func(drop fileTree) bool { return drop.has(content) })
		if !v.newest.has(content) && !isInInbox {
			return breaks(nothingIsLost, "Bob's %q is neither in the newest version nor in the inbox", content)
		}
	}
	return breach{}
}

// judgeSave returns the first rule that a version from her disk breaks. said is what pinfold has told her about it.
func (m *lifeModel) judgeSave(version, disk fileTree, said string) breach {
	for _, at := range version.paths() {
		content := version[at]
		switch {
		case m.saved.has(content), m.sent[content]:
		case m.isWithdrawn(content):
			return breaks(nothingIsRevealed, "her new version has %s, whose content she has withdrawn", at)
		case strings.Contains(said, strconv.Quote(at)) && strings.Contains(said, "kept"):
			m.sent[content] = true // from now on, it counts as another member's
		case disk[at] == content && m.isKeptBack(at, content):
			return breaks(nothingIsRevealed, "her new version has %s, which she keeps back", at)
		case m.deleted[content]:
			return breaks(herDiskDecides, "her new version has %q at %s, which has left her disk", content, at)
		}
	}
	return breach{}
}

// judgeReader returns the first rule that is broken by what Cleo can read of a private item.
func (m *lifeModel) judgeReader(v lifeView) breach {
	for _, version := range v.versions {
		for _, at := range version.paths() {
			if isPlain := strings.HasPrefix(version[at], lifeMark); isPlain && !m.shown[version[at]] {
				return breaks(nothingIsRevealed, "Cleo reads %s, of which she is no reader", at)
			}
		}
	}
	if lacks := func(at string) bool { return v.newest[at] != m.saved[at] }; m.cleoReads && slices.ContainsFunc(m.saved.paths(), lacks) {
		return breaks(nothingIsLost, "Cleo is a reader, but gets %.20q in place of %q", v.newest.paths(), m.saved.paths())
	}
	return breach{}
}
