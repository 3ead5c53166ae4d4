//go:build unix

package crdtstate_test

import (
	"bufio"
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	logging "github.com/ipfs/go-log/v2"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// If this variable is set, the test binary runs as the process that the test kills.
const victimEnv = "PINFOLD_TEST_VICTIM"

func TestMain(m *testing.M) {
	if spec := os.Getenv(victimEnv); spec != "" {
		_ = logging.SetLogLevel("badger", "fatal") // as in the program, because any output counts as an error
		victim(spec)
		return
	}
	if spec := os.Getenv(squeezedEnv); spec != "" {
		squeezed(spec)
		return
	}
	disktest.UseMemory()
	os.Exit(m.Run())
}

const writers = 4

var killRounds = flag.Int("kill.rounds", 0, "how often TestPinsSurviveKill9 kills, for each store; 0: 2, or 4 before a release")

// victim writes until the process is killed. It prints one line for each event:
//
//	b WRITER PIN NAME  a change begins; an empty name means a removal
//	a WRITER PIN       the change was acknowledged
//	h SEQ CID          a head was announced
//
// Sometimes it requests a compaction.
func victim(spec string) {
	store, rest, _ := strings.Cut(spec, ":")
	seed, dir, _ := strings.Cut(rest, ":")
	n, _ := strconv.ParseInt(seed, 10, 64)
	t := keyMaker{}
	c := crdtstatetest.New(t, 1)
	cfg := c.Config(0)
	cfg.Store = store
	cfg.Dir = dir
	s, err := crdtstate.Open(context.Background(), cfg)
	if err != nil {
		fmt.Println("error", err)
		os.Exit(1)
	}

	var mu sync.Mutex
	say := func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		fmt.Printf(format+"\n", args...)
	}

	var wg sync.WaitGroup
	wg.Go(func() {
		for a := range s.Announcements() {
			b, err := blocklog.Decode(a.Block)
			if err != nil {
				say("error %v", err)
				return
			}
			say("h %d %s", b.Seq, a.Head)
		}
	})

	wg.Go(func() {
		rng := rand.New(rand.NewSource(n))
		for {
			pause := time.NewTimer(time.Duration(rng.Intn(150)) * time.Millisecond)
			<-pause.C
			s.Compact()
		}
	})

	for w := range writers {
		wg.Go(func() { write(s, rand.New(rand.NewSource(n+int64(w))), w, say) })
	}
	wg.Wait()
}

func write(s *crdtstate.State, rng *rand.Rand, w int, say func(string, ...any)) {
	for step := 0; ; step++ {
		var ops []pinset.Op
		var begun, acked []string
		for range 1 + rng.Intn(12) {
			n := w + writers*rng.Intn(500)
			p := crdtstatetest.Pin(n)
			p.Name = fmt.Sprintf("%d.%d.%d", w, step, rng.Int31())
			op := crdtstatetest.PinOp(p)
			if rng.Intn(4) == 0 {
				op = crdtstatetest.UnpinOp(p)
				p.Name = ""
			}
			ops = append(ops, op)
			begun = append(begun, fmt.Sprintf("b %d %d %s", w, n, p.Name))
			acked = append(acked, fmt.Sprintf("a %d %d", w, n))
		}

		say("%s", strings.Join(begun, "\n"))
		if _, err := s.Commit(context.Background(), ops...); err != nil {
			say("error %v", err)
			return
		}
		say("%s", strings.Join(acked, "\n"))
	}
}

// ledger records what the victim has printed.
type ledger struct {
	possible map[int][]string // names that each pin can have now; "" if it may have been removed
	heads    []cid.Cid
	signed   map[uint64]cid.Cid // signed deltas by sequence number, over all rounds
	acked    int
	begin    func() // if set, called at the first acknowledgement of a round
}

func (l *ledger) read(t *testing.T, r io.Reader) {
	sc := bufio.NewScanner(r)
	for sc.Scan() {
		kind, rest, _ := strings.Cut(sc.Text(), " ")
		f := append(strings.SplitN(rest, " ", 3), "", "")
		n, _ := strconv.Atoi(f[1])
		switch kind {
		case "b":
			if len(l.possible[n]) == 0 {
				l.possible[n] = []string{""}
			}
			l.possible[n] = append(l.possible[n], f[2])
		case "a": // the last change that began has certainly taken effect
			names := l.possible[n]
			l.possible[n] = names[len(names)-1:]
			l.acked++
			if l.begin != nil {
				l.begin()
				l.begin = nil
			}
		case "h":
			c, err := cid.Decode(f[1])
			if err != nil {
				return // the process was killed while it printed this line
			}
			seq, _ := strconv.ParseUint(f[0], 10, 64)
			l.number(t, seq, c)
			l.heads = append(l.heads, c)
		default:
			t.Errorf("unexpected output of the victim: %s", sc.Text())
		}
	}
}

// number checks that two deltas never have the same sequence number.
func (l *ledger) number(t *testing.T, seq uint64, c cid.Cid) {
	t.Helper()
	if first, used := l.signed[seq]; used && first != c {
		t.Errorf("number %d was used twice, for %s and %s", seq, first, c)
	}
	l.signed[seq] = c
}

