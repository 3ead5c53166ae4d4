package follow

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	List = api.Endpoint[api.None, []Source]{Method: "GET", Path: "/sources", Scope: pinset.ScopeRead,
		Doc: "List the sources that the cluster follows."}
	Add = api.Endpoint[api.Body[SourceRequest], Source]{Method: "POST", Path: "/sources", Scope: pinset.ScopeAdmin,
		Doc: "Follow a source, or change the options that the request names. Wait for the first pass, which goes on if the client leaves. A folder of an earlier computer first gets the files that it lacks. All sources but IPNS names need the unix socket."}
	Sync = api.Endpoint[SyncQuery, Source]{Method: "POST", Path: "/sources/{name...}", Scope: pinset.ScopeAdmin,
		Doc: "Scan a source now."}
	Remove = api.Endpoint[RemoveQuery, api.None]{Method: "DELETE", Path: "/sources/{name...}", Scope: pinset.ScopeAdmin,
		Doc: "Stop following a source. Only an admin can stop that of another member."}
	ListInbox = api.Endpoint[InboxQuery, []InboxFile]{Method: "GET", Path: "/inbox/{name...}", Scope: pinset.ScopeRead,
		Doc: "List the files that members have sent for a followed folder."}
	Accept = api.Endpoint[api.Body[AcceptRequest], []InboxFile]{Method: "POST", Path: "/inbox", Scope: pinset.ScopeAdmin,
		Doc: "Save files of an inbox in the followed folder and scan it, or decline them. Nothing is overwritten. This needs the unix socket of the peer that follows the folder."}
)

// SourceRequest describes a source to follow. An option that it does not name stays as it is, or has its default.
type SourceRequest struct {
	Source  string            `json:"source"`                  // /ipns/NAME, the full path of a folder, mfs:/PATH, node, node:ADDRESS, or list:/ipns/NAME
	Name    string            `json:"name,omitempty"`          // name of the source and of its versions; for a source that exists under another name, the new name of its item
	Keep    uint32            `json:"keep,omitempty"`          // number of newest versions that do not expire
	Hold    uint32            `json:"hold_seconds,omitempty"`  // how long a pin stays after the source no longer needs it
	Every   uint32            `json:"every_seconds,omitempty"` // time between two passes; 4294967295 means that only requests start one
	Options map[string]string `json:"options,omitempty"`       // options of new pins, named like the query parameters of POST /pins; an empty value removes one
	Auth    string            `json:"auth,omitempty"`          // secret for the API of a node
	Once    bool              `json:"once,omitempty"`          // make one pass, and do not store the source
	Force   bool              `json:"force,omitempty"`         // accept what the source has lost
	Renews  uint32            `json:"renews,omitempty"`        // number of files that the source ordinarily replaces in a day

	Schedule Schedule `json:"schedule,omitzero"` // further versions that do not expire; a new source gets the default only without this and keep

	Folder FolderOptions `json:"folder,omitzero"` // only for a folder

	Unignore    []string `json:"unignore,omitempty"`     // patterns to remove from folder.ignore
	UnignoreAll bool     `json:"unignore_all,omitempty"` // remove all earlier patterns, also those of an earlier computer

	NoSecrets  bool  `json:"no_secrets,omitempty"`  // take hidden files without a question, but no secrets, also if earlier versions have some
	Secrets    *bool `json:"secrets,omitempty"`     // the answer to a refusal with the cause secrets: whether the folder takes those that are new
	NewVersion bool  `json:"new_version,omitempty"` // the yes to a refusal with the cause other-folder

	WithoutWithdrawals bool `json:"without_withdrawals,omitempty"` // the yes to a refusal with the cause closed-withdrawals

	Mounts   []string `json:"mounts,omitempty"`    // for a folder: full paths of other file systems below it, which it takes from now on
	CanAsk   bool     `json:"can_ask,omitempty"`   // whether a folder that is followed already may be refused with the cause may-be-private, too
	KeptBack *bool    `json:"kept_back,omitempty"` // the answer to such a refusal: whether the folder takes all that it has named
	Confirm  bool     `json:"confirm,omitempty"`   // whether a private folder of an earlier computer keeps the readers in earlier.choices

	From cid.Cid `json:"from,omitzero"` // for a folder of an earlier computer: the version to bring back, instead of the newest

	Private *bool     `json:"private,omitempty"` // for a folder: whether it is encrypted; false is needed where it may be meant to be
	Readers *[]string `json:"readers,omitempty"` // the other members that can open a private folder; by default, they stay

	Files *bool `json:"files,omitempty"` // for a node: whether its `ipfs files` are followed too, as a second source
	Repin *bool `json:"repin,omitempty"` // for a node: the answer to a refusal with the cause lacks-pins

	api string // see location.API
}

