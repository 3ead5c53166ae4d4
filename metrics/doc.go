// Package metrics exports metrics of this peer to Prometheus. The components in internal/daemon/components.go
// define most of them.
//
// A label must never have many different values, even if clients send unusual requests,
// because Prometheus stores a time series for each of them.
//
// Other modules must not rely on this package. It can change with any version.
// To run a peer in your program, use package inprocess.
package metrics
