package gossip

import (
	"testing"
	"testing/synctest"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// startApart starts two members, each of which has removed the other for its absence.
func (c *testCluster) startApart(tune func(*Config)) (peers [2]*testPeer) {
	admin := c.keys[0].ID()
	cause, _ := identity.CauseMajority.Encode()
	for i := range peers {
		removal := identity.Element{Key: identity.RemovalKey(c.keys[1-i].ID(), 0, admin), Value: cause}
		a := c.Authority().After(admin, identity.LevelChange(identity.ConvergeLevel), removal)
		record, _ := a.LastRecord(c.keys[i].ID())
		record.Seq++
		record.Incarnation++
		sealed, err := record.Seal(c.keys[i], c.founding.ID())
		if err != nil {
			c.t.Fatal(err)
		}

		peers[i] = c.start(c.keys[i], func(cfg *Config, deps *Deps) {
			cfg.Record = sealed
			deps.Authority = func() *identity.Authority { return a }
			tune(cfg)
		})
		peers[i].log.write([]byte{byte(i)})
	}
	return peers
}

func TestAbsentMemberOnTheLocalNetworkIsDialed(t *testing.T) {
	simulated(t, func(t *testing.T) {
		peers := newTestCluster(t, 2).startApart(func(*Config) {})
		synctest.Wait()

		peers[0].foundAt(peers[1].info())
		awaitAgreement(t, peers[:]...)
	})
}

func TestAbsentMemberInThePublicNetworkIsDialed(t *testing.T) {
	tiertest.Second(t, "takes seconds")
	t.Parallel()
	c := newTestClusterOverTCP(t, 2)
	public := localDHT(t, c)
	peers := c.startApart(func(cfg *Config) { cfg.Public = public.nodes })

	peers[0].publishNow(t)
	peers[1].publishNow(t)
	awaitAgreement(t, peers[:]...)
}