// SyncQuery contains the parameters of Sync.
type SyncQuery struct {
	Name  string `path:"name"`   // name of the source
	Force bool   `query:"force"` // accept what the source has lost, or an IPNS record with a lower number

	Renews int `query:"renews"` // with force: from now on, expect the source to replace this many files a day

	Reread bool `query:"reread"` // read all files of a folder, also those that seem unchanged
}

// RemoveQuery contains the parameters of Remove.
type RemoveQuery struct {
	Name  string `path:"name"`   // name of the source
	Unpin bool   `query:"unpin"` // also remove its pins
	Force bool   `query:"force"` // remove them even if they are a large part of the pinset
	Drops bool   `query:"drops"` // with unpin: also remove the files that wait in its inbox
}

// Source describes a followed source and its pins.
type Source struct {
	Name     string          `json:"name"`
	Item     string          `json:"item,omitempty"` // name of its item, if somebody has renamed that
	Kind     string          `json:"kind"`           // name, folder, mfs, node or list
	Source   string          `json:"source"`         // what is followed, for people
	Path     string          `json:"path,omitempty"` // path of a folder or in the MFS; only on the unix socket of the peer that watches it
	Peer     peer.ID         `json:"peer,omitempty"` // the member that watches the source; all writers watch a name
	Keep     int             `json:"keep,omitempty"`
	Pins     int             `json:"pins"`               // number of versions, or of a node's pins
	Versions []SourceVersion `json:"versions,omitempty"` // the newest first
	Changed  time.Time       `json:"changed,omitzero"`   // when the newest pin was made
	Scanned  time.Time       `json:"looked,omitzero"`    // when this peer last scanned the source

	Options Options  `json:"options,omitempty"` // those that are set; how a folder is read, only on the unix socket of the peer that watches it
	Ignored uint32   `json:"ignored,omitempty"` // number of patterns for files to leave out
	Changes []Change `json:"changes,omitempty"` // only in the answer to adding a source again

	Keeps string    `json:"keeps,omitempty"` // which versions stay, or how much of a list, for people
	Saved time.Time `json:"saved,omitzero"`  // when a folder was last found to equal its newest version; other members learn it up to 6 hours late

	Omitted []folder.Omission `json:"omitted,omitempty"` // what the last good pass of a folder has left out or could not read; only on the peer that watches it, and not after a restart

	Renews uint32 `json:"renews,omitempty"` // number of files that the source may replace in a day, if a person has said so

	OnRequest bool   `json:"on_request,omitempty"` // whether only requests start a pass
	ReadsAll  string `json:"reads_all,omitempty"`  // why the running or last pass reads all files of a folder again; only on the peer that watches it

	IsPrivate bool      `json:"private,omitempty"`
	Readers   []peer.ID `json:"readers,omitempty"` // the members that can open a private folder, besides the one that watches it

	Privacy string `json:"privacy,omitempty"` // who can open a private folder, for people; only in the answer to adding it

	Copies string   `json:"copies,omitempty"` // which plain items have the files of a new private folder, for people; likewise
	Mounts []string `json:"mounts,omitempty"` // the other file systems that a folder takes; likewise

	IsFirst bool `json:"is_first,omitempty"` // whether this request has made the first pass; only in the answer to adding a source

	Earlier  *Earlier `json:"earlier,omitempty"`   // set if adding the folder here brings its files back, and in the answer to that
	WaitsFor peer.ID  `json:"waits_for,omitempty"` // the new computer of another member, which has yet to go on with the source

	Inbox *Inbox `json:"inbox,omitempty"` // the files that members have sent for a folder

	OmitsFiles  bool   `json:"omits_files,omitempty"`  // whether a node has `ipfs files` that are not followed; only on the peer that watches it
	FilesSource string `json:"files_source,omitempty"` // name of the source that follows them; only in the answer to a request with files

	RecordEnds time.Time `json:"record_ends,omitzero"` // when the IPNS record stops being valid

	Kept  *Kept   `json:"kept,omitempty"`  // what the cluster keeps although the source no longer has it
	Freed []Freed `json:"freed,omitempty"` // only in the answer to a request with force

	State  SourceState `json:"state"`
	Detail string      `json:"detail,omitempty"` // explains the state
	pinset.Todo
}

