package listname

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/boxo/ipns"
	"github.com/ipfs/boxo/path"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/pinset"
)

const (
	day = 24 * time.Hour
	ask = '?' // in place of a name: a person must decide
)

// list describes a published list. Names are letters, and the first admin is the steward.
type list struct {
	admins  string
	days    int // age
	cluster string
}

// world has the records and blocks of the peers a to d, whose IDs are in that order.
type world struct {
	t       *testing.T
	now     time.Time
	keys    []crypto.PrivKey
	seq     uint64
	records sync.Map
	blocks  map[cid.Cid][]byte
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newWorld(t *testing.T, lists map[rune]list) *world {
	w := &world{t: t, now: time.Now().Truncate(time.Second), blocks: map[cid.Cid][]byte{}}
	for _, seed := range "abcd" {
		key, _, err := crypto.GenerateEd25519Key(strings.NewReader(strings.Repeat(string(seed), 32)))
		w.keys = append(w.keys, must(key, err))
	}
	slices.SortFunc(w.keys, func(a, b crypto.PrivKey) int {
		return cmp.Compare(must(peer.IDFromPrivateKey(a)), must(peer.IDFromPrivateKey(b)))
	})

	for name, l := range lists {
		w.publish(name, l)
	}
	return w
}

func (w *world) id(name rune) peer.ID { return must(peer.IDFromPrivateKey(w.keys[name-'a'])) }

func (w *world) publish(name rune, l list) cid.Cid {
	about := exportdag.About{Steward: w.id(rune(l.admins[0]))}
	for _, admin := range l.admins {
		about.Admins = append(about.Admins, w.id(admin))
	}

	head := pinset.Export{Cluster: cmp.Or(l.cluster, "ours"), By: w.id(name), At: w.now.AddDate(0, 0, -l.days)}
	lines := func(yield func([]byte, error) bool) { _ = yield(json.Marshal(head)) && yield([]byte("{}"), nil) }
	root := must(exportdag.Write(lines, about, "", func(b blocks.Block) error {
		w.blocks[b.Cid()] = b.RawData()
		return nil
	}))

	w.seq++
	previous, _ := w.NameRecord(w.t.Context(), ipns.NameFromPeer(w.id(name))) // nil for the first list
	record := must(ipns.NewRecord(w.keys[name-'a'], path.FromCid(root), w.seq, w.now.Add(day), 0, WithEarlier(previous)))
	w.records.Store(w.id(name), must(ipns.MarshalRecord(record)))
	return root
}

func (w *world) NameRecord(_ context.Context, name ipns.Name) ([]byte, error) {
	if record, ok := w.records.Load(name.Peer()); ok {
		return record.([]byte), nil
	}
	return nil, pinset.NotFound("no record")
}

func (w *world) PutNameRecord(_ context.Context, name ipns.Name, record []byte) error {
	w.records.Store(name.Peer(), record)
	return nil
}

func (w *world) resolver() Resolver {
	return Resolver{Names: w, Now: func() time.Time { return w.now }, Get: func(_ context.Context, k cid.Cid) ([]byte, error) {
		if data, ok := w.blocks[k]; ok {
			return data, nil
		}
		return nil, pinset.NotFound("no block")
	}}
}

func (w *world) reader(name rune) *Saved { return &Saved{Address: Of(w.id(name))} }

// follows checks whose list a reader follows, and saves what it has learned.
func (w *world) follows(reader *Saved, want rune) {
	w.t.Helper()
	found, err := w.resolver().Resolve(w.t.Context(), *reader)
	if want == ask {
		if pinset.KindOf(err) != pinset.KindConflict {
			w.t.Fatalf("got %s, %v; want a question", found.Publisher, err)
		}
		return
	}

	if err != nil || found.Publisher != w.id(want) {
		w.t.Fatalf("got %s, %v; want %c", found.Publisher, err, want)
	}
	*reader = Saved{}
	must(0, json.Unmarshal(must(json.Marshal(found.Saved)), reader))
}

func TestWhoseListAReaderFollows(t *testing.T) {
	type lists = map[rune]list
	l := func(admins string, days int) list { return list{admins: admins, days: days} }
	for _, c := range []struct {
		name  string
		given rune
		lists lists
		want  rune
	}{
		{"all is well", 'a', lists{'a': l("abc", 0), 'b': l("abc", 0)}, 'a'},
		{"somebody has passed on an admin's name", 'b', lists{'a': l("abc", 0), 'b': l("abc", 0)}, 'a'},
		{"the steward is dead", 'a', lists{'a': l("abc", 9), 'b': l("abc", 1), 'c': l("abc", 0)}, 'b'},
		{"an evicted admin goes on", 'a', lists{'a': l("ac", 0), 'b': l("b", 0)}, 'a'},
		{"and then the steward dies", 'a', lists{'a': l("ac", 9), 'b': l("b", 0), 'c': l("ac", 0)}, 'c'},
		{"an admin founds another cluster", 'a', lists{'a': l("abc", 9), 'b': {"b", 0, "other"}, 'c': l("abc", 0)}, 'c'},
		{"a handover", 'a', lists{'a': l("ba", 400), 'b': l("b", 0)}, 'b'},
		{"the evicted founder goes on; a volunteer", 'b', lists{'a': l("a", 0), 'b': l("b", 0)}, 'b'},
		{"everybody was replaced", 'a', lists{'a': l("ab", 9000), 'b': l("bc", 5000), 'c': l("cd", 900), 'd': l("d", 0)}, 'd'},
		{"the steward is dead; an evicted admin has stopped", 'a', lists{'a': l("abc", 99), 'b': l("cb", 9), 'c': l("c", 0)}, 'c'},
		{"the steward is dead; an evicted admin goes on", 'a', lists{'a': l("abc", 99), 'b': l("cb", 0), 'c': l("c", 0)}, ask},
		{"and the one who has evicted it is away", 'a', lists{'a': l("abc", 99), 'b': l("cb", 0), 'c': l("c", 9)}, ask},
		{"all are dead", 'a', lists{'a': l("ab", 99), 'b': l("ab", 50)}, 'b'},
		{"not solved: the evicted founder goes on; a newcomer", 'a', lists{'a': l("a", 0), 'b': l("b", 0)}, 'a'},
		{"the steward had stopped before it appointed this admin", 'b', lists{'a': l("a", 99), 'b': l("ab", 0)}, 'b'},
		{"the new steward has not published since the handover", 'a', lists{'a': l("ba", 0), 'b': l("ab", 1)}, 'a'},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, c.lists)
			w.follows(w.reader(c.given), c.want)
		})
	}
}

