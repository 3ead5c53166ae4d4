package pinset

import (
	"testing"

	"github.com/pinfold/pinfold/internal/text/shell"
)

func TestNameNeverBecomesAFlag(t *testing.T) {
	for want, action := range map[string]Action{
		"pinfold peers evict -- --force":                DoPeersEvict.With("--force"),
		`pinfold peers role -- "-a b" admin`:            DoPeersRole.With("-a b", "admin"),
		"pinfold pin rm x --force":                      DoPinRm.With("x", "--force"),
		"pinfold pin rm --version 1 -- --force":         DoPinRm.With(Name("--force"), "--version", 1),
		"pinfold pin rm --owner --owner -- -x":          DoPinRm.With("--owner", "--owner", "-x"),
		`pinfold follow sync --force -- "--renews"`:     DoFollowSyncForce.With(shell.Quote("--renews")),
		"pinfold policy set replication=-1":             DoPolicySetReplication.With(-1),
		"ipfs pin ls --names":                           DoOtherProgram.With("ipfs", "pin", "ls", "--names").At("pinfold --dir d"),
		"pinfold --dir -d up":                           DoWithDir.With("-d", "up").At("pinfold --dir d"),
		"pinfold --dir d --cluster c peers evict -- -x": DoPeersEvict.With("-x").At("pinfold --dir d --cluster c"),
	} {
		if got := action.String(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestAdviceSelectsThePeer(t *testing.T) {
	todo := Advise("there, run %q. Here: %s", DoStatus.Elsewhere(), DoStatus).At("pinfold --dir d")
	if want := "there, run `pinfold status`. Here: pinfold --dir d status"; todo.Advice != want {
		t.Errorf("got %q, want %q", todo.Advice, want)
	}
}
