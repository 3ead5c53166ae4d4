package pinset

import "slices"

// Reason says why a copy is missing, or why a member keeps one that is not assigned to it. The code that
// decides sets the reason. Views print it, and never derive one from a status or from the text of an error.
type Reason uint8

// Status reports contain the numbers up to ReasonFilestore, so these must not change. For the meanings, see reasons.
const (
	NoReason Reason = iota

	// The tracker of a member that lacks a copy gives these.
	ReasonQueued
	ReasonFetching
	ReasonPaused
	ReasonHours
	ReasonTraffic
	ReasonLentSpace
	ReasonExtraCopy
	ReasonDiskFull
	ReasonInodes
	ReasonLowerCluster
	ReasonOwnerPin // only from members whose data has format 3 or older
	ReasonSearching
	ReasonNotFound
	ReasonNoNetwork
	ReasonUnpinned
	ReasonReadOnly
	ReasonNodeError
	ReasonNodeDown
	ReasonDiskAway
	ReasonFilestore
	ReasonSyncing // reports call it ReasonQueued

	// The tracker of a member that keeps a temporary copy gives these.
	ReasonAwaitsCopies
	ReasonNewMembers
	ReasonGrace
	ReasonUndo

	// The allocation gives these if too few members may hold a pin.
	ReasonTooFewMembers
	ReasonDraining
	ReasonNothingLent
	ReasonSharedNode
	ReasonTags
	ReasonTooLarge

	// The peer that counts the copies gives these.
	ReasonOffline
	ReasonUnreported
	ReasonDisputed
	ReasonUnfinished
	ReasonWrongPath

	numReasons
)

// reasonInfo has the name of a reason in JSON, and its words for people.
type reasonInfo struct {
	name   string
	member string // what follows the name of the member that has the reason
	all    string // the whole statement, if it is about no single member
	cure   string // "" if nobody has to do anything
	action Action // follows the cure, if there is a command for it
}

var reasons = [numReasons]reasonInfo{
	NoReason: {member: "has no copy yet"},

	ReasonQueued:   {name: "queued", member: "has not fetched the data yet"},
	ReasonFetching: {name: "fetching", member: "is fetching the data"},
	ReasonPaused: {name: "paused", member: "has paused fetching",
		cure: "end the pause", action: DoQueueResume.With()},
	ReasonHours: {name: "hours", member: "waits for the hours that are set for large downloads"},
	ReasonTraffic: {name: "traffic_limit", member: "has too little left of the traffic limit",
		cure: "allow more traffic", action: DoConfigSetTrafficDay.With("SIZE", "traffic.month", "SIZE")},
	ReasonLentSpace: {name: "lent_space", member: "has too little of the lent space left",
		cure: "lend more", action: DoConfigSetGive.With("SIZE")},
	ReasonExtraCopy: {name: "extra_copy", member: "needs the remaining space for items that are short of copies",
		cure: "lend more", action: DoConfigSetGive.With("SIZE")},
	ReasonDiskFull: {name: "disk_full", member: "has no disk space left",
		cure: "free some disk space"},
	ReasonInodes: {name: "inodes", member: "has a disk that can take no more files",
		cure: "delete files on that disk, or use one with more inodes"},
	ReasonLowerCluster: {name: "lower_cluster", member: "stores in another cluster, which does not take the data",
		cure: "get more space in that cluster"},
	ReasonOwnerPin: {name: "owner_pin", member: "has a direct pin on the IPFS node that is in the way",
		cure: "remove that pin", action: DoOtherProgram.With("ipfs", "pin", "rm", "CID")},
	ReasonSearching: {name: "searching", member: "is searching for the data"},
	ReasonNotFound: {name: "not_found", member: "has searched for the data, and has not found it",
		all: "nobody who is online has the data"},
	ReasonNoNetwork: {name: "no_network", member: "cannot reach the public IPFS network",
		cure: "check the connection to the Internet"},
	ReasonUnpinned: {name: "unpinned", member: "has to fetch the data again, because another program has unpinned it"},
	ReasonReadOnly: {name: "read_only", member: "cannot write to the disk",
		cure: "make the repository of the IPFS node writable"},
	ReasonNodeError: {name: "node_error", member: "tries again after an error of the IPFS node",
		cure: "look at the error", action: DoQueue.With()},
	ReasonNodeDown: {name: "node_down", member: "has an IPFS node that does not work",
		cure: "start the IPFS node"},
	ReasonDiskAway: {name: "disk_away", member: "has an IPFS node whose disk is missing or has failed",
		cure: "connect or replace the disk"},
	ReasonFilestore: {name: "filestore", member: "has a Kubo that only refers to a file with this data",
		cure: "remove Kubo's own pin of that file or its folder, run ipfs repo gc, and try again"},
	ReasonSyncing: {name: "syncing", member: "has the data, and waits a minute until Kubo has written it to its disk"},

	ReasonAwaitsCopies: {name: "awaits_copies", member: "keeps a temporary copy, until enough others have confirmed theirs"},
	ReasonNewMembers:   {name: "new_members", member: "keeps a temporary copy, because the word of guests and new members is not enough"},
	ReasonGrace:        {name: "grace", member: "keeps a temporary copy, although others have confirmed theirs, until the grace time is over"},
	ReasonUndo:         {name: "undo", member: "keeps a temporary copy, as long as the last change can be undone"},

	ReasonTooFewMembers: {name: "too_few_members", all: "the cluster has too few members",
		cure: "invite a friend", action: DoInvite.With()},
	ReasonDraining: {name: "draining", all: "members that are draining take no copies",
		cure: "invite a friend", action: DoInvite.With()},
	ReasonNothingLent: {name: "nothing_lent", all: "too few members lend disk space",
		cure: "ask another member to lend some", action: DoConfigSetGive.With("SIZE").Elsewhere()},
	ReasonSharedNode: {name: "shared_node", all: "members that store in the same IPFS node or cluster make only one copy",
		cure: "invite a friend who stores elsewhere", action: DoInvite.With()},
	ReasonTags: {name: "tags", all: "too few members have the required tags",
		cure: "ask another member to set them", action: DoConfigSet.With("tags", "TAGS").Elsewhere()},
	ReasonTooLarge: {name: "too_large", all: "too few members lend enough for data of this size",
		cure: "ask another member to lend more", action: DoConfigSetGive.With("SIZE").Elsewhere()},

	ReasonOffline: {name: "offline", member: "is offline",
		cure: "start pinfold, or check the network"},
	ReasonUnreported: {name: "unreported", member: "has not confirmed a copy yet"},
	ReasonDisputed: {name: "disputed", member: "could not send a part of the data when asked for it",
		cure: "check the copies", action: DoVerify.With()},
	ReasonUnfinished: {name: "unfinished", all: "not all parts are made yet"},
	ReasonWrongPath:  {name: "wrong_path", all: "the address leads nowhere"},
}

