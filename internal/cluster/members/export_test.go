package members

import (
	"time"
)

// This file gives the tests in package members_test access to unexported names.

var PresenceKey = presenceKey

func (ms *Members) Woke() {
	ms.presence.mu.Lock()
	defer ms.presence.mu.Unlock()
	ms.presence.awake = time.Now()
}

func (ms *Members) SetContainerIP(ip string) { ms.cfg.ContainerIP = ip }

var ParseAddrs = addrs
