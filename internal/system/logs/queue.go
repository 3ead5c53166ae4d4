package logs

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	queueLength = 4096            // in lines
	flushTime   = 2 * time.Second // how long Close waits for a reader that has stalled
)

// Queue is a writer that never blocks or fails, so that the reader of a log cannot stop a peer.
// It passes each write on as a whole, or drops it. It is safe for concurrent use.
type Queue struct {
	lines chan []byte
	done  chan struct{} // closed when all lines are written, after Close

	mu       sync.Mutex
	lost     int // lines that were dropped, and not reported yet
	isClosed bool
}

// NewQueue returns a queue that writes to out. If it has dropped lines, it calls report with their
// number once out has caught up. That function may write to the queue. The caller must call Close.
func NewQueue(out io.Writer, report func(lost int)) *Queue {
	q := &Queue{lines: make(chan []byte, queueLength), done: make(chan struct{})}
	go q.run(out, report)
	return q
}

func (q *Queue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.isClosed {
		return len(line), nil
	}

	select {
	case q.lines <- bytes.Clone(line):
	default:
		q.lost++
	}
	return len(line), nil
}

func (q *Queue) run(out io.Writer, report func(lost int)) {
	defer close(q.done)
	for line := range q.lines {
		_, err := out.Write(line)
		if lost := q.noteWrite(err); lost > 0 {
			report(lost)
		}
	}
}

// noteWrite returns how many lost lines to report now.
func (q *Queue) noteWrite(err error) (lost int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if err != nil {
		q.lost++
	} else if len(q.lines) == 0 {
		lost, q.lost = q.lost, 0
	}
	return lost
}

// Close waits up to two seconds until the lines are written. Later lines are dropped. Call it once.
func (q *Queue) Close() {
	q.mu.Lock()
	q.isClosed = true
	close(q.lines)
	q.mu.Unlock()

	select {
	case <-q.done:
	case <-time.After(flushTime):
	}
}
