package audit_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/pinset"
)

// withReceipt runs f in a cluster of four. The steward, 0, holds nothing. 1 and 2 have said for
// two hours that they hold memberstest.CID(1), and 3 issues the receipt.
func withReceipt(t *testing.T, f func(t *testing.T, r *rig, doc audit.SignedReceipt)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 4)
		holders := []peer.ID{r.IDs.ID(1), r.IDs.ID(2)}
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), Name: "kept", Size: 100, Replication: pinset.Replication{Min: 2, Max: 2}, Include: holders})
		if _, err := r.auditors[3].Receipt(t.Context(), memberstest.CID(1)); pinset.KindOf(err) != pinset.KindUnavailable {
			t.Errorf("before any report: %v", err)
		}

		for i := range 4 {
			r.Peers[i].Says(memberstest.CID(1))
		}
		time.Sleep(time.Hour)
		for n := range uint64(3) {
			for i := range 4 {
				r.Peers[i].Holds()
				r.Peers[i].Tracker.Holding.Items += n // it goes on speaking
				memberstest.Must(t, 0, r.Peers[i].Publish(t.Context()))
			}
			time.Sleep(time.Hour)
		}

		doc, err := r.auditors[3].Receipt(t.Context(), memberstest.CID(1))
		if err != nil {
			t.Fatal(err)
		}
		f(t, r, doc)
	})
}

// check verifies a receipt like an outsider who knows that member 0 is the steward.
func check(t *testing.T, doc audit.SignedReceipt) audit.ReceiptCheck {
	t.Helper()
	raw, err := json.Marshal(doc) // as it travels
	if err != nil {
		t.Fatal(err)
	}

	var read audit.SignedReceipt
	if err := json.Unmarshal(raw, &read); err != nil {
		return audit.ReceiptCheck{Faults: []string{err.Error()}}
	}

	got, err := audit.Verify(read, nil, identitytest.New(t, 1).ID(0))
	if err != nil {
		return audit.ReceiptCheck{Faults: []string{err.Error()}}
	}
	return got
}

func TestReceiptShowsHolders(t *testing.T) {
	withReceipt(t, func(t *testing.T, r *rig, doc audit.SignedReceipt) {
		got := check(t, doc)
		if !got.Valid || len(got.Faults) > 0 {
			t.Fatalf("Valid = %t, faults %q; want valid, without faults", got.Valid, got.Faults)
		}

		c := got.Claims
		switch {
		case c.CID != memberstest.CID(1).String():
			t.Errorf("CID = %v, want %v", c.CID, memberstest.CID(1).String())
		case c.Cluster != string(r.IDs.Founding.ID()):
			t.Errorf("Cluster = %v, want %v", c.Cluster, string(r.IDs.Founding.ID()))
		case c.Issuer != r.IDs.ID(3):
			t.Errorf("Issuer = %v, want %v", c.Issuer, r.IDs.ID(3))
		case c.Members != 4:
			t.Errorf("Members = %v, want 4", c.Members)
		case c.Needed != 2:
			t.Errorf("Needed = %v, want 2", c.Needed)
		case !c.At.Equal(time.Now().Truncate(time.Second)):
			t.Errorf("At = %v, want %v", c.At, time.Now().Truncate(time.Second))
		case len(c.Pins) != 1:
			t.Errorf("Pins = %+v, want one", c.Pins)
		case c.Pins[0].Name != "kept":
			t.Errorf("Pins[0].Name = %q, want %q", c.Pins[0].Name, "kept")
		case c.Pins[0].Author != r.IDs.ID(0):
			t.Errorf("Pins[0].Author = %v, want %v", c.Pins[0].Author, r.IDs.ID(0))
		}

		if len(c.Holders) != 2 {
			t.Fatalf("holders %+v", c.Holders)
		}

		for _, h := range c.Holders {
			if now := time.Now(); now.Sub(h.Since) != 3*time.Hour || now.Sub(h.LastReport) != time.Hour || h.StatusReport != 4 {
				t.Errorf("%+v at %s", h, now)
			}
		}

		if _, err := r.auditors[3].Receipt(t.Context(), memberstest.CID(9)); pinset.KindOf(err) != pinset.KindNotFound {
			t.Errorf("of what is not pinned: %v", err)
		}
	})
}