// The process is killed with SIGKILL at random moments, also during compactions. After
// each restart, every acknowledged change and every announced head is still there, no
// sequence number was used twice, and the state matches its log.
func TestPinsSurviveKill9(t *testing.T) {
	tiertest.Second(t, "starts and kills processes, as TestAcknowledgedPinsSurviveKill9 does with whole peers")
	for _, store := range stores {
		t.Run(store, func(t *testing.T) {
			rounds := 4
			if *killRounds > 0 {
				rounds = *killRounds
			}

			c := crdtstatetest.New(t, 1)
			cfg := onDisk(t, c, 0, store)
			s, err := crdtstate.Open(context.Background(), cfg)
			if err != nil {
				t.Fatal(err)
			}

			c.Enter(s, 0)
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}

			l := &ledger{possible: map[int][]string{}, signed: map[uint64]cid.Cid{}}
			var life time.Duration // how long the next victim runs; increases until a new epoch is reached
			number := uint64(0)
			for round := range rounds {
				life += time.Duration(300+rand.Intn(700)) * time.Millisecond / time.Duration(1+round%2)
				kill(t, l, victimOf{store, cfg.Dir, round, life})
				began := time.Now()
				s, err := crdtstate.Open(context.Background(), cfg)
				if err != nil {
					t.Fatalf("round %d: %v", round, err)
				}

				t.Logf("round %d: %d acknowledged, epoch %d, %v, opened in %v", round, l.acked, s.Epoch(), s.Summary(), time.Since(began).Round(time.Millisecond))
				check(t, s)
				l.check(t, s)
				if s.Epoch() != number {
					number = s.Epoch()
					life = 0
				}
				if h := s.Health(); len(h) != 0 {
					t.Errorf("round %d: health %+v", round, h)
				}
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
			}

			t.Logf("%d rounds: %d changes acknowledged, %d numbers seen, epoch %d", rounds, l.acked, len(l.signed), number)
			if l.acked == 0 || number == 0 && rounds > 20 {
				t.Errorf("%d changes were acknowledged, in epoch %d", l.acked, number)
			}
		})
	}
}

// victimOf describes a process that writes until it is killed.
type victimOf struct {
	store, dir string
	round      int
	life       time.Duration // time until it is killed; counted from its first acknowledgement in every second round, otherwise from its start
}

func kill(t *testing.T, l *ledger, v victimOf) {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%s:%d:%s", victimEnv, v.store, v.round*1000, v.dir))
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}

	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	live := func() { time.AfterFunc(v.life, func() { _ = cmd.Process.Signal(syscall.SIGKILL) }) }
	if v.round%2 == 0 { // wait for the first acknowledgement, because a slow process may not get that far otherwise
		l.begin = live
	} else {
		live()
	}

	l.read(t, out)
	_ = cmd.Wait() // Wait returns an error because the process was killed
	if stderr.Len() > 0 {
		t.Errorf("errors of the victim: %s", stderr.String())
	}
}

// check compares the state with the ledger. A change that was not acknowledged may or may
// not have taken effect. check records which is the case.
func (l *ledger) check(t *testing.T, s *crdtstate.State) {
	t.Helper()
	have := map[string]string{}
	for p, err := range s.Pins(context.Background(), "") {
		if err != nil {
			t.Fatal(err)
		}
		have[p.CID.KeyString()] = p.Name
	}

	for n, names := range l.possible {
		got := have[crdtstatetest.CID(n).KeyString()]
		ok := false
		for _, name := range names {
			ok = ok || name == got
		}
		if !ok {
			t.Errorf("pin %d is %q; acknowledged or begun was %q", n, got, names)
		}
		l.possible[n] = []string{got}
	}

	log, err := s.LogBlocks()
	if err != nil {
		t.Fatal(err)
	}

	first := s.KeptBlocks()
	for i, b := range log {
		if uint64(i) < first {
			continue // only the snapshot contains this block
		}
		l.number(t, b.Seq, b.CID)
	}

	compacted := uint64(0) // highest sequence number that the snapshot covers
	for _, n := range s.SnapshotSeqs() {
		compacted = n
	}

	for _, h := range l.heads {
		if ok, err := s.Known(context.Background(), h); (err != nil || !ok) && l.seq(h) > compacted {
			t.Errorf("announced head %s: known %v, %v", h, ok, err)
		}
	}

	l.heads = nil
	for i, b := range log[first:] {
		if b.Seq != compacted+uint64(i+1) {
			t.Fatalf("own delta %d after number %d has the number %d", i+1, compacted, b.Seq)
		}
	}
}

func (l *ledger) seq(c cid.Cid) uint64 {
	for seq, other := range l.signed {
		if c == other {
			return seq
		}
	}
	return 0
}

// keyMaker creates the keys of the cluster outside of a test. The keys are the same in
// every process.
type keyMaker struct{ testing.TB }

func (keyMaker) Helper() {}

func (keyMaker) Fatal(args ...any) { panic(fmt.Sprint(args...)) }
