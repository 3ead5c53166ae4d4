package web

import (
	"strings"
	"testing"
)

func TestAdviceOnUnlistedDataHasOneLink(t *testing.T) {
	got := new(view).Advice("To see it: pinfold unlisted\nTo pin it again: pinfold unlisted pin\nTo delete it: pinfold unlisted delete")
	if strings.Count(string(got), "Open the overview") != 1 {
		t.Error(got)
	}
}
