package guard_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/internal/storage/guard/guarddb"
	"github.com/pinfold/pinfold/pinset"
)

func contentOf(text string) guard.Content {
	h := guard.NewHasher()
	must(h.Write([]byte(text)))
	return h.Content()
}

func TestHasherCutsAsAPrivateItemDoes(t *testing.T) {
	data := bytes.Repeat([]byte("0123456"), 3*guard.PieceSize/7)
	for _, size := range []int{0, 1, guard.PieceSize, guard.PieceSize + 1, 2 * guard.PieceSize} {
		h := guard.NewHasher()
		for part := range slices.Chunk(data[:size], 1_000_003) {
			must(h.Write(part))
		}

		want := []guard.Sum{sha256.Sum256(data[:min(size, guard.PieceSize)])}
		if size > guard.PieceSize {
			want = append(want, sha256.Sum256(data[guard.PieceSize:size]))
		}
		if got := h.Content(); got.Sum != sha256.Sum256(data[:size]) || !slices.Equal(got.Pieces, want) {
			t.Errorf("%d bytes: got %x, want the pieces %x", size, got, want)
		}
	}
}

func withdrawal(item pinset.ItemID, name, text string) pinset.Withdrawal {
	w := pinset.Withdrawal{ID: name, Item: pinset.ItemKey{ID: item}, Name: name, Path: "gone"}
	w.Files = []pinset.Fingerprint{w.FingerprintOf(contentOf(text).Content)}
	return w
}

