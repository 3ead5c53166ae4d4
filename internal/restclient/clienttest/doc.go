// Package clienttest helps tests to pin data through the REST API.
//
// Other modules must not rely on this package. It can change with any version.
package clienttest
