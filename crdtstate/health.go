package crdtstate

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/internal/epoch"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

const (
	codeDiskFull     = "state-disk-full"
	codeWritesFail   = "state-store"
	codeTooNew       = "state-version"
	codeRefused      = "state-refused"
	codeSendsTooMuch = "state-rate-limit"
	codeReusedSeq    = "state-fork"
)

// kinds describes the findings. A finding without a maxAge remains until the problem is
// solved. All others concern the author of a delta, whose ID replaces %s in the title.
var kinds = []struct {
	code     string
	severity health.Severity
	maxAge   time.Duration
	title    string
	advice   pinset.Todo
}{
	{codeDiskFull, health.Error, 0, "the disk is full, so no changes are possible", pinset.Advise("free some disk space; pinfold then continues by itself")},
	{codeWritesFail, health.Error, 0, "pinfold cannot write its state, so no changes are possible", pinset.Advise("check the disk of the state directory (mount, dmesg); if the problem stays, restart pinfold")},
	{codeTooNew, health.Error, 0, "this version of pinfold is too old for the cluster", pinset.Advise("update pinfold")},
	{codeRefused, health.Warning, 24 * time.Hour, "refused forged or forbidden changes by %s", pinset.Advise("the changes have no effect; if the author is a member, ask them to check their peer, or ask an admin to remove the member (if all admins are gone: %s)", pinset.DoSteward)},
	{codeSendsTooMuch, health.Note, time.Hour, "%s sends too many changes, so this peer accepts them slowly", pinset.Advise("if the member is importing a large pinset, wait: nothing is lost, and other members are not delayed; otherwise ask an admin to remove the member (if all admins are gone: %s)", pinset.DoSteward)},
	{codeReusedSeq, health.Warning, 24 * time.Hour, "%s has signed two different changes with the same sequence number", pinset.Advise("the member was restored from an old backup or has lost its disk, and this ends within a day. Or two peers use the same key: ask the member to check that, and then to join again with a new key")},
}

// problems stores the current and recent problems of the state.
type problems struct {
	mu    sync.Mutex
	found map[problemKey]*problem
}

type problemKey struct {
	code   string
	author peer.ID // author of the delta that caused the problem; empty if there is none, or if there are too many authors
}

type problem struct {
	detail      string
	since, last time.Time
}

const maxProblems = 256 // if there are more, new problems are reported without their author

// add records a problem. The given author may be innocent, because a forged delta can
// name any peer as its author.
func (p *problems) add(code string, author peer.ID, detail string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	k := problemKey{code, author}
	if p.found[k] == nil && len(p.found) >= maxProblems {
		k.author = ""
	}
	if p.found[k] == nil {
		p.found[k] = &problem{since: time.Now()}
	}
	p.found[k].detail, p.found[k].last = detail, time.Now()
}

func (p *problems) markSolved(code string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.found, problemKey{code: code})
}

func (p *problems) has(code string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.found[problemKey{code: code}] != nil
}

func (p *problems) findings() (out []health.Finding) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, kind := range kinds {
		maps.DeleteFunc(p.found, func(k problemKey, x *problem) bool {
			return k.code == kind.code && kind.maxAge > 0 && time.Since(x.last) > kind.maxAge
		})
		first := len(out)
		for k, x := range p.found {
			if k.code != kind.code {
				continue
			}
			author := k.author.String()
			if k.author == "" {
				author = "unknown authors"
			}
			out = append(out, health.Finding{
				Code: kind.code, Severity: kind.severity, Title: strings.ReplaceAll(kind.title, "%s", author), Detail: x.detail, Todo: kind.advice, Since: x.since,
			})
		}
		slices.SortFunc(out[first:], func(a, b health.Finding) int { return strings.Compare(a.Title, b.Title) })
	}
	return out
}

// CannotWrite returns why the state cannot be changed on this disk, or pinset.NoReason.
func (s *State) CannotWrite() pinset.Reason {
	s.noteFreeSpace()
	switch {
	case s.health.has(codeDiskFull):
		return pinset.ReasonDiskFull
	case s.health.has(codeWritesFail):
		return pinset.ReasonReadOnly
	}
	return pinset.NoReason
}

