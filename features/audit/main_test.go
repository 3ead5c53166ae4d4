package audit_test

import (
	"testing"

	"github.com/pinfold/pinfold/daemon/daemontest"
)

func TestMain(m *testing.M) { daemontest.Main(m) }
