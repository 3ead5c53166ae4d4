package peers_test

import (
	"bytes"
	"io"
	"mime/multipart"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/pinset"
)

func TestVolunteersClusterIsTheDefaultOnlyIfThereIsNoOther(t *testing.T) {
	t.Parallel()
	o := computerOptions(t, "ida")
	create := func(name, archive string) {
		o.Volunteer = archive
		daemontest.Must(daemon.NewCluster(t.Context(), o, name))
	}
	wantDefault := func(want string) {
		t.Helper()
		if got := daemontest.Must(o.Dir.Select("")).ClusterName(); got != want {
			t.Errorf("the default is %q, want %q", got, want)
		}
	}

	create("maps", "/ipns/maps.example.org")
	create("art", "/ipns/art.example.org")
	wantDefault("maps")
	daemontest.NoError(t, o.Dir.SetDefault("art"))
	wantDefault("art")

	create("family", "")
	wantDefault("family")
	if err := o.Dir.SetDefault("maps"); pinset.KindOf(err) != pinset.KindConflict {
		t.Errorf("choosing a volunteer's cluster: %v, want a refusal", err)
	}
	wantDefault("family")
}

func TestVolunteerTakesUploadsOnlyIfTheyNameItsCluster(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		p := r.Prepare(nil)
		o := p.Options()
		o.Volunteer = "/ipns/archive.example.org"
		daemontest.Must(daemon.Init(t.Context(), o, "Old maps"))
		p.Node, p.HasProxy = daemontest.EmbeddedNode{Node: p.Node}, true
		r.Run(p)

		const refusal = "is a volunteer's cluster"
		upload := func(c *http.Client, path, named string) (status int, answer string) {
			var body bytes.Buffer
			form := multipart.NewWriter(&body)
			daemontest.Must(io.WriteString(daemontest.Must(form.CreateFormFile("file", "diary")), "dear diary"))
			daemontest.NoError(t, form.Close())

			request := daemontest.Must(http.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost"+path, &body))
			request.Header.Set("Content-Type", form.FormDataContentType())
			request.Header.Set(api.ClusterHeader, named)
			response := daemontest.Must(c.Do(request))
			defer func() { _ = response.Body.Close() }()
			return response.StatusCode, string(daemontest.Must(io.ReadAll(response.Body)))
		}

		rest, proxy := p.HTTP(), p.Proxy()
		folder := "/folders/" + daemontest.SimulatedCID(1).String()
		ways := map[string]*http.Client{
			"/add": rest, "/add?no-pin=true": rest, "/add?format=car": rest, folder: rest,
			"/api/v0/add": proxy, "/api/v0/add?pin=false": proxy, "/api/v0/block/put": proxy, "/api/v0/dag/put": proxy,
			"/api/v0/dag/import": proxy, "/api/v0/files/write?arg=/diary&create=true": proxy,
		}
		for path, c := range ways {
			for _, named := range []string{"", "family"} {
				if status, answer := upload(c, path, named); status < 400 || !strings.Contains(answer, refusal) {
					t.Errorf("%s, for the cluster %q: %d %s", path, named, status, answer)
				}
			}
		}
		if status, answer := upload(rest, folder+"?only-hash=true", ""); status != http.StatusBadRequest {
			t.Errorf("only-hash for a folder: %d %s", status, answer)
		}

		papers := t.TempDir()
		daemontest.NoError(t, os.WriteFile(filepath.Join(papers, "letter"), []byte("dear Bob"), 0o600))
		for _, source := range []string{papers, "mfs:/", "node"} {
			_, err := p.Call(t.Context(), follow.Add, api.BodyOf(follow.SourceRequest{Source: source}))
			if err == nil || !strings.Contains(err.Error(), refusal) {
				t.Errorf("follow %s: %v, want a refusal", source, err)
			}
		}
		if _, err := p.Public(t).Add(t.Context(), strings.NewReader("dear diary"), client.Options{}); err == nil || !strings.Contains(err.Error(), refusal) {
			t.Errorf("the Go client: %v, want a refusal", err)
		}

		for _, path := range []string{"/add", "/api/v0/add"} {
			if status, answer := upload(ways[path], path+"?only-hash=true", ""); status != http.StatusOK {
				t.Errorf("%s with only-hash: %d %s", path, status, answer)
			}
		}
		self := daemontest.Must(p.Self(t.Context()))
		if self.Pins != 0 {
			t.Fatalf("the cluster has %d pins, want none", self.Pins)
		}

		for path, named := range map[string]string{"/add": "old-maps", "/api/v0/add": self.ClusterID} {
			if status, answer := upload(ways[path], path, named); status != http.StatusOK {
				t.Errorf("%s, for the cluster %q: %d %s", path, named, status, answer)
			}
		}
		daemontest.Must(p.Public(t).WithCluster("Old maps").Add(t.Context(), strings.NewReader("a map"), client.Options{}))
		daemontest.Must(p.WithCluster("Old maps").Call(t.Context(), follow.Add, api.BodyOf(follow.SourceRequest{Source: papers})))
	})
}
