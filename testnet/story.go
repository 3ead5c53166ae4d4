package testnet

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Step is one step of the story.
type Step struct {
	Sentence string

	act    func(context.Context) error // can be nil
	sides  [][]*Peer                   // who reaches whom after the step; other peers are dead
	items  [][]string                  // the names of the items on each side after the step
	isSafe bool                        // whether each item has exactly storyCopies copies after the step, and every peer calls it safe
}

// StoryPeers is the number of peers in the story.
const StoryPeers = 4

// StoryEnv is the setting that the story needs in Options.Env. While a network heals, peers can make
// temporary copies. The story waits until these are gone.
const StoryEnv = "PINFOLD_TRACKER_GRACE=1s"

// storyCopies is the number of copies of each file in the story.
const storyCopies = 2

// Story shows the idea of pinfold on a new network: both sides of a partition go on, and agree when it
// has healed. Then a peer dies, and its copy is replaced.
type Story struct {
	Steps []Step

	net     *Network
	holders map[string][]*Peer // who gets the copies of each file; the first one adds it
	added   map[string]cid.Cid
}

// NewStory returns the story of a network, which must have StoryPeers peers and no items.
func NewStory(n *Network) *Story {
	s := &Story{net: n, added: map[string]cid.Cid{}}
	p1, p2, p3, p4 := n.Peers[0], n.Peers[1], n.Peers[2], n.Peers[3]

	// The story chooses the holders, because with random keys one of so few peers could get all files or
	// none. The cluster chooses who replaces p4. Each survivor then still lacks a file.
	s.holders = map[string][]*Peer{
		"diary": {p1, p3}, "film": {p2, p4}, "letter": {p2, p3}, "map": {p1, p4},
		"photo": {p2, p1}, "song": {p3, p4},
	}

	together := [][]*Peer{{p1, p2, p3, p4}}
	apart := [][]*Peer{{p1, p2}, {p3, p4}}
	survivors := [][]*Peer{{p1, p2, p3}}
	first := []string{"diary", "film", "letter", "map"}
	onA := []string{"diary", "film", "letter", "photo"}
	onB := []string{"diary", "letter", "map", "song"}
	merged := []string{"diary", "letter", "photo", "song"}

	s.Steps = []Step{{
		Sentence: "Four members have started, and form a cluster. None of them is the leader.",
		sides:    together, items: [][]string{nil},
	}, {
		Sentence: "They add four files, with two copies of each. Nobody holds everything.",
		act:      func(ctx context.Context) error { return s.add(ctx, first...) },
		sides:    together, items: [][]string{first}, isSafe: true,
	}, {
		Sentence: "The network is cut: p1 and p2 can no longer reach p3 and p4.",
		act:      func(ctx context.Context) error { return n.Cut(ctx, "p1,p2", "p3,p4") },
		sides:    apart, items: [][]string{first, first},
	}, {
		Sentence: "On side A, p2 removes the map and adds a photo.",
		act:      func(ctx context.Context) error { return errors.Join(s.remove(ctx, p2, "map"), s.add(ctx, "photo")) },
		sides:    apart, items: [][]string{onA, first},
	}, {
		Sentence: "On side B, p3 removes the film and adds a song.",
		act:      func(ctx context.Context) error { return errors.Join(s.remove(ctx, p3, "film"), s.add(ctx, "song")) },
		sides:    apart, items: [][]string{onA, onB},
	}, {
		Sentence: "The network heals, and the changes of both sides merge.",
		act:      n.Heal,
		sides:    together, items: [][]string{merged}, isSafe: true,
	}, {
		Sentence: "p4 dies without warning. Its copy of the song is lost.",
		act:      func(context.Context) error { return p4.Kill() },
		sides:    survivors, items: [][]string{merged},
	}, {
		Sentence: "The song survives: it is read from p3, and compared byte by byte.",
		act:      func(ctx context.Context) error { return s.read(ctx, p3, "song") },
		sides:    survivors, items: [][]string{merged},
	}, {
		Sentence: "The members would wait three days for p4. To save time, p1 evicts it now.\n" +
			"They replace the lost copy, and the song has two again.",
		act:   func(ctx context.Context) error { return p1.Client.RemovePeer(ctx, p4.id.ID) },
		sides: survivors, items: [][]string{merged}, isSafe: true,
	}}
	return s
}

// stepTime is how long a step may take. It usually takes about a second.
const stepTime = time.Minute

