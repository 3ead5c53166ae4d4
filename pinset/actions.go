package pinset

// ActionKind is a kind of thing that a user can do. Its value is the beginning of the command that
// does it, without "pinfold". Each kind also needs a row in pageActions in internal/frontend/web/advice.go.
type ActionKind string

// The kinds of actions.
const (
	DoAdd                  ActionKind = "add"
	DoAuditReport          ActionKind = "audit report"
	DoClusterLs            ActionKind = "cluster ls"
	DoClusterNew           ActionKind = "cluster new"
	DoConfigSet            ActionKind = "config set"
	DoConfigSetGive        ActionKind = "config set give"
	DoConfigSetTrafficDay  ActionKind = "config set traffic.day"
	DoConfigShow           ActionKind = "config show"
	DoConfigUnset          ActionKind = "config unset"
	DoDown                 ActionKind = "down"
	DoDrain                ActionKind = "drain"
	DoDrainStop            ActionKind = "drain --stop"
	DoEvents               ActionKind = "events"
	DoFollowAdd            ActionKind = "follow add"
	DoFollowLs             ActionKind = "follow ls"
	DoFollowRm             ActionKind = "follow rm"
	DoFollowRmUnpin        ActionKind = "follow rm --unpin"
	DoFollowAccept         ActionKind = "follow accept"
	DoFollowSync           ActionKind = "follow sync"
	DoFollowSyncForce      ActionKind = "follow sync --force"
	DoGC                   ActionKind = "gc"
	DoGet                  ActionKind = "get"
	DoHealth               ActionKind = "health"
	DoHealthMute           ActionKind = "health mute"
	DoHealthUnmute         ActionKind = "health unmute"
	DoInit                 ActionKind = "init"
	DoInvite               ActionKind = "invite"
	DoInviteLs             ActionKind = "invite ls"
	DoInviteReplace        ActionKind = "invite --replace"
	DoInviteRm             ActionKind = "invite rm"
	DoJoin                 ActionKind = "join"
	DoJoinAgain            ActionKind = "join --again"
	DoKeyAdd               ActionKind = "key add"
	DoKeyPrint             ActionKind = "key print"
	DoKeyRestore           ActionKind = "key restore"
	DoKeySave              ActionKind = "key save"
	DoLeave                ActionKind = "leave"
	DoLeaveForce           ActionKind = "leave --force"
	DoLinkInvite           ActionKind = "link invite"
	DoLinkJoin             ActionKind = "link join"
	DoLinkLs               ActionKind = "link ls"
	DoLinkRm               ActionKind = "link rm"
	DoListRm               ActionKind = "list rm"
	DoListShow             ActionKind = "list show"
	DoLs                   ActionKind = "ls"
	DoMirrorAdd            ActionKind = "mirror add"
	DoMirrorLs             ActionKind = "mirror ls"
	DoPeers                ActionKind = "peers"
	DoPeersConfirm         ActionKind = "peers confirm"
	DoPeersEvict           ActionKind = "peers evict"
	DoPeersEvictForce      ActionKind = "peers evict --force"
	DoPeersReplace         ActionKind = "peers replace"
	DoPeersRole            ActionKind = "peers role"
	DoPeersVouchAll        ActionKind = "peers vouch --all"
	DoPeersWide            ActionKind = "peers --wide"
	DoPinAdd               ActionKind = "pin add"
	DoPinDeleted           ActionKind = "pin deleted"
	DoPinLs                ActionKind = "pin ls"
	DoPinMerge             ActionKind = "pin merge"
	DoPinRestore           ActionKind = "pin restore"
	DoPinRm                ActionKind = "pin rm"
	DoPinVersions          ActionKind = "pin versions"
	DoPlan                 ActionKind = "plan"
	DoPolicySet            ActionKind = "policy set"
	DoPolicySetReplication ActionKind = "policy set replication"
	DoPolicyShow           ActionKind = "policy show"
	DoQueue                ActionKind = "queue"
	DoQueueResume          ActionKind = "queue resume"
	DoRelay                ActionKind = "relay"
	DoRuleLs               ActionKind = "rule ls"
	DoService              ActionKind = "service"
	DoShare                ActionKind = "share"
	DoShareLs              ActionKind = "share ls"
	DoShareOpen            ActionKind = "share open"
	DoShareRm              ActionKind = "share rm"
	DoStateExport          ActionKind = "state export"
	DoStateImport          ActionKind = "state import"
	DoStatePublish         ActionKind = "state publish"
	DoStateTakeOver        ActionKind = "state take-over"
	DoStatus               ActionKind = "status"
	DoStatusFilterShort    ActionKind = "status --filter short"
	DoSteward              ActionKind = "steward"
	DoStewardAccept        ActionKind = "steward accept"
	DoStewardClaim         ActionKind = "steward claim"
	DoStewardGive          ActionKind = "steward give"
	DoTokenAdd             ActionKind = "token add"
	DoTokenLs              ActionKind = "token ls"
	DoTokenRm              ActionKind = "token rm"
	DoSecretRotate         ActionKind = "cluster secret rotate"
	DoTrash                ActionKind = "trash"
	DoTrashAccept          ActionKind = "trash accept"
	DoTrashEmpty           ActionKind = "trash empty"
	DoUnlisted             ActionKind = "unlisted"
	DoUnlistedDelete       ActionKind = "unlisted delete"
	DoUnlistedPin          ActionKind = "unlisted pin"
	DoUp                   ActionKind = "up"
	DoVerify               ActionKind = "verify"
	DoVolunteer            ActionKind = "volunteer"
	DoWeb                  ActionKind = "web"

	// These commands choose the peer themselves. The first argument is the value of the option.
	DoWithAPI     ActionKind = "--api"
	DoWithCluster ActionKind = "--cluster"
	DoWithDir     ActionKind = "--dir"
	DoWithToken   ActionKind = "--token"
	DoWithdraw    ActionKind = "withdraw"

	// DoConfirmRole repeats a change of a role, and confirms what follows from it.
	DoConfirmRole ActionKind = "confirm-role"

	// DoOtherProgram is a command of another program, such as ipfs. The arguments are the whole command.
	DoOtherProgram ActionKind = "other-program"
)