// Changing any readable field or any signed byte makes the receipt invalid.
func TestChangedReceiptIsInvalid(t *testing.T) {
	withReceipt(t, func(t *testing.T, r *rig, doc audit.SignedReceipt) {
		raw, _ := json.Marshal(doc)
		var tree map[string]any
		if err := json.Unmarshal(raw, &tree); err != nil {
			t.Fatal(err)
		}

		n := 0
		eachLeaf(tree, "", func(path string, set func(any), was any) {
			n++
			if path == ".signed" {
				return
			}

			switch v := was.(type) {
			case string:
				set(other(v))
			case float64:
				set(v + 1)
			case bool:
				set(!v)
			}

			changed, _ := json.Marshal(tree)
			var read audit.SignedReceipt
			err := json.Unmarshal(changed, &read)
			if err == nil {
				if got := check(t, read); got.Valid {
					t.Errorf("%s changed from %v, and it is valid", path, was)
				}
			}
			set(was)
		})
		if n < 20 {
			t.Errorf("%d fields only", n)
		}

		for i := 0; i < len(doc.Signed); i += 5 {
			bad := doc
			bad.Signed = slices.Clone(doc.Signed)
			bad.Signed[i] ^= 4
			if check(t, bad).Valid {
				t.Errorf("byte %d changed, and it is valid", i)
			}
		}
	})
}

// other returns a different text of the same kind.
func other(s string) string {
	if at, err := time.Parse(time.RFC3339, s); err == nil {
		return at.Add(-24 * time.Hour).Format(time.RFC3339)
	}
	if s == "recursive" {
		return "direct"
	}
	return s + "x"
}

func eachLeaf(v any, path string, visit func(path string, set func(any), was any)) {
	each := func(path string, child any, set func(any)) {
		switch child.(type) {
		case map[string]any, []any:
			eachLeaf(child, path, visit)
		default:
			visit(path, set, child)
		}
	}

	switch v := v.(type) {
	case map[string]any:
		for k, child := range v {
			each(path+"."+k, child, func(x any) { v[k] = x })
		}
	case []any:
		for i, child := range v {
			each(path+"[]", child, func(x any) { v[i] = x })
		}
	}
}

