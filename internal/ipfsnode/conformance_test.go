package ipfsnode

import (
	"testing"

	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

func kubo(t *testing.T) *ipfsclient.Client {
	t.Helper()
	c, err := ipfsclient.New(ipfsclient.Config{API: kubotest.Start(t).API})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestEmbeddedConforms(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T) ipfsclienttest.Subject{
		"fetching from another embedded node": func(t *testing.T) ipfsclienttest.Subject {
			return ipfsclienttest.Subject{Node: testNode(t), Other: testNode(t)}
		},
		"fetching from Kubo": func(t *testing.T) ipfsclienttest.Subject {
			return ipfsclienttest.Subject{Node: testNode(t), Other: kubo(t)}
		},
		"serving Kubo": func(t *testing.T) ipfsclienttest.Subject {
			return ipfsclienttest.Subject{Node: kubo(t), Other: testNode(t)}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ipfsclienttest.Run(t, open)
		})
	}
}
