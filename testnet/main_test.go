//go:build secondtier

package testnet_test

import (
	"testing"

	"github.com/pinfold/pinfold/testnet/testnettest"
)

func TestMain(m *testing.M) { testnettest.MainAsProgram(m) }
