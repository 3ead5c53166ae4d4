package gossip

import (
	"bytes"
	"testing"
	"time"

	"github.com/ipfs/boxo/ipns"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/record"

	"github.com/pinfold/pinfold/identity"
)

func TestPublishedAddressesAreForMembersOnly(t *testing.T) {
	rendezvous, err := identity.NewRendezvousKey()
	if err != nil {
		t.Fatal(err)
	}

	today := time.Now()
	n, err := newDailyName(rendezvous, today)
	if err != nil {
		t.Fatal(err)
	}

	addrs := [][]byte{[]byte("first address"), bytes.Repeat([]byte("x"), maxPublished), []byte("left out")}
	raw, err := n.encode(addrs, 7)
	if err != nil {
		t.Fatal(err)
	}
	if err := (ipns.Validator{}).Validate(string(n.RoutingKey()), raw); err != nil {
		t.Errorf("the DHT would refuse the record: %v", err)
	}
	if bytes.Contains(raw, addrs[0]) {
		t.Error("the record contains a readable address")
	}

	got, seq, err := n.decode(raw)
	if err != nil {
		t.Fatal(err)
	}
	if seq != 7 {
		t.Errorf("sequence number = %d, want 7", seq)
	}
	if len(got) != 1 || !bytes.Equal(got[0], addrs[0]) {
		t.Errorf("addresses = %q, want only %q", got, addrs[0])
	}

	other, err := newDailyName(rendezvous, today.Add(24*time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	if other.Equal(n.Name) {
		t.Error("the name is the same on the next day")
	}
	if _, _, err := other.decode(raw); err == nil {
		t.Error("accepted the record of another name")
	}
}

func TestMissingAddressesArePublishedAgain(t *testing.T) {
	record := func(key identity.Key, seq uint64) []byte {
		envelope, err := record.Seal(&peer.PeerRecord{PeerID: key.ID(), Seq: seq}, key.Private())
		if err != nil {
			t.Fatal(err)
		}
		raw, err := envelope.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}

	c := &testCluster{}
	me, other := c.key(), c.key()
	own := record(me, 2)
	full := bytes.Repeat([]byte("x"), maxPublished)
	for name, tc := range map[string]struct {
		addrs [][]byte
		want  bool
	}{
		"nothing published":     {nil, false},
		"overwritten":           {[][]byte{record(other, 3)}, false},
		"published":             {[][]byte{record(other, 3), own}, true},
		"moved since then":      {[][]byte{record(me, 1)}, false},
		"no space left":         {[][]byte{full}, true},
		"full, but out of date": {[][]byte{full, record(me, 1)}, false},
	} {
		if got := isPublished(tc.addrs, own); got != tc.want {
			t.Errorf("%s: isPublished = %t, want %t", name, got, tc.want)
		}
	}
}
