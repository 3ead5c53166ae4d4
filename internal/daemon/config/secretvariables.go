package config

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/pinfold/pinfold/pinset"
)

// secretVariables returns the names of all variables that contain a secret.
func secretVariables() []string {
	names := []string{ // these are no settings
		"PINFOLD_API_PASSWORD",
		"PINFOLD_INVITE",
		"PINFOLD_NODE_AUTH",
		"PINFOLD_TOKEN",
		"PINFOLD_TOKEN_SECRET",
	}
	for _, s := range settings {
		if s.Has("secret") {
			names = append(names, EnvName(s.Key))
		}
	}
	return names
}

// fileSuffix makes the name of the variable that has the path of a secret in place of its value.
const fileSuffix = "_FILE"

// takenSecret is a secret that TakeSecrets has removed from the environment.
type takenSecret struct {
	value string
	file  string // absolute path, if the value is from a file
}

// takenSecrets has the secrets by the name of their variable, without fileSuffix.
var takenSecrets map[string]takenSecret

// TakeSecrets reads each secret from its variable NAME, or from the file in NAME_FILE. It removes both
// variables, so that no child process inherits them. Call it before the program starts goroutines.
// It implies UseEnvironment.
func TakeSecrets() error {
	UseEnvironment()
	takenSecrets = map[string]takenSecret{}
	for _, name := range secretVariables() {
		value, isSet := os.LookupEnv(name)
		file := os.Getenv(name + fileSuffix)
		if err := errors.Join(os.Unsetenv(name), os.Unsetenv(name+fileSuffix)); err != nil {
			return err
		}

		switch {
		case file != "" && value != "":
			return pinset.Invalid("both %s and %s are set", name, name+fileSuffix).WithHint("remove one of them")
		case file != "":
			path, err := filepath.Abs(file)
			if err == nil {
				value, err = ReadSecret(path)
			}
			if err != nil {
				return pinset.Invalid("read the file in %s: %w", name+fileSuffix, err).WithHint("name a file that has the secret, and that this user can read")
			}
			takenSecrets[name] = takenSecret{value, path}
		case value == "" && (name == EnvName("secret") || name == EnvName("key_seed")):
			// With an empty variable in place of the saved value, a new peer would found a cluster or make a new key.
		case isSet:
			takenSecrets[name] = takenSecret{value: value}
		}
	}
	return nil
}

// ReadSecret returns the content of a file without the white space around it. An empty file is an
// error. No error contains the path, because people put the secret there by mistake.
func ReadSecret(path string) (string, error) {
	raw, err := os.ReadFile(path)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return "", failed.Err
	}

	secret := strings.TrimSpace(string(raw))
	if secret == "" {
		return "", errors.New("the file is empty")
	}
	return secret, nil
}

// usesEnvironment is true once UseEnvironment was called.
var usesEnvironment atomic.Bool

// UseEnvironment makes the PINFOLD_ variables apply to all peers of this process. The command line
// calls it. Without it they count as unset, because the environment belongs to another program.
func UseEnvironment() { usesEnvironment.Store(true) }

// Getenv is like os.Getenv, but also knows the secrets that TakeSecrets has taken. It returns ""
// until UseEnvironment was called. A peer reads no PINFOLD_ variable in any other way.
func Getenv(name string) string {
	value, _ := lookupEnv(name)
	return value
}

func lookupEnv(name string) (string, bool) {
	if !usesEnvironment.Load() {
		return "", false
	}
	if secret, ok := takenSecrets[name]; ok {
		return secret.value, true
	}
	return os.LookupEnv(name)
}

// SecretFile returns the path of the file from which the environment has a setting, or "".
func SecretFile(key string) string { return takenSecrets[EnvName(key)].file }

// EnvironWithSecrets returns the environment for a child process that is the peer itself.
func EnvironWithSecrets() []string {
	environ := os.Environ()
	for name, secret := range takenSecrets {
		if secret.file != "" {
			environ = append(environ, name+fileSuffix+"="+secret.file)
		} else {
			environ = append(environ, name+"="+secret.value)
		}
	}
	return environ
}
