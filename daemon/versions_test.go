package daemon_test

import (
	"bytes"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/daemon"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cbor"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

const laterValue = "written by a later version"

// withLaterField adds a field that this version does not know to an encoded map.
func withLaterField(value []byte) []byte {
	var fields map[string]any
	if err := cbor.Unmarshal(value, &fields); err != nil {
		panic(err)
	}
	fields["later"] = laterValue
	return valueOf(cbor.Marshal(fields))
}

func (r *rig) joinWithVersion(version string) *rigPeer {
	p := r.prepare(nil)
	p.version = version
	return r.add(p, "")
}

func (r *rig) awaitAgreement() {
	r.t.Helper()
	kubotest.Eventually(r.t, rigPatience, "all members have the same state", func() error {
		for _, p := range r.peers {
			if p.d.State().Summary().Digest != r.peers[0].d.State().Summary().Digest {
				return fmt.Errorf("%s differs", p.dir)
			}
		}
		return nil
	})
}

func (r *rig) compact() {
	r.t.Helper()
	next := r.peers[0].d.State().Epoch() + 1
	if err := r.peers[0].Compact(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
	kubotest.Eventually(r.t, rigPatience, "all members have compacted", func() error {
		for _, p := range r.peers {
			if p.d.State().Epoch() != next {
				return fmt.Errorf("%s has not", p.dir)
			}
		}
		return nil
	})
}

// The later version adds a field to a pin and to the policy, and a kind of record. The old one
// changes the pin and the policy, compacts, and hands the result to a new member.
func TestOldMemberKeepsWhatALaterVersionAdds(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		ctx, r := t.Context(), newRig(t, 0, nil)
		later, old := r.joinWithVersion("1.1.0"), r.joinWithVersion("1.0.0")
		r.appoint(t, old)
		pin, kind := pinNumber(1), pinset.RecordKind[string]("later")
		valueOf(later.d.State().Commit(ctx, valueOf(kind.Set("id", laterValue)),
			pinset.Op{Key: pin.Key(), Value: withLaterField(valueOf(pin.Encode()))}))
		valueOf(later.d.State().Commit(ctx, pinset.Op{Key: identity.PolicyKey, Value: withLaterField(valueOf(identity.DefaultPolicy().Encode()))}))
		r.awaitAgreement()

		valueOf(old.PinWith(ctx, pin.CID.String(), url.Values{"name": {"renamed"}, "wait": {"pinned:2"}}))
		valueOf(client.Call(ctx, old, members.SetPolicy, api.BodyOf(map[string]string{"replication": "3"})))
		r.awaitAgreement()
		r.compact()
		r.joinWithVersion("1.0.0")
		r.awaitAgreement()

		for i, p := range r.peers {
			s := p.d.State()
			got, policy := valueOf(s.Pin(ctx, pin.CID, "")), s.Authority().Policy()
			if got.Name != "renamed" || policy.Min != 3 {
				t.Errorf("member %d lacks the changes of the old version: %+v, %+v", i, got, policy)
			}
			for what, value := range map[string][]byte{
				"pin": valueOf(got.Encode()), "policy": valueOf(policy.Encode()), "record": valueOf(s.Records(ctx, kind.Prefix()))[kind.Key("id")],
			} {
				if !bytes.Contains(value, []byte(laterValue)) {
					t.Errorf("member %d: the %s has lost what the later version wrote", i, what)
				}
			}
			if f := finding(t, p, "state-refused"); f != nil {
				t.Errorf("member %d: %+v", i, f)
			}
		}
		lines, _ := old.export(t)
		if got := later.takeIn(t, lines, pinset.ImportOptions{Replace: true}); !got.Signed || got.Same != 1 {
			t.Errorf("import of the old version's export: %+v", got)
		}
	})
}

func TestMembersSeeWhoShouldUpdate(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		r := newRig(t, 0, nil)
		newest, old, developer := r.joinWithVersion("1.10.0"), r.joinWithVersion("1.9.0"), r.joinWithVersion("2.0.0-dev")
		if f := finding(t, old, "update"); f == nil || f.Title != "p2 should update to pinfold 1.10.0" || !strings.Contains(f.Advice, "this computer") {
			t.Errorf("health of the old member: %+v", f)
		}
		r.end(old)
		time.Sleep(5 * time.Minute)
		for p, err := range developer.Peers(t.Context()) {
			want := map[string]string{"p1": "1.10.0, ", "p2": "1.9.0, 1.10.0", "p3": "2.0.0-dev, "}[p.Name]
			if got := p.Version + ", " + p.UpdateTo; err != nil || got != want {
				t.Errorf("%s: %q, %v, want %q", p.Name, got, err, want)
			}
		}
		if f := finding(t, newest, "update"); f == nil || !strings.Contains(f.Advice, "ask the owners") {
			t.Errorf("health of another member: %+v", f)
		}
		old.version = "1.10.0"
		r.run(old)
		r.awaitAgreement()
		if f := finding(t, newest, "update"); f != nil {
			t.Errorf("after the update: %+v", f)
		}
	})
}

// The member has returned to an older version after the cluster began to use a new feature.
func TestMemberBelowTheFeatureLevelStartsAndSaysWhy(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T) {
		ctx, r := t.Context(), newRig(t, 0, nil)
		p := r.joinWithVersion("2.0.0")
		r.pinAt(p, 0, p.id(t))
		r.holders(0, p.id(t))
		r.end(p)
		key := valueOf(identity.LoadKey(string(p.dir) + "/identity.key"))
		s := valueOf(daemon.OpenState(ctx, p.dir))
		record, _ := s.Authority().Member(key.ID())
		record.Seq, record.Level = record.Seq+1, identity.OwnLevel+1
		valueOf(s.Commit(ctx, pinset.Op{Key: identity.MemberKey(key.ID()), Value: valueOf(record.Seal(key, s.Authority().Founding().ID()))}))
		valueOf(s.Commit(ctx, pinset.Op{Key: identity.FormatKey, Value: valueOf(identity.EncodeFormat(record.Level))}))
		noError(t, s.Close())

		p.version = "1.0.0"
		r.run(p)
		time.Sleep(time.Minute)
		if !p.reports(t, "state-version") || !p.holds(t, 0) {
			t.Error("want the finding state-version, and the copy still there")
		}
		if _, err := p.PinWith(ctx, simulatedCID(1).String(), nil); err == nil || !strings.Contains(err.Error(), "update pinfold") {
			t.Errorf("pin: %v", err)
		}
	})
}
