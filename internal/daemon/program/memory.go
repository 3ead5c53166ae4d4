package program

import (
	"log/slog"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// outsideGo is the memory in bytes that Go's runtime does not count: the caches of the databases, and
// the part of the program file that is in use.
const outsideGo = 64 << 20

// limitMemory tells Go's collector the memory limit of the container or the service, unless GOMEMLIMIT
// is set. The collector would otherwise let the heap grow to twice its live size, and the kernel would
// kill the program.
func limitMemory(log *slog.Logger) {
	forGo := func() (uint64, error) {
		limit, err := memlimit.FromCgroup()
		return limit - min(outsideGo, limit/2), err
	}
	if _, err := memlimit.Set(memlimit.WithProvider(forGo)); err != nil {
		log.Debug("cannot find out whether memory is limited", "err", err)
	}
}