// A member signs a receipt with wrong contents, and somebody else signs a correct one.
func TestForgedReceiptIsInvalid(t *testing.T) {
	withReceipt(t, func(t *testing.T, r *rig, doc audit.SignedReceipt) {
		id := r.IDs.Founding.ID()
		word := func(i int, change func(*copies.StatusReport)) []byte {
			s := *r.Peers[i].Reports.Latest(r.IDs.ID(i))
			change(&s)
			raw, err := s.Seal(r.IDs.Keys[i], id)
			if err != nil {
				t.Fatal(err)
			}
			return raw
		}

		k, err := identity.NewKey()
		if err != nil {
			t.Fatal(err)
		}

		stranger := k.ID()
		for _, tc := range []struct {
			name   string
			change func(*audit.Receipt)
			says   string
		}{
			{"nothing", func(*audit.Receipt) {}, ""},
			{"another CID", func(r *audit.Receipt) { r.CID = memberstest.CID(2) }, "the receipt contains an item of another CID"},
			{"no pin", func(r *audit.Receipt) { r.Pins = nil }, "the receipt contains no item"},
			{"a pin that is assigned to others", func(x *audit.Receipt) {
				x.Pins[0].Pin.Include = []peer.ID{r.IDs.ID(1)}
				x.Pins[0].Value = memberstest.Value(x.Pins[0].Pin.Encode())
			}, "not assigned to this member"},
			{"a pin made later", func(x *audit.Receipt) { x.Pins[0].By.Seq += 1000 }, "before the item"},
			{"a policy made later", func(x *audit.Receipt) { x.PolicyBy = audit.Change{Author: r.IDs.ID(0), Seq: 1000} }, "before the policy"},
			{"a size found later", func(x *audit.Receipt) {
				x.Size = 1 << 31
				x.SizeBy = audit.Change{Author: r.IDs.ID(0), Seq: 1000}
			}, "before the item"},
			{"another membership", func(x *audit.Receipt) { x.View[3] ^= 1 }, "do not match their checksum"},
			{"a record left out", func(x *audit.Receipt) { x.Evidence = x.Evidence[1:] }, "do not match their checksum"},
			{"a record with a wrong signature", func(x *audit.Receipt) {
				x.Evidence[0].Value = slices.Clone(x.Evidence[0].Value)
				x.Evidence[0].Value[len(x.Evidence[0].Value)-1] ^= 1
			}, "the record of member"},
			{"a record twice", func(x *audit.Receipt) { x.Evidence = append(x.Evidence[:1:1], x.Evidence...) }, "some of them are not needed"},
			{"without the steward's report", func(x *audit.Receipt) { x.Steward = nil }, "only a member of the cluster can verify"},
			{"the report of another member instead of the steward's", func(x *audit.Receipt) { x.Steward = x.Holders[0].Latest }, "and not by the steward"},
			{"with an old report of the steward", func(x *audit.Receipt) {
				x.Steward = word(0, func(s *copies.StatusReport) { s.View[0] ^= 1 })
			}, "is not the one that the steward signed"},
			{"no holder", func(x *audit.Receipt) { x.Holders = nil }, "no member has reported"},
			{"a holder that is not a member", func(x *audit.Receipt) { x.Holders[0].Holder = stranger }, "is not a member"},
			{"an invalid holder id", func(x *audit.Receipt) { x.Holders[0].Holder = "nobody" }, "peer ID"},
			{"a holder twice", func(x *audit.Receipt) { x.Holders = append(x.Holders[:1:1], x.Holders...) }, "not sorted"},
			{"a holder with the report of another member", func(x *audit.Receipt) { x.Holders[0].Latest = x.Holders[1].Latest }, "latest status report is signed by"},
			{"first and latest report swapped", func(x *audit.Receipt) {
				x.Holders[0].First, x.Holders[0].Latest = x.Holders[0].Latest, x.Holders[0].First
			}, "must be older than the latest one"},
			{"a member without the pin", func(x *audit.Receipt) {
				x.Holders = []audit.HolderStatusReports{{Holder: r.IDs.ID(3), Latest: r.Peers[3].Reports.LatestRaw(r.IDs.ID(3))}}
			}, "not assigned to this member"},
			{"a member that reported the CID as missing", func(x *audit.Receipt) {
				holder := x.Holders[0].Holder
				for i := range 4 {
					if r.IDs.ID(i) == holder {
						x.Holders[0].Latest = word(i, func(s *copies.StatusReport) {
							s.Except = copies.NewExceptions(copies.Waiting.Entry(copies.ItemHash(memberstest.CID(1))))
						})
					}
				}
			}, "lists the CID as missing"},
		} {
			lie, _, _, err := audit.OpenReceipt(id, doc.Signed)
			if err != nil {
				t.Fatal(err)
			}

			tc.change(&lie)
			signed, err := lie.Seal(r.IDs.Keys[3], id)
			if err != nil {
				t.Fatalf("%s: seal: %v", tc.name, err)
			}

			made, _ := audit.Document(id, signed, nil) // its claims are what it shows
			got := check(t, made)
			switch {
			case tc.says == "" && !got.Valid:
				t.Errorf("%s: not valid: %q", tc.name, got.Faults)
			case tc.says != "" && got.Valid:
				t.Errorf("%s: valid, want the fault %q", tc.name, tc.says)
			case tc.says != "" && !strings.Contains(strings.Join(got.Faults, "; "), tc.says):
				t.Errorf("%s: faults = %q, want %q", tc.name, got.Faults, tc.says)
			}
		}

		honest, _, _, _ := audit.OpenReceipt(id, doc.Signed)
		signed, _ := honest.Seal(k, id)
		made, _ := audit.Document(id, signed, nil)
		if got := check(t, made); got.Valid || !strings.Contains(got.Faults[0], "is not a member") {
			t.Errorf("signed by a stranger: %+v", got.Faults)
		}
	})
}

