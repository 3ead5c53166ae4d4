package save

import (
	"strings"
	"testing"
)

func TestMadeUpNamesAreNoDevices(t *testing.T) {
	for stored, device := range map[string]string{"nul.txt": "nul", "CON": "CON", "aux.tar.gz": "aux", "Com1 .c": "Com1"} {
		e := entry{name: stored}
		for _, name := range []string{otherName(stored), e.partName(), e.incompleteCAR()} {
			if stem, _, _ := strings.Cut(name, "."); strings.TrimSpace(stem) == device {
				t.Errorf("%q is written as %q, which is a device on Windows", stored, name)
			}
		}
	}
}
