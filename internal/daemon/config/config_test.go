package config

import (
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/pinset"
)

func TestConfigPrecedence(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.toml")
	text := "version = 1\nname = \"attic\"\ngive = \"500GB\"\ntags = [\"eu\", \"ssd\"]\n[network]\nmdns = false\nheartbeat = \"5s\"\n[tracker]\nconcurrency = 3\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	UseEnvironment()
	t.Setenv("PINFOLD_GIVE", "1TB")
	t.Setenv("PINFOLD_IPFS_AUTH", "bearer:secret")
	flags := map[string]string{"tracker.concurrency": "5"}
	cfg, err := Load(path, Defaults(), FromEnvironment(), flags)
	if err != nil {
		t.Fatal(err)
	}

	want := Defaults()
	want.Name = "attic"
	want.Give = SizeOf(1e12)
	want.Tags = []string{"eu", "ssd"}
	want.Network.MDNS = false
	want.Network.Heartbeat = 5 * time.Second
	want.Tracker.Concurrency = 5
	want.IPFS.Auth = "bearer:secret"
	if diff := cmp.Diff(want, cfg); diff != "" {
		t.Errorf("configuration (-want +got):\n%s", diff)
	}

	settings, err := Describe(path, FromEnvironment(), cfg)
	if err != nil {
		t.Fatal(err)
	}

	from := map[string]string{}
	for _, s := range settings {
		from[s.Key] = s.Source
		if s.Key == "ipfs.auth" && s.Value != "(hidden)" {
			t.Errorf("ipfs.auth is shown as %q", s.Value)
		}
	}

	for key, want := range map[string]string{"name": "file", "give": "environment", "region": "default"} {
		if from[key] != want {
			t.Errorf("%s: from %s, want %s", key, from[key], want)
		}
	}
}

func TestConfigErrors(t *testing.T) {
	for _, tc := range []struct{ name, text, want, hint string }{
		{"unknown key", "version = 1\nnmae = \"x\"\n", `unknown key "nmae"`, "name"},
		{"unknown section", "version = 1\n[ipsf]\nnode = \"kubo\"\n", `unknown key "ipsf.node"`, "ipfs.node"},
		{"key that was removed", "version = 1\n[proxy]\nkeep_files = true\n", `unknown key "proxy.keep_files"`, ""},
		{"bad size", "version = 1\ngive = \"much\"\n", `give: size "much"`, ""},
		{"size without a unit", "version = 1\ngive = 5\n", "5 B is too little: want at least 1.05 MB", ""},
		{"bad duration", "version = 1\n[tracker]\ngrace = \"soon\"\n", "tracker.grace", ""},
		{"bad mode", "version = 1\n[ipfs]\nnode = \"kobo\"\n", `ipfs.node "kobo"`, "kubo"},
		{"kind of node that does not exist", "version = 1\n[ipfs]\nnode = \"pinning-service\"\n", `ipfs.node "pinning-service": want one of [auto kubo embedded link]`, ""},
		{"bad bool", "version = 1\n[network]\nmdns = \"maybe\"\n", "want true or false", ""},
		{"float", "version = 1\n[tracker]\nconcurrency = 1.5\n", "tracker.concurrency", ""},
		{"name with a newline", "version = 1\nname = \"a\\nb\"\n", "no control characters", ""},
		{"region that colours terminals", "version = 1\nname = \"a\"\nregion = \"\\u001b[1m\"\n", "region", ""},
		{"router with a path", "version = 1\n[network]\ndelegated = [\"https://cid.contact/routing/v1\"]\n", "want a URL without a path", ""},
		{"bad address", "[network]\nlisten = [\"9096\"]\n", `network.listen "9096"`, "/ip4/0.0.0.0/tcp/9096"},
		{"not TOML", "version = ", "config.toml", ""},
	} {
		path := filepath.Join(t.TempDir(), "config.toml")
		if err := os.WriteFile(path, []byte(tc.text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := Load(path, Defaults())
		if err == nil || !strings.Contains(err.Error(), tc.want) || pinset.KindOf(err) != pinset.KindInvalid {
			t.Errorf("%s: got %v (kind %v), want an invalid error with %q", tc.name, err, pinset.KindOf(err).Info().Name, tc.want)
		}
		if !strings.Contains(pinset.HintOf(err), tc.hint) {
			t.Errorf("%s: hint %q, want %q in it", tc.name, pinset.HintOf(err), tc.hint)
		}
	}
}

func TestAllUsedPortsAreNamed(t *testing.T) {
	var cfg Config
	for _, setting := range []*string{&cfg.API.Listen, &cfg.Proxy.Listen} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		*setting = l.Addr().String()
	}

	cfg.Network.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
	var locks PortLocks
	defer locks.Release()
	err := cfg.CheckPorts("pinfold --dir /second", &locks)
	for _, want := range []string{"api.listen " + cfg.API.Listen, "proxy.listen " + cfg.Proxy.Listen} {
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "network.listen") {
			t.Errorf("got %v, want only the used ports, such as %s", err, want)
		}
	}

	if hint := pinset.HintOf(err); !strings.Contains(hint, "pinfold --dir /second config set api.listen 127.0.0.1:9104 proxy.listen 127.0.0.1:9105") {
		t.Errorf("hint %q", hint)
	}
}

