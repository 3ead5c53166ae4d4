package httpapi

import (
	"context"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// fakeLinks has one link with the name "south".
type fakeLinks struct{}

func (fakeLinks) Links(context.Context) ([]link.ClusterLink, error) {
	return []link.ClusterLink{{Name: "south", Peer: testPeer("south"), Scope: "pin", Quota: 1000}}, nil
}

func (fakeLinks) InviteLink(_ context.Context, l link.ClusterLink) (pinset.Invite, error) {
	if l.Name == "south" {
		return pinset.Invite{}, pinset.Errorf(pinset.KindConflict, "there is already a link with this name")
	}
	return pinset.Invite{Text: l.Name + " " + l.Scope + " " + pinset.FormatSize(l.Quota)}, nil
}

func (fakeLinks) RemoveLink(_ context.Context, name string) error {
	if name != "south" {
		return pinset.NotFound("no link has this name")
	}
	return nil
}

func (fakeLinks) Tree(context.Context, []string) ([]pinset.TreeCluster, error) {
	return []pinset.TreeCluster{{Name: "home"}, {Depth: 1, Name: "north"}}, nil
}

func TestLinksThroughTheClient(t *testing.T) {
	c := restclient.New(serve(t, Config{}).socket, "")
	defer c.Close()
	all, err := c.Get(t.Context(), link.List)
	switch {
	case err != nil:
		t.Error(err)
	case len(all.Links) != 1:
		t.Errorf("all.Links = %+v, want one", all.Links)
	case all.Links[0].Quota != 1000:
		t.Errorf("all.Links[0].Quota = %v, want 1000", all.Links[0].Quota)
	case all.Uses == nil:
		t.Error("all.Uses is nil")
	case all.Uses.Name != "north":
		t.Errorf("all.Uses.Name = %q, want %q", all.Uses.Name, "north")
	}

	if tree, err := c.Get(t.Context(), link.GetTree); err != nil || len(tree) != 2 || tree[1].Depth != 1 {
		t.Errorf("tree: %+v, %v", tree, err)
	}

	invite, err := c.Call(t.Context(), link.Invite, api.BodyOf(link.LinkRequest{Name: "a/b west", Scope: "read", Quota: 2000}))
	if err != nil || invite.Text != "a/b west read 2 kB" {
		t.Errorf("invite: %+v, %v", invite, err)
	}
	if _, err := c.Call(t.Context(), link.Invite, api.BodyOf(link.LinkRequest{Name: "south"})); pinset.KindOf(err) != pinset.KindConflict {
		t.Errorf("invite with a name that exists: %v", err)
	}
	if err := c.Do(t.Context(), link.Remove, link.ByName{Name: "south"}); err != nil {
		t.Error(err)
	}
	if err := c.Do(t.Context(), link.Remove, link.ByName{Name: "a/b west"}); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("remove an unknown link: %v", err)
	}
}
