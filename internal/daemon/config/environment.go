package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/internal/text/spelling"
)

// EnvName returns, for example, PINFOLD_IPFS_API for the setting "ipfs.api".
func EnvName(key string) string {
	return "PINFOLD_" + strings.ToUpper(strings.ReplaceAll(key, ".", "_"))
}

// FromEnvironment returns the settings in the environment variables of this process; see UseEnvironment.
func FromEnvironment() map[string]string {
	out := map[string]string{}
	for _, s := range Settings() {
		if text, ok := lookupEnv(EnvName(s.Key)); ok {
			out[s.Key] = text
		}
	}
	if out["ipfs.node"] == "auto" { // as in the file; otherwise each start would choose anew
		delete(out, "ipfs.node")
	}
	return AsTyped(out)
}

// otherVariables are the variables of pinfold that are neither settings nor secrets. A name that ends in an
// underscore stands for all that begin with it.
var otherVariables = []string{"PINFOLD_API", "PINFOLD_CLUSTER", containerVariable, "PINFOLD_PATH", "PINFOLD_EVENT_", "PINFOLD_TEST_", "PINFOLD_TESTNET_"}

// IgnoredVariables returns a warning for each entry of os.Environ that seems to be meant for
// pinfold, but has no effect. That is no error, because Kubernetes sets such variables by itself.
func IgnoredVariables(environ []string) (warnings []string) {
	const prefix = "PINFOLD_"
	var known []string
	for _, name := range otherVariables {
		known = append(known, strings.TrimPrefix(name, prefix))
	}
	for _, name := range secretVariables() {
		name = strings.TrimPrefix(name, prefix)
		known = append(known, name, name+fileSuffix)
	}
	for _, s := range settings {
		known = append(known, strings.TrimPrefix(EnvName(s.Key), prefix))
	}

	for _, entry := range slices.Sorted(slices.Values(environ)) {
		name, _, _ := strings.Cut(entry, "=")
		rest, isOurs := strings.CutPrefix(name, prefix)
		matches := func(k string) bool { return rest == k || strings.HasSuffix(k, "_") && strings.HasPrefix(rest, k) }

		switch nearest := spelling.Nearest(strings.ToUpper(rest), known); {
		case name == "CLUSTER_SECRET":
			warnings = append(warnings, "CLUSTER_SECRET is ignored, because some ipfs-clusters publish theirs; put a new secret into PINFOLD_SECRET")
		case !isOurs || slices.ContainsFunc(known, matches):
		case nearest != "":
			warnings = append(warnings, fmt.Sprintf("the unknown variable %s is ignored; did you mean %s?", name, prefix+nearest))
		default:
			warnings = append(warnings, fmt.Sprintf("the unknown variable %s is ignored", name))
		}
	}
	return warnings
}
