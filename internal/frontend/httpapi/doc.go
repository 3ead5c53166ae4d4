// Package httpapi serves the REST API of the daemon, which docs/openapi.json describes. It
// contains all endpoints of ipfs-cluster, so that clients of ipfs-cluster work with it.
//
// The server listens on a Unix socket, which gives full access to every user who may open it.
// It also listens on TCP, where clients need a token.
//
//   - Only POST and DELETE requests change anything.
//   - Each request must pass the checks against hostile web pages in package httpserver.
//     Then the server checks the token and its scope.
//   - Unknown, repeated or invalid parameters are errors, and change nothing.
//   - Lists and files are streamed, so memory use does not depend on their size. An error in
//     the middle of a stream breaks the connection, unless the client reads the trailer X-Stream-Error.
//
// Each feature declares its own endpoints (see api.Endpoint), and this package serves them.
// Package client is the client, and package api defines the JSON objects of both.
package httpapi
