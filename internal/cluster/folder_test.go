package cluster_test

import (
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/pinset"
)

func TestFolderOfAListNamesTheList(t *testing.T) {
	err := cluster.CheckChangeable(pinset.Pin{Name: "maps", Owner: "list:rescue"}, "")
	if err == nil || !strings.Contains(err.Error(), `in the list "rescue"`) {
		t.Errorf("error = %v, want one that names the list", err)
	}
}
