package repotest

import (
	"regexp"
	"strings"
	"testing"
)

const itemPackage = "internal/cluster/item/"

// rulesOfVersions has what only package item may do, and says why a file or folder may do it as well.
var rulesOfVersions = []struct {
	deed    string
	matches *regexp.Regexp
	except  map[string]string
}{
	{
		deed:    "numbers a version",
		matches: regexp.MustCompile(`\.After\(\w+, [\w."]+, |\.Number = `),
		except: map[string]string{
			"pinset/":                              "it has the fields, and their arithmetic",
			"internal/features/publish/version.go": "the published list is numbered by its time, and has no files",
			"internal/features/volunteer/plan.go":  "a volunteer's pins repeat the numbers of a published list",
		},
	},
	{
		deed:    "reads withdrawals",
		matches: regexp.MustCompile(`\bpinset\.(DecodeWithdrawals|WithdrawalPrefix)\b`),
	},
	{
		deed:    "opens a private tree",
		matches: regexp.MustCompile(`\bprivate\.(Open|Reader|FilesReader|PrivateReader|Pieces|Without)\(`),
		except:  map[string]string{"internal/cli/rescue.go": "it reads a disk, without a peer or its state"},
	},
}

func TestOnlyItemKnowsTheRulesOfVersions(t *testing.T) {
	for _, rule := range rulesOfVersions {
		isDoneInItem := false
		for _, s := range sources(t) {
			use := rule.matches.Find(s.text)
			if use == nil || s.test || isTestSupport(s.dir) {
				continue
			}

			isAllowed := strings.HasPrefix(s.path, itemPackage)
			isDoneInItem = isDoneInItem || isAllowed
			for prefix := range rule.except {
				isAllowed = isAllowed || strings.HasPrefix(s.path, prefix)
			}
			if !isAllowed {
				t.Errorf("%s %s with %q, and so can miss a rule: use package item", s.path, rule.deed, use)
			}
		}
		if !isDoneInItem {
			t.Errorf("this test no longer sees how package item %s", rule.deed)
		}
	}
}
