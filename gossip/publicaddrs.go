package gossip

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ipfs/boxo/ipns"
	"github.com/ipfs/boxo/path"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Members whose addresses have changed find each other again through the public IPFS
// network. The cluster publishes an IPNS record there, under a different name each day.
// The key of the name is derived from the newest rendezvous key and the date. The record
// contains the encrypted addresses of members.

const (
	maxPublished    = 6 << 10       // maximum size of the published addresses in bytes, because an IPNS record has at most 10 KiB
	publishInterval = 6 * time.Hour // time after which this peer publishes its addresses again; must divide 24 hours evenly

	// addrsLifetime is how long published addresses are valid. It must cover two days, because
	// readPublishedAddrs falls back to yesterday's record.
	addrsLifetime = 48 * time.Hour

	lookupTimeout = time.Minute
	minLookup     = 4 * time.Second // minimum time between two lookups; members that start together often need a second one
	maxLookup     = 15 * time.Minute

	metadataKey = "addresses" // name of the field of the IPNS record that contains the addresses
)

// dailyName is the IPNS name under which the members publish their addresses on one day.
type dailyName struct {
	ipns.Name
	sign crypto.PrivKey
	seal cipher.AEAD // encrypts the addresses
}

func newDailyName(rendezvous identity.RendezvousKey, day time.Time) (n dailyName, err error) {
	n.sign, _, err = crypto.KeyPairFromStdKey(new(ed25519.NewKeyFromSeed(rendezvous.AddressKey("sign", day))))
	if err != nil {
		return n, err
	}

	id, err := peer.IDFromPrivateKey(n.sign)
	if err != nil {
		return n, err
	}

	n.Name = ipns.NameFromPeer(id)
	block, err := aes.NewCipher(rendezvous.AddressKey("encrypt", day))
	if err != nil {
		return n, err
	}

	n.seal, err = cipher.NewGCMWithRandomNonce(block)
	return n, err
}

// encode returns an IPNS record with as many of the signed peer records as fit.
func (n dailyName) encode(addrs [][]byte, seq uint64) ([]byte, error) {
	size := 0
	for i, b := range addrs {
		size += len(b)
		if size > maxPublished {
			addrs = addrs[:i]
			break
		}
	}

	text, err := cbor.Marshal(addrs)
	if err != nil {
		return nil, err
	}

	empty, err := path.NewPath("/ipfs/bafkqaaa") // an IPNS record must have a path; nobody reads this one
	if err != nil {
		return nil, err
	}

	r, err := ipns.NewRecord(n.sign, empty, seq, time.Now().Add(addrsLifetime), time.Minute,
		ipns.WithV1Compatibility(false), ipns.WithMetadata(map[string]any{metadataKey: n.seal.Seal(nil, nil, text, nil)}))
	if err != nil {
		return nil, err
	}
	return ipns.MarshalRecord(r)
}

// decode returns the signed peer records in an IPNS record, and its sequence number.
func (n dailyName) decode(raw []byte) (addrs [][]byte, seq uint64, err error) {
	r, err := ipns.UnmarshalRecord(raw)
	if err != nil {
		return nil, 0, err
	}
	if err := ipns.ValidateWithName(r, n.Name); err != nil {
		return nil, 0, err
	}
	if seq, err = r.Sequence(); err != nil {
		return nil, 0, err
	}

	field, err := r.Metadata(metadataKey)
	if err != nil {
		return nil, seq, err
	}

	sealed, err := field.AsBytes()
	if err != nil {
		return nil, seq, err
	}

	text, err := n.seal.Open(nil, nil, sealed, nil)
	if err != nil {
		return nil, seq, err
	}
	return addrs, seq, cbor.Unmarshal(text, &addrs)
}

