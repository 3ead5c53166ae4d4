package httpserver

import (
	"crypto/tls"
	"net"
	"net/http"
	"strings"
)

// An error can occur after a response has begun with status 200. Kubo and ipfs-cluster put it into a
// trailer, which most clients never read. So only clients for which ReadsTrailers is true get it
// there. For all others, the server calls BreakOff.

// IsPinfold reports whether a request comes from one of pinfold's own clients.
func IsPinfold(r *http.Request) bool { return r.UserAgent() == "pinfold" }

// AsksForTrailers reports whether a request has the header "TE: trailers".
func AsksForTrailers(r *http.Request) bool {
	return strings.Contains(strings.ToLower(r.Header.Get("TE")), "trailers")
}

// ReadsTrailers reports whether the client is known to see an error in a trailer.
func ReadsTrailers(r *http.Request) bool {
	isIPFSCommand := strings.HasPrefix(r.UserAgent(), "go-ipfs-cmds/")
	isKnown := isIPFSCommand || IsPinfold(r)
	return AsksForTrailers(r) || isKnown && !IsForwarded(r) // nginx drops trailers
}

// BreakOff closes the connection in the middle of a response, and does not return. It first sends
// line, which is the error for a stream of JSON, and must be nil inside a file.
func BreakOff(w http.ResponseWriter, r *http.Request, line []byte) {
	if !IsPinfold(r) { // it would take the line for a result
		_, _ = w.Write(line) // the connection ends anyway
	}
	_ = http.NewResponseController(w).Flush()
	if !r.ProtoAtLeast(1, 1) {
		reset(w)
	}
	panic(http.ErrAbortHandler)
}

// reset ends a connection with an error. In HTTP/1.0, an orderly close is the end of a good response.
func reset(w http.ResponseWriter) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	if encrypted, ok := conn.(*tls.Conn); ok {
		conn = encrypted.NetConn()
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = conn.Close()
}