func (s *State) noteFreeSpace() {
	if free, err := s.cfg.Disk.FreeSpace(); err == nil && free < reserve {
		s.health.add(codeDiskFull, "", fmt.Sprintf("%s are free, but pinfold needs %s to write", pinset.FormatSize(free), pinset.FormatSize(reserve)))
	} else if err == nil {
		s.health.markSolved(codeDiskFull)
	}
}

// Health returns the current and recent problems of the state.
func (s *State) Health() []health.Finding {
	s.noteFreeSpace()
	if level := s.Authority().Level(); level > identity.OwnLevel {
		s.health.add(codeTooNew, "", fmt.Sprintf("the cluster uses feature level %d, and this version only %d, so it neither sees nor makes changes", level, identity.OwnLevel))
	}
	return slices.Concat(s.health.findings(), s.rollbackFindings(), s.compactionFindings())
}

// joinTime is how long a new peer may search for members before Health reports an error.
const joinTime = time.Minute

func (s *State) rollbackFindings() []health.Finding {
	s.rollback.mu.Lock()
	defer s.rollback.mu.Unlock()
	r := &s.rollback
	if r.reason == "" {
		return nil
	}
	if s.cfg.PauseSigning && time.Since(r.since) < joinTime {
		return []health.Finding{{
			Code: "state-incomplete", Severity: health.Info, Title: "changes are possible as soon as this peer reaches another member",
			Detail: r.reason, Todo: pinset.Advise("wait a few seconds: this is normal for the first start after joining"), Since: r.since,
		}}
	}

	return []health.Finding{{
		Code: "state-incomplete", Severity: health.Error, Title: "no changes are possible until this peer reaches another member",
		Detail: r.reason + "; the other members have the missing changes",
		Todo:   pinset.Advise("connect this peer to another member. %s", s.lastMemberHint()), Since: r.since,
	}}
}

func (s *State) compactionFindings() (out []health.Finding) {
	s.compactor.mu.Lock()
	conflicts := s.compactor.records.Conflicts()
	s.compactor.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(conflicts)) {
		out = append(out, health.Finding{
			Code: "state-conflict", Severity: health.Warning,
			Title:  fmt.Sprintf("the history cannot be compacted, because %s has signed contradictory messages about the compaction", id),
			Detail: "the member has signed " + conflicts[id] + "; everything else works",
			Todo: pinset.Advise("the member was restored from an old backup, or two peers use the same key: ask the member to check this, or ask an admin to remove the member (if all admins are gone: %s)",
				pinset.DoSteward),
		})
	}
	return out
}

// Info describes the replicated state, and the progress of the next compaction.
func (s *State) Info() (pinset.StateInfo, error) {
	d, now := s.decide()
	i := pinset.StateInfo{
		Epoch: s.Epoch(), Blocks: now.Blocks - now.kept, Compacted: now.kept, Pins: now.Count, Changes: now.changes,
		Digest:     fmt.Sprintf("%x", now.Digest),
		Compacting: pinset.AutoCompaction{Auto: s.cfg.Compact, Long: now.isLong()},
	}
	if len(d.Proposed) > 0 {
		i.Next = &pinset.NextEpoch{Proposed: named(now.authority, d.Proposed), Acknowledged: named(now.authority, d.Acknowledged), Waiting: named(now.authority, d.Waiting)}
		s.compactor.mu.Lock()
		i.Next.Problem = s.compactor.problem
		s.compactor.mu.Unlock()
	}

	err := s.read(func(e *epoch.Epoch) error {
		if snapshot := e.Reader().Snapshot(); snapshot != nil {
			i.Snapshot = snapshot.CID().String()
		}
		return nil
	})
	if err == nil && s.cfg.Dir != "" {
		i.Bytes, err = dirSize(s.cfg.Dir)
	}
	return i, err
}

func named(authority *identity.Authority, ids []peer.ID) []pinset.NamedPeer {
	out := []pinset.NamedPeer{}
	for _, id := range ids {
		m, _ := authority.LastRecord(id) // the steward may be absent
		out = append(out, pinset.NamedPeer{ID: id.String(), Name: m.Name})
	}
	return out
}

// dirSize returns the total length in bytes of all files below a directory. It ignores
// files that disappear while it runs.
func dirSize(dir string) (n uint64, err error) {
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = d.Info()
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil && info.Mode().IsRegular() {
			n += uint64(info.Size())
		}
		return err
	})
	return n, err
}
