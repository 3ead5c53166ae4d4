//go:build secondtier

package clients

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

func TestEmbeddedNodeFindsMembers(t *testing.T) {
	t.Parallel()
	peers := startCluster(t, 2)
	var ids []string
	for _, p := range peers {
		var m struct{ ID string }
		if r := ask(t, p.api, request{path: "id"}); json.Unmarshal([]byte(r.body), &m) != nil || m.ID == "" {
			t.Fatalf("id answers %s, want JSON with an ID", r.body)
		}
		ids = append(ids, m.ID)
	}

	slices.Sort(ids)
	added := ask(t, peers[0].api, request{path: "add?pinfold-wait=all", files: []file{{"f", strings.Repeat("known to members", 1<<14), false}}})
	_, rest, _ := strings.Cut(added.body, `"Hash":"`)
	root, _, _ := strings.Cut(rest, `"`)
	kubotest.Eventually(t, testTimeout, "both members provide it", func() error {
		r := ask(t, peers[0].api, request{path: "routing/findprovs?arg=" + root})
		var got []string
		for _, at := range found(t, r.body) {
			if len(at.Addrs) == 0 {
				return errors.New(r.body)
			}
			got = append(got, at.ID)
		}

		slices.Sort(got)
		if !slices.Equal(got, ids) {
			return errors.New(r.body)
		}
		return nil
	})
	if r := ask(t, peers[0].api, request{path: "routing/findprovs?num-providers=1&arg=" + root}); len(found(t, r.body)) != 1 {
		t.Errorf("one provider: %s", r.body)
	}
}

// node is a result of a routing command.
type node struct {
	ID    string
	Addrs []string
}

func found(t *testing.T, body string) (out []node) {
	t.Helper()
	for d := json.NewDecoder(strings.NewReader(body)); d.More(); {
		var m struct{ Responses []node }
		if err := d.Decode(&m); err != nil {
			t.Fatalf("decode %q: %v", body, err)
		}
		out = append(out, m.Responses...)
	}
	return out
}