// Play carries out a step, and returns when the peers show its result.
func (s *Story) Play(ctx context.Context, step Step) error {
	ctx, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	if step.act != nil {
		if err := step.act(ctx); err != nil {
			return err
		}
	}

	var last error
	for {
		err := s.check(ctx, step)
		if err == nil {
			return nil
		}
		if ctx.Err() == nil {
			last = err
		}
		if wait.Sleep(ctx, 100*time.Millisecond) != nil {
			return cmp.Or(last, ctx.Err())
		}
	}
}

// check returns an error unless the peers of each side have their items, their copies, and the same digest.
func (s *Story) check(ctx context.Context, step Step) error {
	views := s.net.Look(ctx)
	digests := map[int]string{}
	for i, p := range s.net.Peers {
		v := views[i]
		side := slices.IndexFunc(step.sides, func(side []*Peer) bool { return slices.Contains(side, p) })
		if v.Side != side+1 {
			return fmt.Errorf("%s is on side %d, and should be on side %d", p.Name, v.Side, side+1)
		}
		if !v.Answers() {
			continue
		}

		want := step.items[side]
		names := slices.Sorted(slices.Values(v.Items.Newest))
		switch other, hasOther := digests[side]; {
		case !slices.Equal(names, want):
			return fmt.Errorf("%s has the items %q, and should have %q", p.Name, names, want)
		case hasOther && other != v.Digest:
			return fmt.Errorf("%s has another digest than the rest of its side", p.Name)
		}
		digests[side] = v.Digest

		for _, name := range want {
			if slices.Contains(s.holders[name], p) && !v.holds(name) {
				return fmt.Errorf("%s has no copy of the %s", p.Name, name)
			}
			if n := countHolders(views, name); step.isSafe && n != storyCopies {
				return fmt.Errorf("the %s has %d copies, and should have %d", name, n, storyCopies)
			}
		}

		// A peer that is cut off before it has heard of a copy makes a further one.
		if step.isSafe && v.unsafe > 0 {
			return fmt.Errorf("%s says that %d items are not safe", p.Name, v.unsafe)
		}
	}
	return nil
}

func countHolders(views []View, name string) (n int) {
	for _, v := range views {
		if v.holds(name) {
			n++
		}
	}
	return n
}

// contentOf returns the content of a file in the story. Those that stay have several blocks. Those that are removed
// are small, because to remove a fifth of all bytes is a mass removal, about which the members rightly warn.
func contentOf(name string) []byte {
	fewLines := map[string]int{"map": 5000, "film": 5000}
	return bytes.Repeat(fmt.Appendf(nil, "This is the %s.\n", name), cmp.Or(fewLines[name], 50_000))
}

func (s *Story) add(ctx context.Context, names ...string) error {
	for _, name := range names {
		var ids []string
		for _, holder := range s.holders[name] {
			ids = append(ids, holder.id.ID.String())
		}
		options := url.Values{"name": {name}, "replication": {strconv.Itoa(storyCopies)}, "user-allocations": {strings.Join(ids, ",")}}

		p := s.holders[name][0]
		file := files.NewMapDirectory(map[string]files.Node{name: files.NewBytesFile(contentOf(name))})
		for added, err := range p.Client.Add(ctx, file, options) {
			if err == nil && added.CID != nil {
				s.added[name], err = cid.Decode(*added.CID)
			}
			if err != nil {
				return fmt.Errorf("add the %s at %s: %w", name, p.Name, err)
			}
		}
	}
	return nil
}

func (s *Story) remove(ctx context.Context, p *Peer, name string) error {
	if _, err := p.Client.Unpin(ctx, pinset.Removal{CID: s.added[name]}); err != nil {
		return fmt.Errorf("remove the %s at %s: %w", name, p.Name, err)
	}
	return nil
}

func (s *Story) read(ctx context.Context, p *Peer, name string) error {
	body, _, err := p.Client.Read(ctx, s.added[name].String())
	if err != nil {
		return fmt.Errorf("read the %s at %s: %w", name, p.Name, err)
	}
	defer body.Close()

	content, err := io.ReadAll(body)
	if err != nil {
		return fmt.Errorf("read the %s at %s: %w", name, p.Name, err)
	}
	if !bytes.Equal(content, contentOf(name)) {
		return fmt.Errorf("read the %s at %s: it has other bytes than were added", name, p.Name)
	}
	return nil
}