// findMembers publishes this peer's addresses when they have changed, and at least every
// six hours. It looks for new addresses of the members while one of them cannot be
// reached.
func (n *Network) findMembers(ctx context.Context) {
	if n.public == nil {
		return
	}
	// tried is what this peer had to publish at its last lookup. published is what a lookup has last
	// found in the IPNS record.
	var tried, published publication
	var next time.Time
	backoff := wait.Backoff{First: minLookup, Max: maxLookup}
	lookups := 0
	for wait.Sleep(ctx, jitter(minLookup*5/4)) == nil {
		own := n.publicationUnder(n.cfg.RendezvousKeys.Newest())
		publish := own != published && n.deps.Authority().IsMember(n.ID()) // a joining peer does not know all members, so it would remove the addresses of others
		misses := n.missesSomebody()
		if own != tried || !publish && !misses {
			backoff.Reset()
		}
		if !publish && !misses || own == tried && time.Now().Before(next) {
			continue
		}

		tried = own
		found, err := n.exchangePublicAddrs(ctx, publish, own)
		if err != nil {
			n.log.Debug("cannot exchange addresses through the public IPFS network", "err", err)
		}
		if found {
			published = own
		}
		if misses {
			n.findSleepers(ctx, lookups)
			lookups++
		}
		next = time.Now().Add(backoff.Next())
	}
}

type publication struct {
	addrs       string    // this peer's signed peer record
	periodStart time.Time // start of the current publishInterval
	rendezvous  identity.RendezvousKey
}

func (n *Network) publicationUnder(key identity.RendezvousKey) publication {
	return publication{string(n.signedAddrs(n.ID())), time.Now().UTC().Truncate(publishInterval), key}
}

// exchangePublicAddrs reads the IPNS record, and stores the addresses in it. It reports whether the
// record contains this peer's current addresses. If it does not and publish is true,
// exchangePublicAddrs adds them. The result is then still false, because another member can overwrite
// the record, so the caller must check again later.
func (n *Network) exchangePublicAddrs(ctx context.Context, publish bool, own publication) (found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*lookupTimeout)
	defer cancel()
	addrs, seq, err := readPublishedAddrs(ctx, n.public, own.rendezvous)
	n.storeAddrs(false, addrs...)
	n.dialAbsent(addrs)

	// The sequence number of a record is at least the Unix time at which it was published. A record
	// from before the current period does not count, so that it is renewed.
	found = seq >= uint64(own.periodStart.Unix()) && isPublished(addrs, n.signedAddrs(n.ID()))
	if found || !publish {
		return found, err
	}

	name, err := newDailyName(own.rendezvous, time.Now())
	if err != nil {
		return false, err
	}

	record, err := name.encode(n.addrsToPublish(ctx, own.rendezvous, addrs), max(seq+1, uint64(time.Now().Unix())))
	if err != nil {
		return false, err
	}
	return false, n.public.put(ctx, string(name.RoutingKey()), record)
}

// isPublished reports whether addrs contains the current addresses of this peer. It also
// returns true if the IPNS record has no space left for them.
func isPublished(addrs [][]byte, own []byte) bool {
	this, _, _ := openPeerRecord(own) // cannot fail, because this peer itself has made the record
	size := len(own)
	for _, raw := range addrs {
		if r, _, err := openPeerRecord(raw); err == nil && r.PeerID == this.PeerID {
			return r.Seq >= this.Seq
		}
		size += len(raw)
	}
	return size > maxPublished
}

// readPublishedAddrs returns the signed peer records that members have published today.
// If there are none, it returns those of yesterday.
func readPublishedAddrs(ctx context.Context, network *publicNetwork, rendezvous identity.RendezvousKey) (addrs [][]byte, seq uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for _, day := range []time.Time{time.Now(), time.Now().Add(-24 * time.Hour)} {
		var name dailyName
		if name, err = newDailyName(rendezvous, day); err != nil {
			return nil, 0, err
		}
		var record []byte
		if record, err = network.get(ctx, string(name.RoutingKey())); err == nil {
			return name.decode(record)
		}
	}
	return nil, 0, fmt.Errorf("find the addresses of members: %w", err)
}

func (n *Network) hasLostMember() bool {
	return slices.ContainsFunc(n.Peers(), func(s pinset.PeerState) bool { return !s.Connected && s.Error != "" })
}

// publishedPeers finds members through the public IPFS network.
func publishedPeers(ctx context.Context, network *publicNetwork, rendezvous identity.RendezvousKey) ([]peer.AddrInfo, error) {
	addrs, _, err := readPublishedAddrs(ctx, network, rendezvous)
	var out []peer.AddrInfo
	for _, raw := range addrs {
		if r, _, err := openPeerRecord(raw); err == nil && len(out) < wire.MaxAddresses {
			out = append(out, peer.AddrInfo{ID: r.PeerID, Addrs: r.Addrs})
		}
	}
	if err == nil && len(out) == 0 {
		err = errors.New("no member has published its addresses")
	}
	return out, err
}
