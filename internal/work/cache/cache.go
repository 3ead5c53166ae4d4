// Package cache has caches on golang-lru, and the types for fields that hold one. With the library's own types
// there, Go would compile their methods again in every package that sees the struct.
package cache

// LRU is an lru.Cache or a simplelru.LRU.
type LRU[K comparable, V any] interface {
	Get(K) (V, bool)
	Add(K, V) (hasEvicted bool)
	Purge()
}

// Ordered is an LRU whose user also removes entries.
type Ordered[K comparable, V any] interface {
	LRU[K, V]
	Len() int
	Remove(K) bool
	GetOldest() (K, V, bool)
	RemoveOldest() (K, V, bool)
}
