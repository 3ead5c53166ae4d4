package ipfsclient

import (
	"encoding/json"
	"net/http"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestRequestsDoNotDependOnKubosConfiguration(t *testing.T) {
	const quiet = "fast-provide-dag=false&fast-provide-root=false&fast-provide-wait=false"
	for _, tc := range []struct{ command, given, want string }{
		{"pin/add", "arg=a", "arg=a&" + quiet},
		{"pin/update", "arg=b&arg=a", "arg=b&arg=a&" + quiet},
		{"dag/import", "", quiet},
		{"add", "fast-provide-root=true", "fast-provide-dag=false&fast-provide-root=true&fast-provide-wait=false"},
		{"block/put", "", "mhtype=sha2-256"},
		{"block/put", "mhtype=blake3", "mhtype=blake3"},
		{"pin/rm", "arg=a", "arg=a"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got string
			c, _ := served(t, Config{}, kubo(func(w http.ResponseWriter, r *http.Request) {
				got = r.URL.RawQuery
				says(200, "application/json", "{}")(w, r)
			}))

			given, _ := url.ParseQuery(tc.given)
			if err := c.call(t.Context(), request{command: tc.command, args: given, idle: time.Minute}, &struct{}{}); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("query of %s (-want +got):\n%s", tc.command, diff)
			}
		})
	}
}

func TestOnlyUnknownImportSettingsLeaveTheAddToKubo(t *testing.T) {
	for section, want := range map[string]bool{
		`{"CidVersion":1,"BatchMaxSize":5,"FastProvideRoot":true,"UnixFSPBNodeFieldOrder":null}`: false,
		`{"UnixFSPBNodeFieldOrder":"data-first"}`:                                                true,
	} {
		var settings map[string]any
		if err := json.Unmarshal([]byte(section), &settings); err != nil || hasUnknown(settings) != want {
			t.Errorf("%s: %v, want %t", section, err, want)
		}
	}
}
