//go:build secondtier

package web_test

import (
	"slices"
	"testing"
)

func TestCreatePasswordForFileManager(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/web/computer", desktop)
	b.unfold("programs")
	b.enter("input[name=device]", "laptop")
	b.press("Create a password")
	b.sees("dav://HOST:PORT/dav/")
	b.sees("rclone config create pinfold webdav url=http://HOST:PORT/dav/ bearer_token=secret-id")
	b.views("file-manager")
	if made := a.tokens[len(a.tokens)-1]; made.Note != "laptop" || !slices.Equal(made.Scopes, []string{"dav"}) {
		t.Errorf("token %+v", made.Token)
	}
}
