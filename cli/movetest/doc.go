// Package movetest tests that peers at home find each other again after their addresses
// have changed or they were offline. The tests need Linux, root, iproute2 and nftables.
package movetest
