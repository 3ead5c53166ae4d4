package datadir

import (
	"os"
	"testing"
)

func TestDirectoryBecomesPrivateOnWindows(t *testing.T) {
	const (
		home  = "D:(A;OICIID;FA;;;SY)(A;OICIID;FA;;;BA)(A;OICIID;FA;;;S-1-5-21-1-2-3-1001)"
		drive = "D:AI(A;OICIID;FA;;;BA)(A;OICIID;FA;;;SY)(A;OICIID;0x1200a9;;;BU)(A;ID;0x1301bf;;;AU)"
	)
	for _, tc := range []struct{ name, list, file, want string }{
		{"in the home", home, "photo.jpg", "unchanged"},
		{"denied to everyone else", home + "(D;;FA;;;WD)", "", "unchanged"},
		{"new on another drive", drive, "", "restricted"},
		{"without a list", "D:NO_ACCESS_CONTROL", "", "restricted"},
		{"from an earlier version", drive, "identity.key", "restricted"},
		{"with the files of others", drive, "photo.jpg", "refused"},
	} {
		d := Dir(t.TempDir())
		if tc.file != "" {
			if err := os.WriteFile(d.Path(tc.file), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}

		got := "unchanged"
		err := d.makePrivate(tc.list, func(string) error {
			got = "restricted"
			return nil
		})
		if err != nil {
			got = "refused"
		}
		if got != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
}
