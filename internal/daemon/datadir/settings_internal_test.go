package datadir

import "testing"

func TestListenersAtTwoAddressesCanHaveOnePort(t *testing.T) {
	for other, want := range map[string]bool{"127.0.0.2:8081": true, "127.0.0.1:8081": false, "0.0.0.0:8081": false, "localhost:8081": false} {
		if got := areApart("127.0.0.1:8081", other); got != want {
			t.Errorf("127.0.0.1:8081 is apart from %s: %v, want %v", other, got, want)
		}
	}
}