// Reasons returns all reasons, without NoReason.
func Reasons() (all []Reason) {
	for r := NoReason + 1; r < numReasons; r++ {
		all = append(all, r)
	}
	return all
}

// ReasonNamed is the inverse of Reason.String. It returns NoReason for a name that only a newer version knows.
func ReasonNamed(name string) Reason {
	return Reason(max(0, slices.IndexFunc(reasons[:], func(r reasonInfo) bool { return r.name == name })))
}

func (r Reason) info() *reasonInfo {
	if r >= numReasons {
		r = NoReason
	}
	return &reasons[r]
}

// String returns the name of the reason in JSON.
func (r Reason) String() string { return r.info().name }

func (r Reason) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

func (r *Reason) UnmarshalText(text []byte) error {
	*r = ReasonNamed(string(text))
	return nil
}

// Words returns the reason without the member's name, as in "has paused fetching".
func (r Reason) Words() string {
	if r.info().member == "" {
		return r.info().all
	}
	return r.info().member
}

// Text returns the reason as a statement, such as "bob has paused fetching". member is "" if there is no single one.
func (r Reason) Text(member string) string {
	switch info := r.info(); {
	case member != "" && info.member != "":
		return member + " " + info.member
	case info.all != "":
		return info.all
	}
	return "a member " + r.Words()
}

// Cure returns what the user can do, or nothing if the members go on by themselves. other is the name
// of the member that has the reason, or "" if that is the user's own peer.
func (r Reason) Cure(other string) Todo {
	info := r.info()
	cure := info.cure
	action := info.action
	if cure == "" {
		return Todo{}
	}

	if other != "" && info.member != "" {
		cure = "on the computer of " + other + ", " + cure // among hosts, that computer is the reader's own
		action = action.Elsewhere()
	}
	if action.Kind == "" {
		return Advise("%s", cure)
	}
	return Advise("%s: %s", cure, action)
}

// NeedsLentSpace reports whether the member would make the copy if it lent more.
func (r Reason) NeedsLentSpace() bool { return r == ReasonLentSpace || r == ReasonExtraCopy }

// IsHeldBack reports whether the member's own limits on downloads keep it from fetching now.
func (r Reason) IsHeldBack() bool { return r == ReasonPaused || r == ReasonHours || r == ReasonTraffic }

// IsTrouble reports whether the reason says more than that the copy is on its way.
func (r Reason) IsTrouble() bool {
	return r > ReasonFetching && r != ReasonUnreported && r != ReasonSyncing
}
