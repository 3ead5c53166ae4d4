// Package peers contains only tests. They run whole peers in one process, mostly in virtual
// time, and use them through the REST API. Each file is named after its subject. Package
// daemontest has the rig.
package peers
