package config

import (
	"strings"
	"testing"
)

func TestKeySeedIsASecondSecret(t *testing.T) {
	const secret = "8f3a1c5e7b9d2f4061a3c5e7092b4d6f8a1c3e507294b6d8fa0c2e4163859b7d"
	for seed, want := range map[string]string{
		"":                      "",
		"0" + secret[1:]:        "",
		"hunter2":               "key_seed: ",
		secret:                  "the same as secret",
		strings.ToUpper(secret): "the same as secret",
	} {
		cfg := Defaults()
		cfg.Secret = secret
		cfg.KeySeed = seed
		err := cfg.Validate()
		if (err == nil) != (want == "") {
			t.Errorf("%q: %v, want %q", seed, err, want)
		} else if err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), seed)) {
			t.Errorf("%q: %v, want %q without the seed", seed, err, want)
		}
	}
}
