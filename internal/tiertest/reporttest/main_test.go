//go:build secondtier

package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestFailuresComeLast(t *testing.T) {
	events := `
		{"Action":"output","Package":"p","Test":"TestA/row","Output":"=== RUN TestA/row\n"}
		{"Action":"output","Package":"p","Test":"TestA/row","Output":"a_test.go:1: wrong\n"}
		{"Action":"fail","Package":"p","Test":"TestA/row"}
		{"Action":"output","Package":"p","Test":"TestA","Output":"--- FAIL: TestA\n"}
		{"Action":"fail","Package":"p","Test":"TestA"}
		{"Action":"output","Package":"p","Test":"TestB","Output":"a log\n"}
		{"Action":"pass","Package":"p","Test":"TestB"}
		{"Action":"fail","Package":"p","Elapsed":2}
		{"Action":"output","Package":"q","Test":"TestC","Output":"panic: timed out\n"}
		{"Action":"output","Package":"q","Output":"FAIL q\n"}
		{"Action":"fail","Package":"q","Elapsed":60}
		{"Action":"outp`
	want := `== the slowest packages, in all steps together
   60 s  q
    2 s  p
== FAILED: q 
FAIL q
== FAILED: q TestC
panic: timed out
== FAILED: p TestA/row
a_test.go:1: wrong
`

	var r report
	var got strings.Builder
	r.read(strings.NewReader(events))
	r.print(&got)
	if diff := cmp.Diff(want, got.String()); diff != "" {
		t.Errorf("report (-want +got):\n%s", diff)
	}
}
