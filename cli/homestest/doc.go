// Package homestest tests that peers behind different kinds of routers connect. The tests
// need Linux, root, iproute2 and nftables.
package homestest
