//go:build secondtier

package peers_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// deadLaptop makes a member called laptop with the role keeper, stops it, and returns its key.
func deadLaptop(t *testing.T, admin *restclient.Client) (key string, was pinset.Peer) {
	o := computerOptions(t, "laptop")
	daemontest.Must(daemon.Join(t.Context(), o, inviteFrom(t, admin)))
	d := daemontest.Must(daemon.New(t.Context(), o))
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- d.Run(ctx) }()
	defer func() { stop(); <-done }()

	file := filepath.Join(t.TempDir(), "key")
	id := daemontest.Must(o.Dir.SaveKey(file)).Member.ID()
	kubotest.Eventually(t, tiertest.Hang, "the laptop is a keeper", func() error {
		return admin.Do(t.Context(), rights.SetRole, rights.RoleChange{ID: id, Role: "keeper"})
	})
	return string(daemontest.Must(os.ReadFile(file))), pinset.Peer{ID: id, Name: "laptop", Role: "keeper"}
}

func TestPageRestoresASavedKey(t *testing.T) {
	t.Parallel()
	for name, isInUse := range map[string]bool{"on a new computer": false, "as a further cluster": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			friend := computerOptions(t, "bob")
			runComputer(t, friend, "choir")
			admin := restclient.New(friend.Dir.Socket(), "")
			key, want := deadLaptop(t, admin)

			o := computerOptions(t, "")
			delete(o.Flags, "name")
			up := runComputer(t, o, "mine")
			own := restclient.New(o.Dir.Socket(), "")
			before := daemontest.Must(own.Self(t.Context())).ID
			if isInUse {
				daemontest.Must(clienttest.Pin(t.Context(), own, daemontest.PinNumber(1), ""))
			}

			browser := &http.Client{Jar: daemontest.Must(cookiejar.New(nil))}
			defer browser.CloseIdleConnections()
			home := daemontest.Must(browser.Get(up["mine"].Web))
			home.Body.Close()
			send := func(key, invite, want string) {
				t.Helper()
				r := daemontest.Must(browser.PostForm(home.Request.URL.String()+"web/start", url.Values{"do": {"restore"}, "key": {key}, "invite": {invite}, "give": {"0.01"}}))
				defer r.Body.Close()
				if got := string(daemontest.Must(io.ReadAll(r.Body))); !strings.Contains(got, want) {
					t.Fatalf("the page answers %q, want %q", got, want)
				}
			}

			send("a photo", inviteFrom(t, admin), "neither a sheet nor a saved key")
			send(key, "hello", "Copy the whole long line")
			if now := daemontest.Must(own.Self(t.Context())).ID; now != before {
				t.Fatalf("a failed attempt has changed the key")
			}

			send(key, "", "/web/start?")

			restored := restclient.New(daemontest.Must(o.Dir.Select("choir")).Socket(), "")
			kubotest.Eventually(t, tiertest.Hang, "the new computer is the old member", func() error {
				got, err := restored.Self(t.Context())
				switch {
				case err != nil:
					return err
				case got.ID != want.ID:
					return fmt.Errorf("ID = %v, want %v", got.ID, want.ID)
				case got.Name != want.Name:
					return fmt.Errorf("name = %q, want %q", got.Name, want.Name)
				case got.Role != want.Role:
					return fmt.Errorf("role = %v, want %v", got.Role, want.Role)
				}
				return nil
			})
			if isInUse && daemontest.Must(own.Self(t.Context())).ID != before {
				t.Error("the first cluster has lost its key")
			}

			_, err := restored.Call(t.Context(), api.JoinCluster, api.BodyOf(api.Join{Invite: inviteFrom(t, admin), Key: key}))
			if pinset.KindOf(err) != pinset.KindConflict {
				t.Errorf("a second peer with the same key: %v", err)
			}
		})
	}
}
