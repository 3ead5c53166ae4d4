package daemon

import (
	"crypto/sha256"
	"slices"
	"sync"
	"time"

	"github.com/pinfold/pinfold/internal/health"
)

// A note is raised while manyGuesses are younger than guessAge.
const (
	manyGuesses = 20
	guessAge    = 24 * time.Hour
)

// guesses remembers the latest wrong passwords and tokens. Each counts once, because a client that
// repeats an old token does not guess. The zero value is ready to use.
type guesses struct {
	mu     sync.Mutex
	latest []guess // at most manyGuesses, the oldest first
}

type guess struct {
	hash [sha256.Size]byte // the text can be a mistyped secret
	at   time.Time
}

func (g *guesses) add(text string) {
	hash := sha256.Sum256([]byte(text))

	g.mu.Lock()
	defer g.mu.Unlock()
	g.latest = slices.DeleteFunc(g.latest, func(old guess) bool { return old.hash == hash })
	g.latest = append(g.latest, guess{hash: hash, at: time.Now()})
	if len(g.latest) > manyGuesses {
		g.latest = g.latest[1:]
	}
}

func (g *guesses) check() []health.Finding {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.latest) < manyGuesses || time.Since(g.latest[0].at) > guessAge {
		return nil
	}
	return []health.Finding{kindWrongSecrets.Found(health.Args{"count": manyGuesses})}
}
