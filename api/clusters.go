package api

import "github.com/pinfold/pinfold/pinset"

// The endpoints for the clusters that run in one program. They all need the scope admin,
// because a token belongs to one cluster, and only the owner of the computer may see the others.
var (
	ListClusters = Endpoint[None, []Cluster]{Method: "GET", Path: "/clusters", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "List the clusters of this computer."}
	StartClusters = Endpoint[None, []Cluster]{Method: "POST", Path: "/clusters/start", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Start the clusters of this computer that do not run, and list all clusters."}
	CreateCluster = Endpoint[Body[NewCluster], Joined]{Method: "POST", Path: "/clusters", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Create a cluster. At the first start it replaces the current one, and pinfold then restarts. Otherwise the program runs it next to the others."}
	RenameCluster = Endpoint[Rename, None]{Method: "POST", Path: "/clusters/rename", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Change the name that a cluster has on this computer."}
	DefaultCluster = Endpoint[ByCluster, None]{Method: "POST", Path: "/clusters/default", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Choose the cluster that commands use without --cluster."}
	ClusterLogin = Endpoint[ByCluster, []string]{Method: "POST", Path: "/clusters/login", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Create login links with which one browser can open the web page of a cluster of this computer."}
)

// ByCluster selects one of the clusters of a computer.
type ByCluster struct {
	Cluster string `query:"cluster" required:"true"` // name or ID of the cluster
}

// NewCluster is the body of CreateCluster. At most one of Public, Isolated and Volunteer may be set.
type NewCluster struct {
	Name      string            `json:"name"`                // may be empty for a volunteer
	Public    bool              `json:"public,omitempty"`    // everyone on the Internet may fetch the files
	Isolated  bool              `json:"isolated,omitempty"`  // keep CIDs and data among the members
	Volunteer string            `json:"volunteer,omitempty"` // /ipns/NAME of a published list, of which the cluster keeps a part
	Only      []string          `json:"only,omitempty"`      // for a volunteer: keep only these items, such as maps/* or list:art
	Nickname  string            `json:"nickname,omitempty"`  // for a volunteer: name that the members of the archive see
	Settings  map[string]string `json:"settings,omitempty"`  // settings of the peer, such as "name" and "give"; "ipfs.node" can only be "kubo"
}

// Rename contains the parameters of RenameCluster.
type Rename struct {
	ByCluster
	Name string `query:"name" required:"true"` // the new name
}

// Cluster describes one of the clusters of a computer. Members, Pins and Used are 0 while
// it does not run.
type Cluster struct {
	Name        string `json:"name"` // name on this computer
	ID          string `json:"id"`
	Directory   string `json:"directory"`
	Default     bool   `json:"default"` // commands use it without --cluster
	Current     bool   `json:"current"` // its peer has answered this request
	Running     bool   `json:"running"`
	State       string `json:"state"`           // "stopped", "starting", "failed", or the verdict in GET /overview
	Title       string `json:"title,omitempty"` // the verdict for people
	Error       string `json:"error,omitempty"` // why it has failed
	pinset.Todo        // what to do about the error
	Members     int    `json:"members"`
	Pins        uint64 `json:"pins"`
	Used        uint64 `json:"used"`  // bytes that this computer holds for it
	Lends       uint64 `json:"lends"` // bytes that this computer lends to it

	Isolated  bool `json:"isolated,omitempty"`  // it keeps its CIDs and data among its members
	Volunteer bool `json:"volunteer,omitempty"` // this computer keeps a part of a public cluster in it; known only while it runs

	// FirstStart means that pinfold has created the cluster without asking, and that nobody has used
	// it yet. It is known only for the current cluster.
	FirstStart bool `json:"first_start,omitempty"`
}
