package api

import (
	"time"

	"github.com/pinfold/pinfold/pinset"
)

// The endpoints that manage the peer itself.
var (
	GetState = Endpoint[None, pinset.StateInfo]{Method: "GET", Path: "/state", Scope: pinset.ScopeRead, ForOwners: true, BeforePinset: true,
		Doc: "Describe this computer's replicated state."}
	Compact = Endpoint[None, None]{Method: "POST", Path: "/state/compact", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Propose a new epoch, in which a snapshot replaces the older history. The response does not wait for it."}
	JoinCluster = Endpoint[Body[Join], Joined]{Method: "POST", Path: "/cluster/join", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Join a cluster. It replaces the current one if that has no items and no other members, and pinfold then restarts. Otherwise the program runs it next to the others."}
	LeaveCluster = Endpoint[LeaveQuery, pinset.LeaveResult]{Method: "POST", Path: "/cluster/leave", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Leave the cluster. pinfold then exits. It refuses while the others need its copies, and for each other reason that a dry run names in refusal."}
	GetWork = Endpoint[None, []pinset.Work]{Method: "GET", Path: "/progress", Scope: pinset.ScopeRead, BeforePinset: true,
		Doc: "Show how far the running scans, verifications and garbage collections of this computer are, and for whom its downloads wait."}
	GetQueue = Endpoint[QueueQuery, pinset.Queue]{Method: "GET", Path: "/queue", Scope: pinset.ScopeRead, ForOwners: true, BeforePinset: true,
		Doc: "List what this computer is fetching, and what it will fetch next."}
	Pause = Endpoint[PauseQuery, None]{Method: "POST", Path: "/pause", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Stop new fetches on this computer."}
	Resume = Endpoint[None, None]{Method: "POST", Path: "/resume", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Allow new fetches again."}
	GetConfig = Endpoint[None, []Setting]{Method: "GET", Path: "/config", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "List the computer's effective settings."}
	SetConfig = Endpoint[Body[map[string]string], SettingsChanged]{Method: "POST", Path: "/config", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Change settings that need no restart. If one of them is invalid, nothing changes."}
	ChangeConfig = Endpoint[Body[ConfigChange], ConfigChanged]{Method: "POST", Path: "/config/change", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Set or unset settings, and restart pinfold if one of them needs that. Settings that run a program, name a file, open a port or protect data change only through the unix socket."}
	LastChange = Endpoint[None, ConfigChanged]{Method: "GET", Path: "/config/change", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Show whether the restart after a change is over. The status is 409 if pinfold could not start with the change, and has its old settings again."}
	LoginLinks = Endpoint[None, []string]{Method: "POST", Path: "/login-links", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Create login links for the web page, one for each address of this computer. Each one lets one browser log in."}
	ListTokens = Endpoint[None, []Token]{Method: "GET", Path: "/tokens", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "List the API tokens, the oldest first."}
	AddToken = Endpoint[Body[NewToken], MadeToken]{Method: "POST", Path: "/tokens", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Create an API token. Its text cannot be read again later."}
	RevokeToken = Endpoint[ByToken, None]{Method: "DELETE", Path: "/tokens/{id}", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Revoke an API token."}
)

// Body is the parameter of an endpoint that has only a body.
type Body[T any] struct {
	Value T `body:"json"`
}

// BodyOf returns the parameter of an endpoint that has only a body.
func BodyOf[T any](value T) Body[T] { return Body[T]{value} }

// ConfigChange is the body of ChangeConfig.
type ConfigChange struct {
	Set   map[string]string `json:"set,omitempty"`   // new values by their keys
	Unset []string          `json:"unset,omitempty"` // keys that get their default values again
}

// ConfigChanged is the response of ChangeConfig and LastChange.
type ConfigChanged struct {
	Restarts bool     `json:"restarts"`           // the change applies only after a restart, which is not over yet
	Warnings []string `json:"warnings,omitempty"` // warnings about valid settings that are probably a mistake
}

// LeaveQuery contains the parameters of LeaveCluster.
type LeaveQuery struct {
	DryRun    bool `query:"dry-run"`    // change nothing, and return what would happen
	KeepTrash bool `query:"keep-trash"` // leave the data of removed pins on the IPFS node; for a request with a token, this is always so
	Force     bool `query:"force"`      // leave even if the others need copies or pins from this computer, or if they or its new computer are offline

	Ask bool                  `query:"ask"` // a person can be asked, so refuse while a question of the dry run is not in yes; otherwise a script passes them
	Yes []pinset.QuestionCode `query:"yes"` // codes of the questions that were answered with yes, separated by commas
}

// QueueQuery contains the parameters of GetQueue.
type QueueQuery struct {
	Limit int `query:"limit" default:"100" max:"10000"` // maximum length of each list, up to 10000
}

// PauseQuery contains the parameters of Pause.
type PauseQuery struct {
	For time.Duration `query:"for"` // how long, as in 2h; without this parameter until POST /resume
}

// ByToken is the parameter of RevokeToken.
type ByToken struct {
	ID string `path:"id"` // ID of the token in GET /tokens
}
