package privacy

import (
	"context"
	"maps"
	"slices"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/pinset"
)

// A replacement has nothing that its version has not had. So it reveals nothing to those who have opened that, and must
// open for them, or a withdrawal of one file would take all others from them.

// readersAgain returns for whom a replacement is encrypted, and those for whom it cannot be. before has the version's
// readers by the IDs of their keys. known has the public keys that this computer knows, with its own first.
func readersAgain(before map[string]peer.ID, known []private.Recipient, removed []peer.ID) (readers []private.Recipient, lost []peer.ID) {
	own := known[0]
	readers = []private.Recipient{own}
	for _, id := range slices.Sorted(maps.Keys(before)) {
		i := slices.IndexFunc(known, func(r private.Recipient) bool { return private.KeyID(r.Key) == id })
		switch reader := before[id]; {
		case i == 0, slices.Contains(removed, reader):
		case i < 0:
			lost = append(lost, reader)
		default:
			readers = append(readers, private.Recipient{Peer: reader, Key: known[i].Key})
		}
	}
	return readers, lost
}

// readersOf is readersAgain for a version that this user has signed.
func (s *Service) readersOf(v pinset.Pin, signed private.Signed) (readers []private.Recipient, lost []peer.ID, _ error) {
	stored, err := s.store.load(v.ID())
	if err != nil {
		return nil, nil, err
	}

	var known []private.Recipient
	for _, key := range s.keys.All() {
		known = append(known, private.Recipient{Peer: s.keys.member.ID(), Key: key.Public})
	}
	known = append(known, stored.Readers...)
	for _, id := range signed.Readers {
		last, _ := s.members.Authority().LastRecord(id) // there is none for a member of an earlier cluster
		known = append(known, private.Recipient{Peer: id, Key: last.ReadingKey()})
	}

	readers, lost = readersAgain(signed.Readers, known, stored.Removed)
	return readers, lost, nil
}

// KeysLostIn implements cluster.Privacy.
func (s *Service) KeysLostIn(ctx context.Context, v pinset.Pin) (names []string, _ error) {
	signed, err := s.open(ctx, v, item.Owner)
	if err != nil {
		return nil, err
	}
	_, lost, err := s.readersOf(v, signed)
	for _, id := range lost {
		names = append(names, s.members.LastNameOf(id))
	}
	return names, err
}

// Without implements cluster.Privacy. The result has the signed date of the old version.
func (s *Service) Without(ctx context.Context, old pinset.Pin, paths []string) (dir files.Directory, keys []string, end func(), err error) {
	signed, err := s.open(ctx, old, item.Owner)
	if err != nil {
		return nil, nil, nil, err
	}
	readers, _, err := s.readersOf(old, signed) // the withdrawal has asked about the others
	if err != nil {
		return nil, nil, nil, err
	}

	known := map[private.Sum]private.Piece{}
	if err := s.cfg.Items.Pieces(ctx, old.CID, signed, func(p private.Piece) { known[p.Sum] = p }); err != nil {
		return nil, nil, nil, err
	}
	name, tree, err := s.cfg.Items.PrivateWithout(ctx, old.CID, signed, paths)
	if err != nil {
		return nil, nil, nil, err
	}

	folder := private.Encrypt(ctx, name, tree, private.Options{
		Find: func(sum private.Sum) (private.Piece, bool) { return known[sum], known[sum].Object != cid.Undef },
		Made: func(private.Piece) {},
		Marks: func() private.Marks {
			return private.Marks{Changed: without(signed.Changed, paths), Unreadable: without(signed.Unreadable, paths)}
		},
		Index: func(lines []byte, marks private.Marks) ([]byte, error) {
			return private.SealIndex(s.keys.member, signed.Name, signed.Time, readers, lines, marks)
		},
	})
	return folder, keyIDs(readers), folder.End, nil
}

// without returns those of some paths that are not at or below a withdrawn one.
func without(paths, withdrawn []string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		return slices.ContainsFunc(withdrawn, func(top string) bool { return pinset.Withdrawal{Path: top}.Covers(path) })
	})
}
