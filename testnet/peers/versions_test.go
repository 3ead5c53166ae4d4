package peers_test

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/text/cbor"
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
	return daemontest.Must(cbor.Marshal(fields))
}

func joinWithVersion(r *daemontest.Rig, version string) *daemontest.Peer {
	p := r.Prepare(nil)
	p.Version = version
	return r.Add(p, "")
}

func awaitAgreement(r *daemontest.Rig) {
	r.T.Helper()
	kubotest.Eventually(r.T, daemontest.Timeout, "all members have the same state", func() error {
		for _, p := range r.Peers {
			if p.Daemon.State().Summary().Digest != r.Peers[0].Daemon.State().Summary().Digest {
				return fmt.Errorf("%s differs", p.Dir)
			}
		}
		return nil
	})
}

func compactAll(r *daemontest.Rig) {
	r.T.Helper()
	next := r.Peers[0].Daemon.State().Epoch() + 1
	if err := r.Peers[0].Compact(r.T.Context()); err != nil {
		r.T.Fatal(err)
	}

	kubotest.Eventually(r.T, daemontest.Timeout, "all members have compacted", func() error {
		for _, p := range r.Peers {
			if p.Daemon.State().Epoch() != next {
				return fmt.Errorf("%s has not", p.Dir)
			}
		}
		return nil
	})
}

// The later version adds a field to a pin and to the policy, and a kind of record. The old one
// changes the pin and the policy, compacts, and hands the result to a new member.
func TestOldMemberKeepsWhatALaterVersionAdds(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		ctx := t.Context()
		r := daemontest.New(t, 0, nil)
		later, old := joinWithVersion(r, "1.1.0"), joinWithVersion(r, "1.0.0")
		appoint(t, r, old)
		pin := daemontest.PinNumber(1)
		kind := pinset.RecordKind[string]("later")
		daemontest.Must(later.Daemon.State().Commit(ctx, daemontest.Must(kind.Set("id", laterValue)),
			pinset.Op{Key: pin.Key(), Value: withLaterField(daemontest.Must(pin.Encode()))}))
		daemontest.Must(later.Daemon.State().Commit(ctx, pinset.Op{Key: identity.PolicyKey, Value: withLaterField(daemontest.Must(identity.DefaultPolicy().Encode()))}))
		awaitAgreement(r)

		daemontest.Must(old.PinWith(ctx, pin.CID.String(), url.Values{"name": {"renamed"}, "wait": {"pinned:2"}}))
		daemontest.Must(old.Call(ctx, rights.SetPolicy, api.BodyOf(map[string]string{"replication": "3"})))
		awaitAgreement(r)
		compactAll(r)
		joinWithVersion(r, "1.0.0")
		awaitAgreement(r)

		for i, p := range r.Peers {
			s := p.Daemon.State()
			got := daemontest.Must(s.Pin(ctx, pin.CID, ""))
			policy := s.Authority().Policy()
			if got.Name != "renamed" || policy.Min != 3 {
				t.Errorf("member %d lacks the changes of the old version: %+v, %+v", i, got, policy)
			}

			for what, value := range map[string][]byte{
				"pin": daemontest.Must(got.Encode()), "policy": daemontest.Must(policy.Encode()), "record": daemontest.Must(s.Records(ctx, kind.Prefix()))[kind.Key("id")],
			} {
				if !bytes.Contains(value, []byte(laterValue)) {
					t.Errorf("member %d: the %s has lost what the later version wrote", i, what)
				}
			}

			if f := daemontest.Finding(t, p, "state-refused"); f != nil {
				t.Errorf("member %d: %+v", i, f)
			}
		}

		lines, _ := old.ExportState(t)
		if got := later.ImportState(t, lines, pinset.ImportOptions{Replace: true}); !got.Signed || got.Same != 1 {
			t.Errorf("import of the old version's export: %+v", got)
		}
	})
}

