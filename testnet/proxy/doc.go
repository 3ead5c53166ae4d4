// Package proxy contains only tests. They send Kubo's requests to the IPFS proxy of real peers.
// Many of them compare the answers with those of Kubo.
package proxy
