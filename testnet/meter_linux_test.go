//go:build secondtier

package testnet_test

import (
	"bufio"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/pinfold/pinfold/testnet"
)

// meter measures peers from outside. It counts opened blocks only on embedded nodes.
type meter struct {
	tb    testing.TB
	peers []*testnet.Peer
	opens []*openCounter // one for each peer
}

// cost is the result of one measurement.
type cost struct {
	took  time.Duration
	peers []usage
}

type usage struct {
	cpu    time.Duration
	peakKB uint64
	opened int64
}

func (c cost) opened() (sum int64) {
	for _, u := range c.peers {
		sum += u.opened
	}
	return sum
}

// String returns cells of a table in Markdown.
func (c cost) String() string {
	text := fmt.Sprintf("%.2f s", c.took.Seconds())
	for _, u := range c.peers {
		text += fmt.Sprintf(" | %.2f s | %d MB | %d", u.cpu.Seconds(), u.peakKB*1024/1e6, u.opened)
	}
	return text
}

func newMeter(tb testing.TB, peers []*testnet.Peer) *meter {
	m := &meter{tb: tb, peers: peers}
	for range peers {
		m.opens = append(m.opens, newOpenCounter(tb))
	}
	return m
}

func procFile(p *testnet.Peer, name string) string { return fmt.Sprintf("/proc/%d/%s", p.PID(), name) }

// usageOf returns the totals of a peer. One that does not run has no time and no memory.
func (m *meter) usageOf(i int) usage {
	u := usage{opened: m.opens[i].count.Load(), peakKB: procNumber(procFile(m.peers[i], "status"), "VmHWM")}
	threads, _ := filepath.Glob(procFile(m.peers[i], "task/*/schedstat"))
	for _, file := range threads {
		var ran time.Duration
		raw, _ := os.ReadFile(file)
		_, _ = fmt.Sscan(string(raw), &ran)
		u.cpu += ran
	}
	return u
}

// measure returns the time that do takes, and what the peers use until they are idle again.
func (m *meter) measure(do func()) (c cost) {
	var before []usage
	for i, p := range m.peers {
		m.opens[i].watch(filepath.Join(p.Dir, "ipfs", "blocks"))
		_ = os.WriteFile(procFile(p, "clear_refs"), []byte("5"), 0) // resets the peak, if the peer runs
		before = append(before, m.usageOf(i))
	}

	began := time.Now()
	do()
	c.took = time.Since(began)
	m.awaitRest()

	for i := range m.peers {
		u := m.usageOf(i)
		u.cpu -= before[i].cpu
		u.opened -= before[i].opened
		c.peers = append(c.peers, u)
	}
	return c
}

// awaitRest waits for two seconds in which the peers open no file, and need little processor time.
func (m *meter) awaitRest() {
	const window, timeout = 2 * time.Second, 2 * time.Minute
	total := func() (sum usage) {
		for i := range m.peers {
			u := m.usageOf(i)
			sum.cpu += u.cpu
			sum.opened += u.opened
		}
		return sum
	}

	for range timeout / window {
		before := total()
		<-time.After(window)
		if after := total(); after.opened == before.opened && after.cpu-before.cpu < window/20 {
			return
		}
	}
	fmt.Println("the peers are still at work, so the following figures contain only a part of it")
}

// skipDay moves the clocks of the peers ahead by a day, and lets them do what has become due.
// Work that is due more often runs once for each jump.
func (m *meter) skipDay() {
	if runtime.GOARCH != "amd64" {
		m.tb.Skip("moving the clocks needs amd64")
	}
	for _, ahead := range []time.Duration{12 * time.Hour, 24 * time.Hour, 24*time.Hour + 15*time.Minute} {
		for _, p := range m.peers {
			must(m.tb, syscall.Kill(p.PID(), syscall.SIGSTOP))
			_, err := syscall.Wait4(p.PID(), nil, syscall.WUNTRACED, nil)
			must(m.tb, err)
			moveClocks(m.tb, p, ahead)
		}
		for _, p := range m.peers {
			must(m.tb, syscall.Kill(p.PID(), syscall.SIGCONT))
		}
		m.awaitRest()
	}
}

// moveClocks sets all clocks of a stopped process ahead of the true time. Go reads them through
// the vDSO, so moveClocks replaces clock_gettime there.
func moveClocks(tb testing.TB, p *testnet.Peer, ahead time.Duration) {
	mappings, err := os.ReadFile(procFile(p, "maps"))
	must(tb, err)
	var begin, end int64
	_, err = fmt.Sscanf(string(regexp.MustCompile(`.*\[vdso]`).Find(mappings)), "%x-%x", &begin, &end)
	must(tb, err)

	memory, err := os.OpenFile(procFile(p, "mem"), os.O_RDWR, 0)
	must(tb, err)
	defer memory.Close()

	vdso, err := elf.NewFile(io.NewSectionReader(memory, begin, end-begin))
	must(tb, err)
	symbols, err := vdso.DynamicSymbols()
	must(tb, err)
	i := slices.IndexFunc(symbols, func(s elf.Symbol) bool { return s.Name == "__vdso_clock_gettime" })
	entry := begin + int64(symbols[i].Value)
	unused := end - 32

	number := func(n int64) []byte { return binary.LittleEndian.AppendUint32(nil, uint32(n)) }
	_, err = memory.WriteAt(slices.Concat(
		[]byte{0xb8}, number(syscall.SYS_CLOCK_GETTIME), // mov eax, …
		[]byte{0x0f, 0x05},                                         // syscall
		[]byte{0x48, 0x81, 0x06}, number(int64(ahead/time.Second)), // add [rsi], …
		[]byte{0xc3}, // ret
	), unused)
	must(tb, err)
	_, err = memory.WriteAt(append([]byte{0xe9}, number(unused-entry-5)...), entry) // jmp
	must(tb, err)
}

// openCounter counts how often files in some directories are opened for reading.
type openCounter struct {
	tb    testing.TB
	fd    int
	count atomic.Int64
}

func newOpenCounter(tb testing.TB) *openCounter {
	fd, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	must(tb, err)
	c := &openCounter{tb: tb, fd: fd}

	events := os.NewFile(uintptr(fd), "inotify")
	var reading sync.WaitGroup
	reading.Go(func() { c.read(events) })
	tb.Cleanup(func() {
		events.Close()
		reading.Wait()
	})
	return c
}

// watch adds a directory, and those that are below it now.
func (c *openCounter) watch(root string) {
	must(c.tb, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			_, err = syscall.InotifyAddWatch(c.fd, path, syscall.IN_CLOSE_NOWRITE)
		}
		if errors.Is(err, fs.ErrNotExist) { // it was temporary, or the peer uses Kubo
			return nil
		}
		return err
	}))
}

func (c *openCounter) read(events io.Reader) {
	in := bufio.NewReaderSize(events, 1<<20)
	for {
		var e syscall.InotifyEvent
		if binary.Read(in, binary.NativeEndian, &e) != nil {
			return
		}
		_, _ = in.Discard(int(e.Len)) // the name

		switch e.Mask {
		case syscall.IN_CLOSE_NOWRITE: // a directory has a further bit
			c.count.Add(1)
		case syscall.IN_Q_OVERFLOW:
			fmt.Println("some opened files were not counted; raise fs.inotify.max_queued_events")
		}
	}
}