// Without it, people outside the cluster cannot verify the receipt.
func TestReceiptNeedsStatusReportOfSteward(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		r.Peers[1].MustPin(pinset.Pin{CID: memberstest.CID(1), Replication: pinset.Replication{Min: 1, Max: 1}, Include: []peer.ID{r.IDs.ID(1)}})
		r.Peers[1].Says()
		if _, err := r.auditors[2].Receipt(t.Context(), memberstest.CID(1)); pinset.KindOf(err) != pinset.KindUnavailable {
			t.Errorf("before the steward's report: %v", err)
		}
		r.Peers[0].Says()
		if doc, err := r.auditors[2].Receipt(t.Context(), memberstest.CID(1)); err != nil || !check(t, doc).Valid {
			t.Errorf("after it: %v", err)
		}
	})
}

func TestReceiptOfHolderThatLacksManyPins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 2)
		r.Peers[1].MustPin(pinset.Pin{CID: memberstest.CID(0), Replication: pinset.Replication{Min: 1, Max: 1}, Include: []peer.ID{r.IDs.ID(1)}})
		var missing []cid.Cid
		for i := range 5000 {
			missing = append(missing, memberstest.CID(1+i))
		}

		r.Peers[0].Says()
		r.Peers[1].Says(missing...)
		if _, err := r.auditors[0].Receipt(t.Context(), memberstest.CID(0)); pinset.KindOf(err) != pinset.KindUnavailable {
			t.Errorf("before the list of missing pins has arrived: %v", err)
		}

		defer r.Run(t, 0)()
		time.Sleep(time.Second)
		if doc, err := r.auditors[0].Receipt(t.Context(), memberstest.CID(0)); err != nil || !check(t, doc).Valid {
			t.Errorf("after it: %v", err)
		}
	})
}

// The steward is away.
func TestReceiptVerifiedByAMember(t *testing.T) {
	withReceipt(t, func(t *testing.T, r *rig, doc audit.SignedReceipt) {
		id := r.IDs.Founding.ID()
		left, _, _, err := audit.OpenReceipt(id, doc.Signed)
		if err != nil {
			t.Fatal(err)
		}

		left.Steward = nil
		signed, err := left.Seal(r.IDs.Keys[3], id)
		if err != nil {
			t.Fatal(err)
		}

		made, _ := audit.Document(id, signed, nil)
		with := func(own *identity.Authority) audit.ReceiptCheck {
			got, err := audit.Verify(made, own, "")
			if err != nil {
				t.Fatal(err)
			}
			return got
		}
		if got := with(r.Shared.Current); !got.Valid {
			t.Errorf("at a member: %q", got.Faults)
		}
		if got := with(r.IDs.Authority(2)); got.Valid {
			t.Error("valid although the receipt lists members that this peer does not know")
		}
		if got := with(r.Shared.Current.After(r.IDs.ID(0), identity.Eviction(r.IDs.ID(3), r.IDs.ID(0)))); got.Valid {
			t.Error("valid although the issuer is evicted")
		}
		if got := with(nil); got.Valid || got.ValidIfSteward != nil {
			t.Error("valid for an outsider")
		}
	})
}
