package identity

// Past is the replicated state as another peer knew it. Implementations are safe for concurrent use.
type Past interface {
	// Authority returns the members and the policy. It fails if they cannot be rebuilt, which can
	// end when further deltas arrive.
	Authority() (*Authority, error)

	// Value returns the value of a key whose present one the peer did not know. It is nil if the peer had none,
	// or may have had none. hasHistory is false if the present value has replaced no other, so that no Past has one.
	Value(key string) (value []byte, hasHistory bool)
}
