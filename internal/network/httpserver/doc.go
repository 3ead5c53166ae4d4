// Package httpserver opens the listeners of pinfold's HTTP APIs, serves on them, and
// protects the APIs against malicious web pages.
//
// A web page can make the user's browser send requests to an API on localhost.
// Rules.Check therefore checks where each request comes from, as Kubo does:
//
//   - The Host header must be an IP address, localhost or a configured name. This
//     prevents DNS rebinding, where a foreign name resolves to the local machine.
//   - The Origin and Referer headers, if present, must belong to the API itself or to
//     a configured origin.
//   - A browser that sends neither header is refused, unless the user has typed in
//     the address.
//
// A valid token lifts the first and the last rule.
//
// A unix socket refuses requests from browsers. Requests that a reverse proxy has forwarded
// do not count as local, so they need a token. If the proxy's address is configured, no
// request over TCP is local, and only pages from there may send forwarded requests. See
// Rules.BehindProxy.
//
// Every user of the computer reaches a port on loopback. Rules.CheckUser asks the system whose
// connection it is.
//
// A listener that other machines reach has a limit of connections, which one address cannot
// use up for the others.
//
// The package also reads the token of a request. The caller's Authorise function decides
// what the token allows.
package httpserver
