// Package httpproxy implements Kubo's HTTP RPC on top of the cluster, so that the ipfs
// command and other clients of Kubo can use the cluster like a single IPFS node.
//
// The cluster itself answers the commands that add files, change or list pins, or report
// disk space. It also answers reads of items, and checks each block. This peer's IPFS node answers
// all other commands. If the node is a Kubo, they are forwarded to it. For the embedded node, this
// package implements those that people and programs really use.
//
// The package guarantees:
//
//   - Results are true for the cluster. pin/add returns when enough members hold the
//     data (see package pinner), pin/ls lists only pins with a copy, and repo/stat
//     shows the space that the cluster can really use.
//   - No request waits for a member that is offline, unless the client asks for that or is
//     another cluster, or only that member has the data or can take a part.
//   - Responses have Kubo's format. Only an unknown command or path has status 404, because
//     Kubo's clients take it to mean that.
//   - A token needs scope admin for commands that are not in the table of commands.
//   - Web pages cannot use the API, unless the owner allows them (see package
//     httpserver).
//   - Data streams in both directions. Memory use does not depend on its size.
//
// Without a token, requests from this machine have the scopes of Config.Anonymous.
//
// Other modules must not rely on this package. It can change with any version.
// To run a peer in your program, use package inprocess.
package httpproxy