// actionFlags has the flags that advice passes to With, and says whether each takes a value.
var actionFlags = map[ActionKind]map[string]bool{
	DoAdd:             {"-r": false, "--to": true},
	DoAuditReport:     {"--html": false},
	DoStewardClaim:    {"--old": true},
	DoClusterNew:      {"--isolated": false},
	DoFollowAdd:       {"--name": true, "--no-secrets": false, "--files": false, "--repin": false, "--repin=false": false},
	DoFollowAccept:    {"--decline": false, "--dry-run": false},
	DoKeyPrint:        {"--confirm": false},
	DoFollowLs:        {"--wide": false},
	DoFollowSyncForce: {"--renews": true},
	DoGet:             {"--all": false, "--disk": true, "--key": true, "-o": true, "--version": true},
	DoInvite:          {"--kubo": false},
	DoListRm:          {"--force": false},
	DoLs:              {"-r": false, "--wide": false},
	DoPinAdd:          {"--name": true, "--owner": true, "--replication": true},
	DoPinDeleted:      {"--restore": true},
	DoPinLs:           {"--removed": false},
	DoPinRestore:      {"--all": false, "--by": true, "--owner": true, "--since": true},
	DoPinRm:           {"--all-versions": false, "--force": false, "--owner": true, "--version": true},
	DoPlan:            {"--if": true},
	DoRelay:           {"--help": false},
	DoShare:           {"--latest": false},
	DoStatePublish:    {"--stop": false},
	DoStatus:          {"--filter": true},
	DoTokenAdd:        {"--dav": false, "--owner": true, "--psa": false, "--quota": true, "--scope": true},
	DoVolunteer:       {"--give": true},
	DoWithdraw:        {"--copies": false, "--undo": false},
}
