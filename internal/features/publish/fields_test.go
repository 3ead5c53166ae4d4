package publish

import (
	"context"
	"iter"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/features/rules"
	"github.com/pinfold/pinfold/pinset"
)

// fill gives each exported field a value other than zero.
func fill(v reflect.Value) {
	switch kind := v.Kind(); {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[cid.Cid]():
		v.Set(reflect.ValueOf(cid.MustParse("bafkqaaa")))
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1, 0)))
	case kind == reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i))
		}
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case kind == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
	case kind == reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
}

// expectFields checks that each field of T is either listed or excluded, and that public agrees.
func expectFields[T any](t *testing.T, public func(T) T, listed, excluded string) {
	t.Helper()
	var full T
	fill(reflect.ValueOf(&full).Elem())
	for field, value := range reflect.ValueOf(public(full)).Fields() {
		isListed := slices.Contains(strings.Fields(listed), field.Name)
		isExcluded := slices.Contains(strings.Fields(excluded), field.Name)
		switch {
		case isListed == isExcluded:
			t.Errorf("may strangers see %T.%s? Exclude it here, or list it here, in fields.go and in docs/protocol.md", full, field.Name)
		case isListed == value.IsZero():
			t.Errorf("%T.%s: listed is %t, but the published value is %v", full, field.Name, isListed, value)
		}
	}
}

func everything[T any](v T) T   { return v }
func nothing[T any](T) (zero T) { return zero }

func TestEveryFieldIsListedOrExcluded(t *testing.T) {
	expectFields(t, publicPin,
		`CID Owner Name Metadata Size Created ExpireAt Item Number Seen Address AlsoAt Resolution Linked Mode Replication
		Tags Priority Salt PlacementKey Split Raid Scale Parts Manifest PartSet Rescued Had Notes`,
		"Include By Origins Gateway Shard Uploaded upload extra")
	expectFields(t, publicNotes,
		"From ReplacedBy Parent Kept Locked Compared Loss Damaged Ends Earlier IPNS Record",
		"LinkName Index Root List Archive Items Digest Manifest Volunteers")
	expectFields(t, publicSource, "Source Keep Hold Every Schedule Options", "Peer StoppedBy Renews Format Fetched Ignored Hidden")
	expectFields(t, publicRule, "Name Smaller Larger Younger Reads Min Max", "")
	expectFields(t, publicPair, "Row Link Field", "")

	expectFields(t, everything[pinset.Resolution], "Folders Target Reading Wrong", "")
	expectFields(t, everything[pinset.Kept], "Have Total Blocks AtLeast", "")
	expectFields(t, everything[follow.Schedule], "Hourly Daily Weekly Monthly Yearly Within", "")

	// The IDs of steward and admins come from the charter. The crossed test looks for members in the blocks.
	expectFields(t, nothing[identity.Record], "",
		"Peer Name Lent InPerDay Region Household Tags Mirrors State Incarnation IPFSPeer Seq Level Replaces IPFSProof OpenNode Version extra")
	expectFields(t, nothing[identity.Policy], "",
		"Writers Min Max Algo FillDays Absent Grace MassRemoval Retention Trash Public AdminsInvite Isolated extra")
}

func TestOnlyPublicRecordsArePublished(t *testing.T) {
	row := pinset.AliasCID("bafkqaaa/a")
	link := pinset.AliasCID("bafkqaaa/b")
	removed := pinset.AliasCID("bafkqaaa/c")
	all := map[string][]byte{}
	want := map[string][]byte{}
	add := func(to ...map[string][]byte) func(pinset.Op, error) {
		return func(op pinset.Op, err error) {
			if err != nil {
				t.Fatal(err)
			}
			for _, records := range to {
				records[op.Key] = op.Value
			}
		}
	}
	add(all, want)(rules.Records.Set("small", rules.Rule{Smaller: 9, Min: 3, Max: 3}))
	add(all, want)(lists.PairRecords.Set("1", lists.PairRecord{Row: row.Bytes(), Link: link.Bytes()}))
	add(all)(lists.PairRecords.Set("2", lists.PairRecord{Row: row.Bytes(), Link: removed.Bytes()}))
	add(all)(pinset.RecordKind[string]("other").Set("a", "b"))
	add(all)(follow.Records.Set("a", follow.Definition{Options: map[string]string{"raid": "2+1", "origins": "x", "user-allocations": "x"}}))
	add(want)(follow.Records.Set("a", follow.Definition{Options: map[string]string{"raid": "2+1"}}))

	view := publicView{func(context.Context, pinset.PinQuery) iter.Seq2[pinset.Pin, error] {
		return func(yield func(pinset.Pin, error) bool) {
			if yield(pinset.Pin{CID: row, Owner: "list:art"}, nil) {
				yield(pinset.Pin{CID: link, Owner: "list:art"}, nil)
			}
		}
	}}
	if got, err := view.Records(t.Context(), all); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestOnlyThePublishedListLacksPrivateFields(t *testing.T) {
	p := clustertest.New(t, 1).Peers[0]
	k := memberstest.CID(1)
	pair := memberstest.Value(lists.PairRecords.Set("1", lists.PairRecord{Row: k.Bytes(), Link: k.Bytes()}))
	memberstest.Value(p.Cluster.Import(t.Context(), func(yield func(pinset.ImportLine, error) bool) {
		if yield(pinset.ImportLine{Records: map[string][]byte{pair.Key: pair.Value}}, nil) {
			yield(pinset.ImportLine{Pin: pinset.Pin{CID: k, Owner: "list:art", Size: 5, Gateway: "https://example.org/KEY"}}, nil)
		}
	}, pinset.ImportOptions{}))

	private := api.ExportLines(func(head func(pinset.Export, []byte) error, pin func(pinset.Pin) error) (pinset.Export, []byte, error) {
		return p.Cluster.Export(t.Context(), head, pin)
	})
	published := New(p.Members, Config{Key: p.Rig().IDs.Keys[p.Index], Cluster: p.Cluster}).lines(t.Context())
	for isPrivate, lines := range map[bool]iter.Seq2[[]byte, error]{true: private, false: published} {
		var text string
		for line, err := range lines {
			text += string(memberstest.Value(line, err))
		}
		for part, want := range map[string]bool{pair.Key: true, `"had":true`: true, "example.org": isPrivate, "/c/policy": isPrivate} {
			if strings.Contains(text, part) != want {
				t.Errorf("private: %t; want %s: %t; got %s", isPrivate, part, want, text)
			}
		}
	}
}
