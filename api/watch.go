package api

import "github.com/pinfold/pinfold/pinset"

// Watch follows the pinset. A token that is bound to an owner may not use it.
var Watch = Stream[None, WatchEvent]{Method: "GET", Path: "/watch", Scope: pinset.ScopeRead,
	Doc: "List all pins with all their versions, and then each change, until the client disconnects or its token ends. " +
		"A client that applies the lines to a map has what GET /allocations?sizes=true lists. After a broken connection, send the request again."}

// WatchEvent is a line of the response to Watch.
type WatchEvent struct {
	Type WatchType    `json:"type"`           // reset: forget all pins, because a new list begins. change: these are the pins of a CID. synced: the list is complete. alive: nothing has happened. The last line can be a Problem, whose type is that of an error. Ignore other types
	CID  string       `json:"cid,omitempty"`  // only in a change; always a CIDv1, whatever version its pins have
	Pins []pinset.Pin `json:"pins,omitempty"` // all present pins of the CID; missing if it has none. A change can repeat what the client knows
}

// WatchType says what a WatchEvent means.
type WatchType string

// The values of WatchType.
const (
	WatchReset  WatchType = "reset"
	WatchChange WatchType = "change"
	WatchSynced WatchType = "synced"
	WatchAlive  WatchType = "alive"
)
