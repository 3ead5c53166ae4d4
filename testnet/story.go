package testnet

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Step is one step of the story.
type Step struct {
	Sentence string

	act   func(context.Context) error // can be nil
	sides [][]*Peer                   // who reaches whom after the step; other peers are dead
	items [][]string                  // the names of the items on each side after the step
}

// Story shows the idea of pinfold on a new network of three peers: both sides of a partition
// go on, and agree when it has healed.
type Story struct {
	Steps []Step

	net   *Network
	added map[string]cid.Cid
}

// NewStory returns the story of a network, which must have three peers and no items.
func NewStory(n *Network) *Story {
	s := &Story{net: n, added: map[string]cid.Cid{}}
	p1, p2, p3 := n.Peers[0], n.Peers[1], n.Peers[2]
	together := [][]*Peer{{p1, p2, p3}}
	apart := [][]*Peer{{p1, p2}, {p3}}
	survivors := [][]*Peer{{p1, p2}}
	first := []string{"diary", "letter", "map"}
	merged := []string{"diary", "film", "photo", "song"}

	s.Steps = []Step{{
		Sentence: "Three members have started, and form a cluster. None of them is the leader.",
		sides:    together, items: [][]string{nil},
	}, {
		Sentence: "p1 adds a diary, a letter and a map. The others fetch their copies.",
		act:      func(ctx context.Context) error { return s.add(ctx, p1, first...) },
		sides:    together, items: [][]string{first},
	}, {
		Sentence: "The network is cut: p1 and p2 can no longer reach p3.",
		act:      func(ctx context.Context) error { return n.Cut(ctx, "p1,p2", "p3") },
		sides:    apart, items: [][]string{first, first},
	}, {
		Sentence: "On side A, p2 adds a photo and removes the map.",
		act:      func(ctx context.Context) error { return errors.Join(s.add(ctx, p2, "photo"), s.remove(ctx, p2, "map")) },
		sides:    apart, items: [][]string{{"diary", "letter", "photo"}, first},
	}, {
		Sentence: "On side B, p3 adds a song and a film, and removes the letter.",
		act: func(ctx context.Context) error {
			return errors.Join(s.add(ctx, p3, "song", "film"), s.remove(ctx, p3, "letter"))
		},
		sides: apart, items: [][]string{{"diary", "letter", "photo"}, {"diary", "film", "map", "song"}},
	}, {
		Sentence: "The network heals. The changes of both sides merge, and the digests agree.",
		act:      n.Heal,
		sides:    together, items: [][]string{merged},
	}, {
		Sentence: "p3 dies without warning.",
		act:      func(context.Context) error { return p3.Kill() },
		sides:    survivors, items: [][]string{merged},
	}, {
		Sentence: "Its song and its film are read from p1 and p2, and compared byte by byte.",
		act: func(ctx context.Context) error {
			return errors.Join(s.read(ctx, p1, "song"), s.read(ctx, p2, "film"))
		},
		sides: survivors, items: [][]string{merged},
	}, {
		Sentence: "p3 starts again.",
		act:      p3.Start,
		sides:    together, items: [][]string{merged},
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

// check returns an error unless each side has its items, all their copies, and a digest of its own.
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
		names, err := itemNames(ctx, p)
		switch other, hasOther := digests[side]; {
		case err != nil:
			return err
		case !slices.Equal(names, want):
			return fmt.Errorf("%s has the items %q, and should have %q", p.Name, names, want)
		case v.Items != len(want) || v.Copies != len(want):
			return fmt.Errorf("%s counts %d items and %d copies, and should have %d of each", p.Name, v.Items, v.Copies, len(want))
		case hasOther && other != v.Digest:
			return fmt.Errorf("%s has another digest than the rest of its side", p.Name)
		}
		digests[side] = v.Digest
	}
	return nil
}

func itemNames(ctx context.Context, p *Peer) ([]string, error) {
	names := map[string]bool{}
	for pin, err := range p.Client.Pins(ctx) {
		if err != nil {
			return nil, err
		}
		names[pin.Name] = true
	}
	return slices.Sorted(maps.Keys(names)), nil
}

// contentOf returns the content of a file in the story. It has several blocks.
func contentOf(name string) []byte {
	return bytes.Repeat(fmt.Appendf(nil, "This is the %s.\n", name), 50_000)
}

func (s *Story) add(ctx context.Context, p *Peer, names ...string) error {
	for _, name := range names {
		file := files.NewMapDirectory(map[string]files.Node{name: files.NewBytesFile(contentOf(name))})
		for added, err := range p.Client.Add(ctx, file, url.Values{"name": {name}}) {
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
