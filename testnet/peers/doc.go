// Package peers contains only tests. They run whole peers in one process, mostly in virtual
// time, and use them through the REST API. Each file is named after its subject. Package
// daemontest has the rig.
//
// Other modules must not rely on this package. It can change with any version.
package peers
