package cli

import "strings"

// aliases maps the spellings of earlier versions to the present ones, so that scripts keep working.
// A key is a command, or a command with one of its options. No help, hint or guide may show a key.
var aliases = map[string]string{
	"give":    "config set give",
	"set":     "config set",
	"pause":   "queue pause",
	"resume":  "queue resume",
	"recover": "queue recover",
	"role":    "peers role",
	"evict":   "peers evict",
	"replace": "peers replace",
	"confirm": "peers confirm",
	"undrain": "drain --stop",
	"balance": "plan balance",
	"explain": "status explain",
	"tree":    "link tree",
	"secret":  "cluster secret",
	"receipt": "audit receipt",

	"audit receipt verify": "audit verify", // the second step for "receipt verify"

	// The options of "set" have become keys.
	"config set --name":             "config set name",
	"config set --give":             "config set give",
	"config set --household":        "config set household",
	"config set --region":           "config set region",
	"config set --tags":             "config set tags",
	"config set --tag":              "config set tags",
	"config set --traffic-day":      "config set traffic.day",
	"config set --traffic-month":    "config set traffic.month",
	"config set --traffic-schedule": "config set traffic.schedule",
	"config set --schedule":         "config set traffic.schedule",

	"state publish --force":   "state publish --yes",
	"state publish -f":        "state publish --yes",
	"trash empty --force":     "trash empty --yes",
	"trash empty -f":          "trash empty --yes",
	"unlisted delete --force": "unlisted delete --yes",
	"unlisted delete -f":      "unlisted delete --yes",

	"leave --now":             "leave --force",
	"get --overwrite":         "get --force",
	"pin deleted --overwrite": "pin deleted --force",

	"pin ls --status":  "pin ls --filter",
	"status --deficit": "status --filter=short",
}

// presentCommand returns the words that replace a command, or nil if it is not an old spelling.
func presentCommand(path []string, word string) []string {
	present, isOld := aliases[strings.TrimSpace(strings.Join(path, " ")+" "+word)]
	if !isOld {
		return nil
	}
	return strings.Fields(present)
}

// presentOption returns the present spelling of an option of a command, such as "--force" or "--filter=error".
// The result has no dashes if the option has become an argument.
func presentOption(path []string, word string) string {
	command := strings.Join(path, " ") + " "
	present, isOld := aliases[command+dashed(flagName(word))]
	if !isOld {
		return word
	}
	option := strings.TrimPrefix(present, command)
	if _, value, hasValue := strings.Cut(word, "="); hasValue && !strings.Contains(option, "=") {
		return option + "=" + value
	}
	return option
}