func TestMembersSeeWhoShouldUpdate(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		newest := joinWithVersion(r, "1.10.0")
		old := joinWithVersion(r, "1.9.0")
		developer := joinWithVersion(r, "2.0.0-dev")
		if f := daemontest.Finding(t, old, "update"); f == nil || f.Title != "p2 should update to pinfold 1.10.0" || !strings.Contains(f.Advice, "this computer") {
			t.Errorf("health of the old member: %+v", f)
		}

		r.End(old)
		time.Sleep(5 * time.Minute)
		for p, err := range developer.Peers(t.Context()) {
			want := map[string]string{"p1": "1.10.0, ", "p2": "1.9.0, 1.10.0", "p3": "2.0.0-dev, "}[p.Name]
			if got := p.Version + ", " + p.UpdateTo; err != nil || got != want {
				t.Errorf("%s: %q, %v, want %q", p.Name, got, err, want)
			}
		}

		if f := daemontest.Finding(t, newest, "update"); f == nil || !strings.Contains(f.Advice, "on those computers") {
			t.Errorf("health of another member: %+v", f)
		}
		old.Version = "1.10.0"
		r.Run(old)
		awaitAgreement(r)
		if f := daemontest.Finding(t, newest, "update"); f != nil {
			t.Errorf("after the update: %+v", f)
		}
	})
}

// The member has returned to an older version after the cluster began to use a new feature.
func TestMemberBelowTheFeatureLevelStartsAndSaysWhy(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		ctx := t.Context()
		r := daemontest.New(t, 0, nil)
		p := joinWithVersion(r, "2.0.0")
		r.PinAt(p, 0, p.ID(t))
		r.Holders(0, p.ID(t))
		r.End(p)
		key := daemontest.Must(identity.LoadKey(string(p.Dir) + "/identity.key"))
		s := daemontest.Must(openState(ctx, p.Dir))
		record, _ := s.Authority().Member(key.ID())
		record.Seq++
		record.Level = identity.OwnLevel + 1
		daemontest.Must(s.Commit(ctx, pinset.Op{Key: identity.MemberKey(key.ID()), Value: daemontest.Must(record.Seal(key, s.Authority().Founding().ID()))}))
		daemontest.Must(s.Commit(ctx, pinset.Op{Key: identity.FormatKey, Value: daemontest.Must(identity.EncodeFormat(record.Level))}))
		daemontest.NoError(t, s.Close())

		p.Version = "1.0.0"
		r.Run(p)
		time.Sleep(time.Minute)
		if !reportsAt(t, p, "state-version") || !holdsPin(t, p, 0) {
			t.Error("want the finding state-version, and the copy still there")
		}
		if _, err := p.PinWith(ctx, daemontest.SimulatedCID(1).String(), nil); err == nil || !strings.Contains(err.Error(), "update pinfold") {
			t.Errorf("pin: %v", err)
		}
	})
}

// The cluster has begun to use a new feature while a member with an older version was absent.
func TestAbsentMemberBelowTheFeatureLevelStartsAndSaysWhy(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		admin, absent := r.Peers[0], r.Peers[1]
		id := absent.ID(t)
		r.End(admin)
		r.End(absent)

		key := daemontest.Must(identity.LoadKey(string(admin.Dir) + "/identity.key"))
		s := daemontest.Must(openState(t.Context(), admin.Dir))
		record, _ := s.Authority().Member(key.ID())
		record.Seq++
		record.Level = identity.OwnLevel + 1
		for _, e := range []identity.Element{
			daemontest.Must(s.Authority().LastingAbsence(id, key.ID())),
			{Key: identity.MemberKey(key.ID()), Value: daemontest.Must(record.Seal(key, s.Authority().Founding().ID()))},
			identity.LevelChange(record.Level),
		} {
			daemontest.Must(s.Commit(t.Context(), pinset.Op{Key: e.Key, Value: e.Value}))
		}

		own := daemontest.Must(openState(t.Context(), absent.Dir))
		daemontest.Must(crdtstatetest.Deliver(t.Context(), own, s))
		daemontest.NoError(t, errors.Join(s.Close(), own.Close()))

		r.Run(absent)
		time.Sleep(time.Minute)
		if !reportsAt(t, absent, "state-version") {
			t.Error("want the finding state-version")
		}
	})
}
