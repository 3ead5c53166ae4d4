//go:build secondtier && unix

package peers_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// A life is what three people do with one folder. testdata/lives/README.md describes its steps and its rules.
// livesacts_test.go does the steps with whole peers, and livesmodel_test.go says what must then be true.

// lifeStory is a life that can be played.
type lifeStory struct {
	isPrivate, isInParts bool
	steps                []lifeStep

	// openRule is the rule that a kept story still breaks, or 0.
	openRule lifeRule
}

// lifeStep is a name in lifeActs, followed by its arguments.
type lifeStep []string

// lifeFault is the first rule that a life has broken, if any.
type lifeFault struct {
	breach
	steps int    // how many were played
	diary string // what people have typed, and what pinfold has said
}

func TestGeneratedLives(t *testing.T) {
	t.Parallel()
	kept := keptLives(t)
	for seed := range tiertest.Seeds[uint64](1, tiertest.Pick[uint64](t, 12, 200)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			story := generateLife(seed)
			fault := story.play(t)
			if fault.rule == 0 {
				return
			}

			story.steps = story.steps[:fault.steps]
			for name, known := range kept {
				if known.openRule == fault.rule && known.isPartOf(story) {
					t.Skipf("after %d steps, this meets the open story %s", fault.steps, name)
				}
			}

			story, fault = story.shrink(t, fault)
			t.Errorf("%s: %s\n\nKeep this story in testdata/lives:\n\n%s\n%s", fault.rule, fault.what, story, fault.diary)
		})
	}
}

func TestKeptLives(t *testing.T) {
	t.Parallel()
	for name, story := range keptLives(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			switch fault := story.play(t); fault.rule {
			case story.openRule:
				t.Log(fault.what, "\n", fault.diary)
			case 0:
				t.Error("this story breaks no rule now: delete its line \"open\"")
			default:
				t.Errorf("%s: %s\n%s", fault.rule, fault.what, fault.diary)
			}
		})
	}
}

func generateLife(seed uint64) lifeStory {
	dice := rand.New(rand.NewPCG(seed, 0))
	choose := func(options ...string) string { return options[dice.IntN(len(options))] }
	story := lifeStory{isPrivate: dice.IntN(3) == 0, isInParts: dice.IntN(6) == 0}
	story.steps = []lifeStep{{choose("add", "add", "follow")}}

	var names []string
	for _, act := range lifeActs {
		names = append(names, slices.Repeat([]string{act.name}, act.weight)...)
	}
	for range 30 {
		step := lifeStep{choose(names...)}
		for _, options := range actNamed(step[0]).arguments {
			step = append(step, choose(options...))
		}
		story.steps = append(story.steps, step)
	}
	return story
}

func (s lifeStory) play(t *testing.T) (fault lifeFault) {
	daemontest.Simulated(t, func(t *testing.T) {
		l := newFolderLife(t, s)
		for _, step := range s.steps {
			l.do(step)
			fault.steps++
			if l.broken.rule != 0 {
				break
			}
		}
		if l.broken.rule == 0 {
			l.loseComputer()
		}

		fault.breach = l.broken
		fault.diary = l.diary.String()
	})
	return fault
}

// shrink leaves out ever shorter runs of steps, until the fault needs each step that remains.
func (s lifeStory) shrink(t *testing.T, fault lifeFault) (lifeStory, lifeFault) {
	tryInstead := func(simpler lifeStory) {
		if deadline, ok := t.Deadline(); ok && time.Until(deadline) < time.Minute {
			return // a longer story is better than none
		}
		if again := simpler.play(t); again.rule == fault.rule {
			s, fault = simpler, again
		}
	}

	for size := max(len(s.steps)/2, 1); ; size = max(size/2, 1) {
		before := len(s.steps)
		for end := before; end > 0; end -= size {
			shorter := s
			shorter.steps = slices.Concat(s.steps[:max(end-size, 0)], s.steps[end:])
			tryInstead(shorter)
		}
		if size == 1 && len(s.steps) == before {
			break
		}
	}

	if s.isInParts {
		tryInstead(lifeStory{isPrivate: s.isPrivate, steps: s.steps})
	}
	if s.isPrivate {
		tryInstead(lifeStory{isInParts: s.isInParts, steps: s.steps})
	}
	return s, fault
}

// isPartOf reports whether another story has this kind of item, and these acts in this order. Routine acts do not count.
func (s lifeStory) isPartOf(other lifeStory) bool {
	if s.isPrivate && !other.isPrivate {
		return false
	}
	if s.isInParts && !other.isInParts {
		return false
	}

	rest := other.steps
	for _, step := range s.steps {
		if actNamed(step[0]).isRoutine {
			continue
		}
		i := slices.IndexFunc(rest, func(later lifeStep) bool { return later[0] == step[0] })
		if i < 0 {
			return false
		}
		rest = rest[i+1:]
	}
	return true
}

func (s lifeStory) String() string {
	var text strings.Builder
	if s.isPrivate {
		text.WriteString("private\n")
	}
	if s.isInParts {
		text.WriteString("in-parts\n")
	}
	for _, step := range s.steps {
		text.WriteString(strings.Join(step, " ") + "\n")
	}
	return text.String()
}

// keptLives returns the stories in testdata/lives by their names.
func keptLives(t *testing.T) map[string]lifeStory {
	all := map[string]lifeStory{}
	for _, file := range daemontest.Must(filepath.Glob("testdata/lives/*.txt")) {
		var s lifeStory
		for line := range strings.Lines(string(daemontest.Must(os.ReadFile(file)))) {
			line, _, _ = strings.Cut(line, "#")
			switch words := strings.Fields(line); {
			case len(words) == 0:
			case words[0] == "private":
				s.isPrivate = true
			case words[0] == "in-parts":
				s.isInParts = true
			case words[0] == "open":
				s.openRule = lifeRule(daemontest.Must(strconv.Atoi(words[1])))
			case actNamed(words[0]).do == nil || len(actNamed(words[0]).arguments) != len(words)-1:
				t.Fatalf("%s: %q is no step", file, line)
			default:
				s.steps = append(s.steps, words)
			}
		}
		all[strings.TrimSuffix(filepath.Base(file), ".txt")] = s
	}
	return all
}
