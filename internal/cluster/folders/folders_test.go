package folders_test

import (
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/pinset"
)

func TestFolderOfAListNamesTheList(t *testing.T) {
	err := folders.CheckChangeable(pinset.Pin{Name: "maps", Owner: "list:rescue"}, "")
	if err == nil || !strings.Contains(err.Error(), `in the list "rescue"`) {
		t.Errorf("error = %v, want one that names the list", err)
	}
}
