package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet"
)

// board shows a line for each peer of a testnet. In a terminal, the lines stay below all other text, and
// are drawn again when they change. Elsewhere, each new state is printed below the last one.
type board struct {
	net    *testnet.Network
	out    io.Writer
	isLive bool

	looking sync.Mutex // keeps an older state from replacing a newer one

	mu    sync.Mutex
	lines string // the last state
}

func newBoard(out io.Writer, net *testnet.Network) *board {
	b := &board{net: net, out: out}
	if terminal, ok := raw(out).(*os.File); ok && os.Getenv("TERM") != "dumb" {
		_, rows, err := term.GetSize(int(terminal.Fd()))
		b.out = terminal
		b.isLive = err == nil && len(net.Peers)+4 < rows // the cursor cannot return to lines that have scrolled away
	}
	return b
}

// follow updates the board until stop is called.
func (b *board) follow(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var following sync.WaitGroup
	following.Go(func() {
		for ctx.Err() == nil {
			began := time.Now()
			b.update(ctx)
			_ = wait.Sleep(ctx, max(200*time.Millisecond, 4*time.Since(began)))
		}
	})
	return func() {
		cancel()
		following.Wait()
	}
}

// update asks the peers, and shows their answers if these have changed.
func (b *board) update(ctx context.Context) {
	b.looking.Lock()
	defer b.looking.Unlock()
	lines := boardLines(b.net.Look(ctx), b.isLive && os.Getenv("NO_COLOR") == "")
	if b.isLive { // eraser counts lines, so a narrow terminal must not wrap them
		lines = "\033[?7l" + lines + "\033[?7h"
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if lines != b.lines && ctx.Err() == nil {
		fmt.Fprint(b.out, b.eraser()+lines)
		b.lines = lines
	}
}

// say prints a line of text. In a terminal, it goes above the board.
func (b *board) say(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.isLive {
		fmt.Fprint(b.out, b.eraser()+text+"\n"+b.lines)
	} else {
		fmt.Fprintln(b.out, text)
	}
}

// eraser returns the characters that take the board off a terminal. b.mu must be held.
func (b *board) eraser() string {
	if !b.isLive || b.lines == "" {
		return ""
	}
	return fmt.Sprintf("\r\033[%dA\033[J", strings.Count(b.lines, "\n"))
}

// boardLines returns the table of the peers. With colours, the items of peers with equal digests have the same one.
func boardLines(views []testnet.View, withColours bool) string {
	const green, yellow, magenta, cyan, red = 32, 33, 35, 36, 31
	paint := func(colour int, text string) string {
		if !withColours {
			return text
		}
		return fmt.Sprintf("\033[%dm%s\033[m", colour, text)
	}

	text := fmt.Sprintf("\n   NAME  SIDE  %-*s  HOLDS A COPY OF\n", namesWidth, "KNOWS OF")
	var digests []string
	for _, v := range views {
		if !v.Answers() {
			text += fmt.Sprintf("   %-4s  %s\n", v.Name, paint(red, "does not answer"))
			continue
		}
		if !slices.Contains(digests, v.Digest) {
			digests = append(digests, v.Digest)
		}

		colours := []int{green, yellow, magenta, cyan}
		known := nameList(v.Items)
		gap := strings.Repeat(" ", namesWidth-utf8.RuneCountInString(known))
		known = paint(colours[slices.Index(digests, v.Digest)%len(colours)], known)
		text += fmt.Sprintf("   %-4s  %-4s  %s  %s\n", v.Name, sideName(v.Side), known+gap, nameList(v.Copies))
	}
	return text + "\n"
}

// namesWidth is the width of a column of names. With two of them, the board fits into 80 columns.
const namesWidth = 31

// nameList returns the newest names that fit into a column, in alphabetical order, and the number of the others.
func nameList(names testnet.Names) string {
	text := "-"
	var shown []string
	for _, name := range names.Newest {
		shown = append(shown, clip(oneLine(name), namesWidth/2))
		slices.Sort(shown)

		longer := strings.Join(shown, ", ")
		if others := names.Total - len(shown); others > 0 {
			longer += fmt.Sprintf(" +%d", others)
		}
		if utf8.RuneCountInString(longer) <= namesWidth {
			text = longer
		}
	}
	return text
}

// sideName returns A for the first side, B for the second, and so on.
func sideName(side int) string {
	if side > 26 {
		return fmt.Sprint(side)
	}
	return string(rune('A' + side - 1))
}

// readingTime is how long a terminal shows the result of a step before the next one begins.
const readingTime = 4 * time.Second

// tell plays the story, with a sentence for each step.
func (b *board) tell(ctx context.Context, story *testnet.Story) error {
	if b.isLive {
		defer b.follow(ctx)()
	}

	for i, step := range story.Steps {
		b.say(fmt.Sprintf("%d. %s", i+1, strings.ReplaceAll(step.Sentence, "\n", "\n   ")))
		err := story.Play(ctx, step)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		b.update(ctx)
		if err != nil {
			return pinset.Errorf(pinset.KindInternal, "step %d has failed: %v", i+1, err)
		}
		if b.isLive {
			_ = wait.Sleep(ctx, readingTime) // the next step notices the end of ctx
		}
	}
	return nil
}
