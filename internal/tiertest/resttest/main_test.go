//go:build secondtier

package main

import (
	"strings"
	"testing"
)

func TestSkipsOnlyWhatHasRun(t *testing.T) {
	const events = `
		{"Action":"pass","Package":"p","Test":"TestSame/row"}
		{"Action":"pass","Package":"p","Test":"TestSame"}
		{"Action":"skip","Package":"p","Test":"TestSlow"}
		{"Action":"pass","Package":"other","Test":"TestElsewhere"}
		{"Action":"pass","Package":"p","Test":"TestNodes/embedded_(1)"}
		{"Action":"skip","Package":"p","Test":"TestNodes/kubo"}
		{"Action":"pass","Package":"p","Test":"TestNodes"}
		{"Action":"pass","Package":"p"}`

	done, err := finished(strings.NewReader(events), "p")
	if got, want := pattern(done), `^TestNodes$/^embedded_\(1\)$|^TestSame$`; err != nil || got != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}
