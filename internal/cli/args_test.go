package cli

import (
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestFlagsWorkAfterArguments(t *testing.T) {
	a := app(Streams{})
	for _, tc := range []struct{ in, want string }{
		{"pinfold", "pinfold"},
		{"pinfold status --json", "pinfold --json status"},
		{"pinfold pin add CID --name N --replication 2", "pinfold pin add --name N --replication 2 CID"},
		{"pinfold pin add A B --direct C", "pinfold pin add --direct A B C"},
		{"pinfold pin add CID --replication -1", "pinfold pin add --replication -1 CID"},
		{"pinfold pin add CID --name=N --dir D", "pinfold --dir D pin add --name=N CID"},
		{"pinfold get CID -o out", "pinfold get -o out CID"},
		{"pinfold add -r dir -w --cid-version 1", "pinfold add -r -w --cid-version 1 dir"},
		{"pinfold add dir -Qrw", "pinfold add -Qrw dir"},
		{"pinfold get CID -o=out", "pinfold get -o=out CID"},
		{"pinfold add - --name x", "pinfold add --name x -"},
		{"pinfold --dir D testnet --peers 3", "pinfold --dir D testnet --peers 3"},
		{"pinfold testnet cut p1,p2 p3 --in D", "pinfold testnet cut --in D p1,p2 p3"},
		{"pinfold add -- -odd-name", "pinfold add -- -odd-name"},
		{"pinfold pin rm add", "pinfold pin rm add"},
		{"pinfold status --no-such CID", "pinfold status --no-such CID"},
		{"pinfold join --give 500GB INVITE", "pinfold join --give 500GB INVITE"},
		{"pinfold pin add CID --wait", "pinfold pin add --wait=pinned CID"},
		{"pinfold add --wait pinned.txt", "pinfold add --wait=pinned pinned.txt"},
		{"pinfold add file --wait pinned:2", "pinfold add --wait pinned:2 file"},
		{"pinfold pin add CID --name", "pinfold pin add --name"}, // urfave/cli then reports that the value is missing
		{"pinfold pin add CID --dir", "pinfold --dir"},
	} {
		if got := strings.Join(reorderFlags(a, strings.Fields(tc.in)), " "); got != tc.want {
			t.Errorf("%q: got %q, want %q", tc.in, got, tc.want)
		}
	}
}

func TestOneOptionSkipsQuestions(t *testing.T) {
	walk(app(Streams{}).Commands, nil, func(path []string, c *cli.Command) {
		for _, f := range c.Flags {
			name := f.Names()[0]
			usage := f.(cli.DocGenerationFlag).GetUsage()
			if strings.Contains(usage, "do not ask") && name != "yes" {
				t.Errorf("%s: --%s skips a question, so call it --yes", strings.Join(path, " "), name)
			}
		}
	})
}
