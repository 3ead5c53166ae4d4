package pinset

import "testing"

func TestErrorsOfLibrariesBecomePlain(t *testing.T) {
	for text, want := range map[string]string{
		"publish the name: failed to find any peer in table":                                   "publish the name: there is no connection to the public IPFS network",
		"no answer: failed to dial: failed to dial 12D3: all dials failed\n  * [/ip4] refused": "no answer: the other computer cannot be reached",
		"read the block: context deadline exceeded":                                            "read the block: it took too long",
		"ask bob: stream reset (remote): code: 0x0: transport error":                           "ask bob: the connection was lost",
		"the disk is full": "the disk is full",
	} {
		if got := Plain(text); got != want {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	}
}
