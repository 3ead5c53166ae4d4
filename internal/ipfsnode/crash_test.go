package ipfsnode

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

const childEnv = "PINFOLD_IPFSNODE_CHILD"

// TestMain also runs the child processes that the crash tests kill.
func TestMain(m *testing.M) {
	if dir := os.Getenv(childEnv); dir != "" {
		if err := child(dir); err != nil {
			fmt.Println("error", err)
			os.Exit(1)
		}
		return
	}
	flag.Set("test.parallel", "4") // these tests mostly wait
	disktest.UseMemory()
	os.Exit(m.Run())
}

// child runs the node in dir, and executes the commands on its standard input. It prints
// "at" for progress and "done" when a command is acknowledged:
//
//	connect ADDR | add SEED SIZE CHUNKER | pin CID | unpin CID | gc | file NAME
func child(dir string) error {
	n, err := New(config(dir))
	if err != nil {
		return err
	}
	defer n.Close()

	fmt.Println("ready")
	ctx := context.Background()
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		verb, rest, _ := strings.Cut(in.Text(), " ")
		out := ""
		var err error
		switch verb {
		case "connect":
			err = n.Connect(ctx, rest)
		case "add":
			out, err = childAdd(ctx, n, rest)
		case "pin", "unpin":
			var c cid.Cid
			if c, err = cid.Decode(rest); err == nil && verb == "pin" {
				err = n.Pin(ctx, c, pinset.PinOptions{Name: "pinned", Progress: func(p pinset.Progress) { fmt.Println("at", p.Blocks) }})
			} else if err == nil {
				err = n.Unpin(ctx, c, pinset.Recursive)
			}
		case "file":
			err = putFile(ctx, n, rest)
		case "gc":
			for _, err = range n.GC(ctx) {
				fmt.Println("at", verb)
			}
		}

		if err != nil {
			return fmt.Errorf("%s: %w", verb, err)
		}
		fmt.Println("done", verb, rest, out)
	}
	return nil
}

func childAdd(ctx context.Context, n *Node, args string) (string, error) {
	var seed uint64
	var size int
	var chunker string
	if _, err := fmt.Sscan(args, &seed, &size, &chunker); err != nil {
		return "", err
	}

	var last cid.Cid
	for a, err := range n.Add(ctx, file(noise(seed, size)), pinset.AddOptions{CIDVersion: 1, Chunker: chunker, Progress: true}, "added") {
		if err != nil {
			return "", err
		}
		fmt.Println("at", a.Bytes)
		last = a.CID
	}
	return last.String(), nil
}

// process is a running child process.
type process struct {
	cmd   *exec.Cmd
	in    io.WriteCloser
	lines chan string
}

func startChild(t *testing.T, dir string) *process {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), childEnv+"="+dir)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}

	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	p := &process{cmd, in, make(chan string, 1000)}
	read := make(chan struct{})
	go func() {
		defer close(read)
		defer close(p.lines)
		for s := bufio.NewScanner(out); s.Scan(); {
			p.lines <- s.Text()
		}
	}()

	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-read
	})
	if line, ok := p.next(t); !ok || line != "ready" {
		t.Fatalf("child printed %q", line)
	}
	return p
}

func (p *process) next(t *testing.T) (string, bool) {
	t.Helper()
	select {
	case line, ok := <-p.lines:
		if strings.HasPrefix(line, "error") {
			t.Fatalf("child: %s", line)
		}
		return line, ok
	case <-time.After(5 * time.Minute):
		t.Fatal("no output from the child")
		return "", false
	}
}

// kill kills the child and returns its remaining output.
func (p *process) kill(t *testing.T) (rest []string) {
	t.Helper()
	if err := p.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	for line := range p.lines {
		rest = append(rest, line)
	}
	_ = p.cmd.Wait() // killed
	return rest
}

// checkPins checks that every pin has all its blocks, with the right content. It returns the
// pin names by CID.
func checkPins(t *testing.T, n *Node) map[string]string {
	t.Helper()
	pinned := map[string]string{}
	for p, err := range n.Pins(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		pinned[p.CID.String()] = p.Name
		if _, err := n.DAGSize(t.Context(), p.CID, p.Mode); err != nil {
			t.Errorf("a pin is incomplete: %v", err)
			continue
		}

		f, err := n.Open(t.Context(), p.CID.String())
		if err != nil {
			t.Error(err)
			continue
		}

		got, err := io.ReadAll(f.(files.File))
		if err != nil {
			t.Errorf("read %s: %v", p.CID, err)
		}

		again, err := onlyHash(t.Context(), n, got)
		if err != nil || !again.Equals(p.CID) {
			t.Errorf("pin %s has the content of %s, %v", p.CID, again, err)
		}
	}
	return pinned
}

