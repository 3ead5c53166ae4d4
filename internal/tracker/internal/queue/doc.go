// Package queue decides which CID the tracker works on next, and how many CIDs it works
// on at the same time.
//
// A job is the work on one CID. Jobs wait in lanes by urgency: high priority, new pins,
// repairs, excess replicas. Within a lane, the owners of pins take turns, so that many pins
// of one owner do not delay the few of another.
//
// A fetch that receives no data for some seconds gives its slot to another one. It
// continues in one of the slots for searches, or is retried later in a lane of its own. Fetches that
// wait for the answer of members or a gateway, and those that go past holes, also have slots of
// their own. So none of them waits for a search, and no download waits for them.
//
// The package makes no requests and reads no clock. Callers pass the time.
package queue