// SourceVersion is one version of a source.
type SourceVersion struct {
	CID     cid.Cid   `json:"cid"`
	Created time.Time `json:"created"`
	Size    uint64    `json:"size,omitempty"`
	Expires time.Time `json:"expires,omitzero"` // the version goes in the first good pass after this time
	Locked  string    `json:"held,omitempty"`   // why the version stays until a person accepts a loss

	LastGood bool `json:"last_good,omitempty"` // whether this is the version to restore after a loss that nobody has accepted
}

// SourceState says in a word how a source is doing.
type SourceState string

const (
	StateSafe     SourceState = "safe"     // the newest version has enough copies
	StateUnknown  SourceState = "unknown"  // this peer cannot tell whether it has
	StateScanning SourceState = "scanning" // this peer reads the folder for a new version
	StateCopying  SourceState = "copying"  // the newest version has not reached its holders
	StateShort    SourceState = "short"    // the newest version lacks copies, and somebody has to act
	StateFollowed SourceState = "followed" // the cluster has the pins of a node, or its share of a list
	StateLocked   SourceState = "held"     // the source has lost much at once
	StateShrunk   SourceState = "shrunk"   // the source has shrunk, and what the cluster keeps of it needs a decision
	StateWaiting  SourceState = "waiting"  // the source's new data has not arrived for a day, so its old data stays
	StateOffline  SourceState = "offline"  // the member that watches the source is offline
	StateFailed   SourceState = "failed"   // the last pass on this peer has failed
	StateInactive SourceState = "inactive" // no member watches the source
	StateStopped  SourceState = "stopped"  // an admin has stopped the source of another member
	StateOverdue  SourceState = "overdue"  // the member that watches the source has not saved it for days, its pass has stopped, or its newest version was removed

	StateIncomplete SourceState = "incomplete" // the last pass could not read some entries of a folder properly
)

// service contains the methods of Follower that the endpoints use.
type service interface {
	Sources(ctx context.Context) ([]Source, error)
	AddSource(ctx context.Context, r SourceRequest) (Source, error)
	SyncSource(ctx context.Context, q SyncQuery) (Source, error)
	RemoveSource(ctx context.Context, q RemoveQuery) error
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	return []api.Route{api.Answer(List, s.Sources), api.Handle(Sync, s.SyncSource), api.Act(Remove, s.RemoveSource),
		api.Handle(Add, func(ctx context.Context, in api.Body[SourceRequest]) (Source, error) {
			if (Definition{Source: in.Value.Source}).kind() != KindName && !api.CallerOf(ctx).Local {
				return Source{}, pinset.Forbidden("%s may follow only names that begin with /ipns/", api.CallerOf(ctx).Name).
					WithHint("to follow a folder or a node, run %q on the computer where pinfold runs, without --api", pinset.DoFollowAdd)
			}
			return s.AddSource(ctx, in.Value)
		}),
	}
}

// InboxRoutes returns the endpoints for the inboxes of folders.
func (f *Follower) InboxRoutes() []api.Route {
	return []api.Route{api.Handle(ListInbox, f.ListInbox),
		api.Handle(Accept, func(ctx context.Context, in api.Body[AcceptRequest]) ([]InboxFile, error) {
			if !api.CallerOf(ctx).Local {
				return nil, pinset.Forbidden("%s may not write to the folders of this computer", api.CallerOf(ctx).Name).
					WithHint("run %q on the computer where pinfold runs, without --api", pinset.DoFollowAccept)
			}
			return f.Accept(ctx, in.Value)
		}),
	}
}