func TestJudge(t *testing.T) {
	const home, papers, album = 1, 2, 3
	known := guarddb.In(t.TempDir())
	for id, text := range map[pinset.ItemID]string{home: "photo", papers: "will"} {
		l := guard.Lesson{Item: guard.Item{ID: id, Name: text + "s"}}
		l.AddFile(contentOf(text).Size, contentOf(text).Pieces)
		if err := known.Learn(l); err != nil {
			t.Fatal(err)
		}
	}

	own, other := withdrawal(album, "Album", "tax"), withdrawal(9, "Other", "diary")
	with := func(change func(*guard.Rules)) guard.Rules {
		r := guard.Rules{Item: own.Item, Withdrawn: pinset.Withdrawals{own}, Shared: guard.Shared{Withdrawals: pinset.Withdrawals{own, other}}}
		change(&r)
		return r
	}
	later := with(func(*guard.Rules) {})
	first := with(func(r *guard.Rules) { r.IsFirst = true })
	hers := with(func(r *guard.Rules) { r.IsPrivate = true })
	shared := with(func(r *guard.Rules) { r.IsPrivate, r.Readers, r.Open = true, []string{"bob"}, []pinset.ItemID{home} })
	file := func(text string) guard.Facts { return guard.Facts{Path: "a", Content: contentOf(text)} }
	inHome, atHome := guard.Root{Above: []pinset.ItemID{home}}, guard.Root{At: []pinset.ItemID{home}}

	for name, row := range map[string]struct {
		rules guard.Rules
		root  guard.Root
		facts guard.Facts
		want  guard.Reason
	}{
		"an ordinary file":                       {later, guard.Root{}, file("list"), ""},
		"a key":                                  {later, guard.Root{}, guard.Facts{IsKey: true}, guard.Key},
		"a key, for readers":                     {shared, guard.Root{}, guard.Facts{IsKey: true}, guard.Key},
		"a key, for her alone":                   {hers, guard.Root{}, guard.Facts{IsKey: true}, ""},
		"a copy":                                 {later, guard.Root{}, file("will"), guard.Private},
		"a copy, for readers":                    {shared, guard.Root{}, file("will"), guard.Private},
		"a copy that the readers have":           {shared, guard.Root{}, file("photo"), ""},
		"withdrawn here":                         {later, guard.Root{}, file("tax"), guard.Withdrawn},
		"withdrawn here, for her alone":          {hers, guard.Root{}, file("tax"), guard.Withdrawn},
		"withdrawn elsewhere":                    {later, guard.Root{}, file("diary"), guard.WithdrawnElsewhere},
		"withdrawn elsewhere, for her alone":     {hers, guard.Root{}, file("diary"), ""},
		"in a private place":                     {later, guard.Root{}, guard.Facts{Place: "x", PlacedBy: []pinset.ItemID{papers}}, guard.Private},
		"a new album in a private home":          {first, inHome, file("list"), guard.Private},
		"its next photo":                         {later, inHome, file("photo"), ""},
		"a copy from another item in that album": {later, inHome, file("will"), guard.Private},
		"a file that get has put there":          {later, inHome, guard.Facts{Place: "x", PlacedBy: []pinset.ItemID{home}}, guard.Private},
		"a plain folder that has become private": {later, atHome, file("list"), guard.Private},
	} {
		err := known.Read(func(v guard.View) {
			if got, _ := row.rules.Judge(v, row.root, row.facts); got.Reason != row.want {
				t.Errorf("%s: got %q, want %q", name, got.Reason, row.want)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestRule(t *testing.T) {
	copied, argument := guard.Finding{Reason: guard.Private, Path: "a"}, guard.Finding{Reason: guard.Private}
	disk, vault := guard.Finding{Reason: guard.Mount, Path: "m", IsDisk: true}, guard.Finding{Reason: guard.Mount, Path: "m"}
	first, later, again := guard.Rules{IsFirst: true}, guard.Rules{}, guard.Rules{Answers: guard.Answers{HasSaidPlain: true}}
	plain, yes, no := guard.Reply{IsPlain: true}, guard.Reply{CanAsk: true, Answer: new(true)}, guard.Reply{CanAsk: true, Answer: new(false)}

	for name, row := range map[string]struct {
		rules   guard.Rules
		finding guard.Finding
		reply   guard.Reply
		want    guard.Ruling
	}{
		"a first run asks":                   {first, copied, guard.Reply{}, guard.Asked},
		"a later one never refuses":          {later, copied, guard.Reply{}, guard.KeptBack},
		"but asks a person":                  {later, copied, guard.Reply{CanAsk: true}, guard.Asked},
		"yes":                                {later, copied, yes, guard.Taken},
		"no":                                 {first, copied, no, guard.Declined},
		"the first run with the flag":        {later, copied, plain, guard.Taken},
		"the next one":                       {again, copied, plain, guard.KeptBack},
		"its argument":                       {again, argument, plain, guard.Taken},
		"no yes for a key":                   {first, guard.Finding{Reason: guard.Key}, yes, guard.KeptBack},
		"none for the item's own withdrawal": {first, guard.Finding{Reason: guard.Withdrawn}, plain, guard.Declined},
		"a first add takes a disk":           {first, disk, guard.Reply{}, guard.Taken},
		"a later one does not":               {later, disk, guard.Reply{}, guard.KeptBack},
		"the flag is no yes for a vault":     {first, vault, plain, guard.Asked},
		"--mount is":                         {later, vault, guard.Reply{Mounts: []string{"m"}}, guard.Taken},
		"she alone gets a vault":             {guard.Rules{IsPrivate: true}, vault, guard.Reply{}, guard.Taken},
	} {
		if got := row.rules.Rule(row.finding, row.reply); got != row.want {
			t.Errorf("%s: got the ruling %d, want %d", name, got, row.want)
		}
	}
}

func TestAnswersHoldForTheNextRun(t *testing.T) {
	copied := guard.Finding{Reason: guard.Private, Path: "a", Stamp: "1"}
	changed := guard.Finding{Reason: guard.Private, Path: "a", Stamp: "2"}
	placed := guard.Finding{Reason: guard.Private, Path: "Papers/a", Place: "Papers"}
	placedLater := guard.Finding{Reason: guard.Private, Path: "Papers/b", Place: "Papers"}
	vault := guard.Finding{Reason: guard.Mount, Path: "m"}

	for name, row := range map[string]struct {
		asked, later guard.Finding
		answer       bool
		want         guard.Ruling
	}{
		"yes for a file":          {copied, copied, true, guard.Taken},
		"but not once it changes": {copied, changed, true, guard.KeptBack},
		"yes for a mount":         {vault, vault, true, guard.Taken},
		"no for a place":          {placed, placedLater, false, guard.Declined},
		"yes for its files only":  {placed, placedLater, true, guard.KeptBack},
	} {
		r := guard.Rules{IsFirst: true}
		if _, err := r.Settle([]guard.Finding{row.asked}, guard.Reply{}); !errors.Is(err, pinset.ErrMayBePrivate) {
			t.Errorf("%s: without an answer: %v, want the question", name, err)
		}
		must(r.Settle([]guard.Finding{row.asked}, guard.Reply{Answer: &row.answer}))

		r.IsFirst = false
		if got := r.Rule(row.later, guard.Reply{}); got != row.want {
			t.Errorf("%s: got the ruling %d, want %d", name, got, row.want)
		}
	}
}

func TestFlagDoesNotOverruleHerNo(t *testing.T) {
	copied := guard.Finding{Reason: guard.Private, Path: "a"}
	r := guard.Rules{IsFirst: true}
	must(r.Settle([]guard.Finding{copied}, guard.Reply{Answer: new(false)}))

	r.IsFirst = false
	for canAsk, want := range map[bool]guard.Ruling{false: guard.Declined, true: guard.Asked} {
		if got := r.Rule(copied, guard.Reply{IsPlain: true, CanAsk: canAsk}); got != want {
			t.Errorf("with a terminal %t: got the ruling %d, want %d", canAsk, got, want)
		}
	}
}

func TestNewReaderDoesNotGetAVaultThatSheHadForHerself(t *testing.T) {
	vault := guard.Finding{Reason: guard.Mount, Path: "m"}
	r := guard.Rules{IsPrivate: true}
	must(r.Settle([]guard.Finding{vault}, guard.Reply{}))

	r.Readers, r.HasNewReader = []string{"bob"}, true
	if got := r.Rule(vault, guard.Reply{}); got != guard.KeptBack || len(r.TakenMounts()) > 0 {
		t.Errorf("got the ruling %d and the mounts %q, want neither", got, r.TakenMounts())
	}
}

func TestPrivatePathsOfFormat6AreKnown(t *testing.T) {
	known := guarddb.In(t.TempDir())
	path := guard.Resolved(filepath.Join(t.TempDir(), "Papers"))
	raw := must(json.Marshal([]map[string][]byte{{"path": []byte(path)}}))
	if err := os.WriteFile(known.Format6, raw, 0o600); err != nil {
		t.Fatal(err)
	}

	for range 2 { // the second time, they are in the database
		err := known.Read(func(v guard.View) {
			if items := v.ItemsAbove(filepath.Join(path, "will")); len(items) != 1 || v.Item(items[0]).Name != "Papers" {
				t.Errorf("got the items %v, want Papers", items)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
