package cli

import (
	"testing"

	"github.com/pinfold/pinfold/testnet"
)

func TestBoardShowsTheNewestNamesThatFit(t *testing.T) {
	for want, names := range map[string]testnet.Names{
		"-":                               {},
		"diary, song":                     {Newest: []string{"song", "diary"}, Total: 2},
		"letter, one.txt, photo, song +8": {Newest: []string{"one.txt", "song", "photo", "letter", "diary"}, Total: 12},
		"\uFFFD[2J and a lon…":            {Newest: []string{"\033[2J and a long name"}, Total: 1},
	} {
		if got := nameList(names); got != want {
			t.Errorf("names = %q, want %q", got, want)
		}
	}
}