func onlyHash(ctx context.Context, n *Node, b []byte) (c cid.Cid, err error) {
	for a, err := range n.Add(ctx, file(b), pinset.AddOptions{CIDVersion: 1, OnlyHash: true}, "") {
		if err != nil {
			return c, err
		}
		c = a.CID
	}
	return c, nil
}

// A node is killed again and again while it adds and pins data, and while it collects
// garbage.
func TestPinsSurviveKill9(t *testing.T) {
	t.Parallel()
	rounds := 6
	if !tiertest.All(t) {
		rounds = 3
	}

	dir := t.TempDir()
	source := testNode(t)
	id, err := source.Identity(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	var remote []string
	for i := range 6 {
		remote = append(remote, add(t, source, file(noise(uint64(500+i), 2<<20)), pinset.AddOptions{CIDVersion: 1}, "x").String())
	}

	want := map[string]string{} // acknowledged pins
	for round := range rounds {
		p := startChild(t, dir)
		script := []string{"connect " + id.Addresses[0]}
		for i := range 6 {
			script = append(script, fmt.Sprintf("add %d %d default", 100*round+i, 1<<20+i), "pin "+remote[i], "gc", "unpin "+remote[i], "pin "+remote[(i+1)%6])
		}

		if _, err := io.WriteString(p.in, strings.Join(script, "\n")+"\n"); err != nil {
			t.Fatal(err)
		}
		var said []string
		for range 5 + 100/rounds*round { // mostly in the middle of a command
			line, ok := p.next(t)
			if !ok {
				break
			}
			said = append(said, line)
		}

		said = slices.DeleteFunc(append(said, p.kill(t)...), func(s string) bool { return !strings.HasPrefix(s, "done") })
		maybe := acknowledged(want, said, script)
		n, err := New(config(dir))
		if err != nil {
			t.Fatalf("round %d: %v", round, err)
		}

		got := checkPins(t, n)
		for c, name := range want {
			if got[c] != name && c != maybe {
				t.Errorf("round %d: lost the acknowledged pin %s", round, c)
			}
		}

		for c := range got {
			if want[c] == "" && got[c] != "added" && c != maybe {
				t.Errorf("round %d: a removed pin is back: %s", round, c)
			}
		}

		want = got
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}

	if len(want) == 0 {
		t.Error("there are no pins after all rounds")
	}
}

// acknowledged applies the output of a child to the expected pins. It returns the CID of the
// interrupted pin or unpin, whose result is unknown.
func acknowledged(pins map[string]string, output, script []string) (interrupted string) {
	for _, line := range output {
		words := strings.Fields(line)
		switch words[1] {
		case "add":
			pins[words[len(words)-1]] = "added"
		case "pin":
			pins[words[2]] = "pinned"
		case "unpin":
			delete(pins, words[2])
		}
	}

	if len(output) < len(script) {
		if verb, c, _ := strings.Cut(script[len(output)], " "); verb == "pin" || verb == "unpin" {
			return c
		}
	}
	return ""
}

func TestCancelledPinContinuesWhereItStopped(t *testing.T) {
	tiertest.Second(t, "waits in real time")
	t.Parallel()
	source := testNode(t)
	dir := t.TempDir()
	data := noise(7, 24<<20)
	root := add(t, source, file(data), pinset.AddOptions{CIDVersion: 1}, "x")
	n := testNode(t, func(c *Config) { c.Dir = dir })
	connect(t, n, source)
	ctx, cancel := context.WithCancel(t.Context())
	err := n.Pin(ctx, root, pinset.PinOptions{Progress: func(p pinset.Progress) {
		if p.Blocks == 60 {
			cancel()
		}
	}})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("cancelled pin: %v", err)
	}
	if _, err := n.PinOf(t.Context(), root); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("a cancelled pin exists: %v", err)
	}

	have := used(t, n)
	if have < 55*256<<10 {
		t.Errorf("only %d bytes were kept", have)
	}

	before, err := source.swarm.bitswap.Stat()
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Pin(t.Context(), root, pinset.PinOptions{}); err != nil {
		t.Fatal(err)
	}

	after, err := source.swarm.bitswap.Stat()
	if err != nil {
		t.Fatal(err)
	}
	if again := after.DataSent - before.DataSent; again > uint64(len(data))-have+40*256<<10 {
		t.Errorf("%s bytes were there, but %d of %d were fetched again", strconv.FormatUint(have, 10), again, len(data))
	}
	if !bytes.Equal(read(t, n, root.String()), data) {
		t.Error("read something else")
	}
}
