package homestest

import (
	"testing"

	"github.com/pinfold/pinfold/cli/clitest"
)

func TestMain(m *testing.M) { clitest.Main(m) }

func TestHomes(t *testing.T) { clitest.RunHomes(t) }
