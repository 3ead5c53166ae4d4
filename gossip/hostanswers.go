package gossip

import (
	"bytes"
	"errors"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
)

// This file decides what a peer without a cluster does with the answers of the hosts. It is pure.

// Obstacle is a reason for which a peer neither joins nor founds a cluster.
type Obstacle struct {
	Host   string // for whom the peer waits
	Reason string
	Advice string
}

// hostAnswer is the answer to a SecretRequest at one address. If the request has failed, sighting.err
// has the error.
type hostAnswer struct {
	sighting
	isSelf bool
	state  identity.SecretState
	invite *identity.Invite
}

func (a hostAnswer) obstacle(reason, advice string) Obstacle {
	return Obstacle{a.String(), reason, advice}
}

func (a hostAnswer) hasNoCluster() bool { return a.state == noCluster || a.state == otherFirst }

// agreedInvite returns the invite with which to join, or what forbids joining. Both are nil if
// nobody has sent an invite. Silence and answers without a proof stop no join.
func agreedInvite(answers []hostAnswer) (*identity.Invite, []Obstacle) {
	var first hostAnswer
	var vetoes []Obstacle
	for _, a := range answers {
		switch {
		case a.state == identity.SecretClosed:
			vetoes = append(vetoes, a.obstacle("the secret is closed there, or one of the two hosts was evicted",
				"ask an admin for a new secret. Remove evicted hosts from the setting peers. An evicted host can return only with another name or key seed"))
		case a.state == keyInUse:
			vetoes = append(vetoes, a.obstacle("another running computer has the key of this one",
				"give each host its own name. If this host replaces the other one, stop that"))
		case a.invite == nil:
		case first.invite == nil:
			first = a
		case a.invite.Cluster != first.invite.Cluster:
			vetoes = append(vetoes, a.obstacle("it is in another cluster than "+first.String(),
				"find out which cluster is yours, and list only its hosts in the setting peers"))
		case !haveSameHistory(a.invite, first.invite):
			vetoes = append(vetoes, a.obstacle("it knows another history of the cluster than "+first.String(),
				"wait until these hosts are in sync. If one of them was evicted, remove it from the setting peers"))
		}
	}

	if len(vetoes) > 0 {
		return nil, vetoes
	}
	return first.invite, nil
}

// haveSameHistory reports whether two invites have the same rendezvous key, stewards and snapshot. A
// newcomer cannot verify these.
func haveSameHistory(a, b *identity.Invite) bool {
	return a.RendezvousKey == b.RendezvousKey && slices.Equal(a.Stewards, b.Stewards) && bytes.Equal(a.Snapshot, b.Snapshot)
}

// firstHost returns the peer that may found the cluster, or "" if none was reached. That is the peer
// at the first name in Config.Hosts. If that name leads to several peers, it is the one with the
// lowest ID.
func firstHost(answers []hostAnswer) (first peer.ID) {
	for _, a := range answers {
		isLower := first == "" || a.peer.ID < first
		if a.host == answers[0].host && a.peer.ID != "" && isLower {
			first = a.peer.ID
		}
	}
	return first
}

// obstaclesToFounding returns nothing if this peer is the first host, and all others have said that they
// have no cluster. The answers are in the order of the hosts.
func obstaclesToFounding(self peer.ID, answers []hostAnswer) (out []Obstacle) {
	first := firstHost(answers)
	for _, a := range answers {
		same := answers[slices.IndexFunc(answers, func(b hostAnswer) bool { return b.peer.ID == a.peer.ID })]
		switch {
		case errors.Is(a.err, errOtherSecret):
			out = append(out, a.obstacle(a.err.Error(), "give all hosts the same secret"))
		case a.err != nil:
			out = append(out, a.obstacle(a.err.Error(), "start all hosts in the setting peers, and check their names and ports"))
		case same.host != a.host:
			out = append(out, a.obstacle("it is the same member as "+same.String(), "give each host its own name, port and directory, and list it once"))
		case a.isSelf:
		case a.state == identity.SecretUnopened:
			out = append(out, a.obstacle("it has a cluster in which no admin has opened this secret yet",
				"if that lasts, ask an admin there to open the secret"))
		case !a.hasNoCluster():
			out = append(out, a.obstacle("its answer is from a newer version of pinfold", "update pinfold on this host"))
		case a.peer.ID == first:
			out = append(out, a.obstacle("it is the first host, and founds the cluster once all others have answered it",
				"if that lasts, read the log of the first host"))
		case first == self && a.state == otherFirst:
			out = append(out, a.obstacle("it has not found this computer at its first host yet", "if that lasts, check that all hosts have the same list in the setting peers"))
		}
	}
	return out
}

// findsOnlyItself reports whether all listed hosts have led to this peer, and none is localhost.
// Other peers may still exist, because DNS can leave out the hosts that are offline.
func findsOnlyItself(answers []hostAnswer) bool {
	return !slices.ContainsFunc(answers, func(a hostAnswer) bool { return !a.isSelf || isLocalhost(a.host) })
}

var (
	noOtherHost = Obstacle{"another host", "the list leads only to this computer, and the others may have a cluster",
		"start the other hosts, and list each of them in the setting peers. To found a cluster alone, start once with localhost as the only one"}
	noMemberFound = Obstacle{"a member with the same secret", "a secret alone founds no cluster",
		"name the hosts in the setting peers. If there is no cluster yet, one of you starts once with localhost as the only one"}
)
