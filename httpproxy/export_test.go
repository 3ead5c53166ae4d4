package httpproxy

import "testing"

// SetWebUI replaces the path of IPFS WebUI until the test ends.
func SetWebUI(t *testing.T, path string) {
	old := webUIPath
	webUIPath = path
	t.Cleanup(func() { webUIPath = old })
}
