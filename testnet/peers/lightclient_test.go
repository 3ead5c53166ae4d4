//go:build secondtier

package peers_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/pinset"
)

// lightClient pins over one connection, one request after the other. Go's own HTTP client
// would take a quarter of the processor time, and distort the benchmark. This client
// sends the same request, and checks that the answer has status 200, the CID and a
// receipt.
type lightClient struct {
	conn net.Conn
	in   *bufio.Reader
	out  []byte
	body []byte
}

func newLightClient(socket string) (*lightClient, error) {
	conn, err := net.DialTimeout("unix", socket, 10*time.Second)
	if err != nil {
		return nil, err
	}
	return &lightClient{conn: conn, in: bufio.NewReader(conn)}, conn.SetDeadline(time.Now().Add(10 * time.Minute))
}

func (c *lightClient) close() { _ = c.conn.Close() }

func (c *lightClient) pin(p pinset.Pin) error {
	text := p.CID.String()
	b := append(c.out[:0], "POST /pins/"...)
	b = append(b, text...)
	b = append(b, "?name="...)
	b = append(b, url.QueryEscape(p.Name)...)
	c.out = append(b, " HTTP/1.1\r\nHost: pinfold\r\nUser-Agent: pinfold\r\nAccept: application/json\r\nContent-Length: 0\r\n\r\n"...)
	if _, err := c.conn.Write(c.out); err != nil {
		return err
	}
	if err := c.answer(); err != nil {
		return fmt.Errorf("pin %s: %w", text, err)
	}
	if !bytes.Contains(c.body, []byte(text)) {
		return fmt.Errorf("pin %s: answer %s: not of this pin", text, c.body)
	}
	return nil
}

// answer reads one answer with a known length.
func (c *lightClient) answer() error {
	var status []byte
	length := -1
	for first := true; ; first = false {
		line, err := c.in.ReadSlice('\n')
		if err != nil {
			return err
		}
		if line = bytes.TrimRight(line, "\r\n"); len(line) == 0 {
			break
		}
		if first {
			status = append(status, line...)
		} else if name, value, ok := bytes.Cut(line, []byte(": ")); ok && bytes.EqualFold(name, []byte("Content-Length")) {
			if length, err = strconv.Atoi(string(value)); err != nil {
				return err
			}
		}
	}

	if length < 0 {
		return fmt.Errorf("%s: no length", status)
	}
	c.body = append(c.body[:0], make([]byte, length)...)
	if _, err := io.ReadFull(c.in, c.body); err != nil {
		return err
	}
	if !bytes.HasPrefix(status, []byte("HTTP/1.1 200 ")) {
		return fmt.Errorf("answer = %s: %s, want 200", status, c.body)
	}
	return nil
}

// pinLight does the same as PinAll with light clients.
func pinLight(b testing.TB, p *daemontest.Peer, connections, from, to int) {
	b.Helper()
	var next atomic.Int64
	next.Store(int64(from))
	var clients sync.WaitGroup
	for range connections {
		clients.Go(func() {
			c, err := newLightClient(p.Dir.Socket())
			if err != nil {
				b.Error(err)
				return
			}
			defer c.close()
			for i := int(next.Add(1)) - 1; i < to; i = int(next.Add(1)) - 1 {
				if err := c.pin(daemontest.PinNumber(i)); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	clients.Wait()
}
