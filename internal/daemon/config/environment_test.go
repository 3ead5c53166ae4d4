package config

import (
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
)

func TestIgnoredVariablesAreNamed(t *testing.T) {
	for name, want := range map[string]string{
		"PINFOLD_GIVE": "", "PINFOLD_INVITE": "", "PINFOLD_EVENT_TEXT": "", "HOME": "",
		"PINFOLD_GIVEE":         "did you mean PINFOLD_GIVE?",
		"PINFOLD_PEER":          "did you mean PINFOLD_PEERS?",
		"PINFOLD_PORT_9096_TCP": "is ignored",
		"CLUSTER_SECRET":        "into PINFOLD_SECRET",
	} {
		got := strings.Join(IgnoredVariables([]string{name + "=the-value"}), "\n")
		if (got == "") != (want == "") || !strings.HasSuffix(got, want) || strings.Contains(got, "the-value") {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

func TestNoTokenSetsSecretOrHosts(t *testing.T) {
	for _, s := range Touched(api.ConfigChange{Unset: []string{"secret", "peers"}}) {
		if s.Has("live") || s.Has("token") {
			t.Errorf("a token may change %s", s.Key)
		}
	}
}
