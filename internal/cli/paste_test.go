package cli

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
)

func TestInviteIsReadFromAMessage(t *testing.T) {
	invite, err := os.ReadFile("../../identity/testdata/golden/invite")
	if err != nil {
		t.Fatal(err)
	}

	message := "pinfold 1.0 is what we use.\n\n> " + string(invite[:70]) + "\n> " + string(invite[70:]) + " See you!\nAnn"
	c := cli.NewContext(app(Streams{In: strings.NewReader(message)}), nil, nil)
	text, err := readInvite(c, identity.ParseInvite)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := identity.ParseInvite(text); err != nil {
		t.Errorf("read %q, want the whole invite: %v", text, err)
	}
}

func TestMistakesAreFoundBeforeTheInviteIsRead(t *testing.T) {
	t.Setenv("PINFOLD_IPFS_NODE", "embedded")
	for args, want := range map[string]string{
		"join --give 900TB":      "cannot lend 900 TB",
		"join --again":           "in no cluster",
		"join --api 127.0.0.1:1": "127.0.0.1:1",
		"link join --give 12XB":  "12XB",
	} {
		var out bytes.Buffer
		in := strings.NewReader("the invite\n")
		Run(t.Context(), append([]string{"pinfold", "--dir", disktest.ShortDir(t)}, strings.Fields(args)...), Streams{In: in, Out: &out, Err: &out})

		contains(t, args, out.String(), want)
		if in.Len() == 0 {
			t.Errorf("%s has read the invite, want the error first", args)
		}
	}
}
