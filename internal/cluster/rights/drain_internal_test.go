package rights

import (
	"context"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/cluster/ask"
)

func TestIncompleteChangesAreRefused(t *testing.T) {
	mux := new(ask.Mux)
	mux.Handle(changeRequest, func(context.Context, peer.ID, recordChange) (ask.None, error) { return ask.None{}, nil })
	for change, ok := range map[recordChange]bool{
		{Command: "drain"}: true, {Command: "undrain"}: true, {Command: "replace", Peer: identitytest.Key(t, 1).ID()}: true,
		{Command: "replace"}: false, {Command: "sudo"}: false, {}: false,
	} {
		request, err := changeRequest.Request(change)
		if err != nil {
			t.Fatal(err)
		}
		if err := mux.Answer(t.Context(), "", request, func([]byte) error { return nil }); (err == nil) != ok {
			t.Errorf("%+v: error = %v, want success: %t", change, err, ok)
		}
	}
}