func TestSaveAndLoadConfig(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.toml")
	cfg := Defaults()
	cfg.Name = `the "attic" \ \u`
	cfg.Give = SizeOf(123456789)
	cfg.Tags = []string{"a\x1b\a\v\x7f\u00ad", "ssd"}
	cfg.Household = "home-3é"
	cfg.IPFS.Node = "embedded"
	cfg.IPFS.Auth = "basic:u:p"
	cfg.Network.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
	cfg.Tracker.Grace = time.Minute
	cfg.API.Listen = ""
	if err := Save(path, Defaults(), cfg, api.ConfigChange{}); err != nil {
		t.Fatal(err)
	}

	got, err := Load(path, Defaults())
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(cfg, got); diff != "" {
		t.Errorf("configuration (-want +got):\n%s", diff)
	}
	if st, err := os.Stat(path); err != nil || !disktest.IsPrivate(st) {
		t.Errorf("mode %v, %v: it may hold a secret", st.Mode(), err)
	}
}

var update = flag.Bool("update", false, "write the tables in docs/guide")

// TestConfigurationPage compares the table in docs/guide/configuration.md with Config.
func TestConfigurationPage(t *testing.T) {
	const page = "../../../docs/guide/configuration.md"
	raw, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}

	var table strings.Builder
	table.WriteString("| key | default | meaning |\n|---|---|---|\n")
	def := Defaults()
	for _, s := range Settings() {
		value := reflect.TypeFor[Config]().FieldByIndex(s.field).Tag.Get("default")
		if text := s.Text(&def); value == "" && text != "" {
			value = "`" + text + "`"
			if d, ok := reflect.ValueOf(def).FieldByIndex(s.field).Interface().(time.Duration); ok {
				value = pinset.FormatDuration(d)
			}
		}
		fmt.Fprintf(&table, "| `%s` | %s | %s |\n", s.Key, value, regexp.MustCompile(`'([^' ]+( [^' ]+)*)'`).ReplaceAllString(s.doc, "`$1`"))
	}

	before, rest, _ := strings.Cut(string(raw), "| key |")
	want := before + table.String()
	if _, after, found := strings.Cut(rest, "\n\n"); found {
		want += "\n" + after
	}
	if *update {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if diff := cmp.Diff(string(raw), want); diff != "" {
		t.Errorf("update it with: go test ./internal/daemon/config -run ConfigurationPage -update\n%s", diff)
	}
}

// The APIs can change the live settings. So none of them may run a program or name a file.
func TestLiveSettingsAreHarmless(t *testing.T) {
	harmless := strings.Fields("name give tags region household notify.webhook notify.desktop notify.severity traffic.day traffic.month traffic.schedule traffic.yield traffic.paused_until")
	for _, s := range Settings() {
		if s.Has("live") && !slices.Contains(harmless, s.Key) {
			t.Errorf("the APIs can change %s; if it neither runs a program nor names a file, add it to this test", s.Key)
		}
	}
}