func TestReturningStewardWins(t *testing.T) {
	w := newWorld(t, map[rune]list{'a': {admins: "ab", days: 9}, 'b': {admins: "b"}})
	reader := w.reader('a')
	w.follows(reader, 'b')

	w.publish('a', list{admins: "a"})
	w.follows(reader, 'a')
}

func TestEvictedAdminTakesNobodyAlong(t *testing.T) {
	w := newWorld(t, map[rune]list{'b': {admins: "ab"}})
	early, late := w.reader('b'), w.reader('b')
	w.follows(early, 'b')
	w.publish('a', list{admins: "ab"})
	w.follows(late, 'a')

	w.publish('b', list{admins: "b", cluster: "other"})
	w.follows(early, ask)
	w.follows(late, 'a')
}

func TestOldRecordBringsNoAdminBack(t *testing.T) {
	w := newWorld(t, map[rune]list{'a': {admins: "ab", days: 9}, 'b': {admins: "ab"}})
	old, _ := w.records.Load(w.id('a'))
	w.publish('a', list{admins: "a"})
	reader := w.reader('a')
	w.follows(reader, 'a')

	w.records.Store(w.id('a'), old)
	w.follows(reader, 'a')
}

func TestReaderKeepsTheWayAlive(t *testing.T) {
	w := newWorld(t, map[rune]list{'a': {admins: "ba", days: 400}, 'b': {admins: "b"}})
	reader := w.reader('a')
	w.follows(reader, 'b')

	w.records.Clear()
	w.follows(reader, 'b')
	must(0, w.resolver().Announce(t.Context(), *reader))
	w.follows(w.reader('a'), 'b')
}

func TestAdminStandsInForAListFromTheFuture(t *testing.T) {
	w := newWorld(t, map[rune]list{'a': {admins: "ab", days: -999}})
	reader := w.reader('a')
	w.follows(reader, 'a')

	w.now = w.now.Add(4 * day)
	w.publish('b', list{admins: "ab"})
	w.follows(reader, 'b')
}

func TestAdminStandsInForAListThatNobodyHas(t *testing.T) {
	w := newWorld(t, map[rune]list{'a': {admins: "ab", days: 1}})
	reader := w.reader('a')
	w.follows(reader, 'a')

	delete(w.blocks, w.publish('a', list{admins: "ab"}))
	if _, err := w.resolver().Resolve(t.Context(), *reader); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("got %v, want the reason why the newest list cannot be read", err)
	}

	w.now = w.now.Add(4 * day)
	w.publish('b', list{admins: "ab"})
	w.follows(reader, 'b')
}

// The newest list may have reached no volunteer yet. An archive must still be rebuilt from an earlier one.
func TestNameLeadsToTheNewestListThatSurvives(t *testing.T) {
	w := newWorld(t, nil)
	var roots []cid.Cid
	for age := 40; age > 0; age-- {
		roots = append(roots, w.publish('a', list{admins: "a", days: age}))
	}
	slices.Reverse(roots)

	r := w.resolver()
	r.Fetch = func(_ context.Context, root cid.Cid) error {
		if root == roots[2] {
			return pinset.NotFound("only its root block is left")
		}
		return nil
	}
	for lost, want := range []int{0, 1, 3, 3, 4} {
		if found, err := r.Resolve(t.Context(), *w.reader('a')); err != nil || found.Root != roots[want] {
			t.Errorf("without %d lists: the one of %s, %v", lost, found.At, err)
		}
		delete(w.blocks, roots[lost])
	}
}
