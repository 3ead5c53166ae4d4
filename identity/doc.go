// Package identity proves which peers belong to a cluster and what they may do. It
// contains keys, the rendezvous key, invites, signed member records, roles, the policy,
// and the API tokens of a daemon.
//
// Member records, the policy, roles and removals are entries of the replicated state,
// under the keys /m/, /c/, /x/ and /o/. An Authority is computed from these entries. Before a
// peer accepts a block of changes, Authority.Check decides whether the block's author was
// allowed to make them. All peers come to the same result, because it depends only on the
// block and its ancestors.
//
// An author chooses its ancestors, so that check cannot end a right. The Authority therefore
// counts an entry only while its author has the right, or while the steward's charter keeps the
// entry. Each peer stores the Succession of the stewards that it obeys.
//
// Every signed value has exactly one encoding. Signatures are libp2p signed envelopes
// that name the cluster and the kind of value, so a signature cannot be reused elsewhere.
// RendezvousKeys do not appear in logs, and files with rendezvous keys have mode 0600.
//
// Other modules must not rely on this package. It can change with any version.
// To run a peer in your program, use package inprocess.
package identity
