package cli

import (
	"log"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"

	logging "github.com/ipfs/go-log/v2"
	"github.com/libp2p/go-libp2p/gologshim"

	"github.com/pinfold/pinfold/internal/system/logs"
)

func TestLogIsPrintedAsSentences(t *testing.T) {
	var out strings.Builder
	log := slog.New(sentenceHandler{out: &out, level: slog.LevelInfo}).With("component", "gossip")
	log.Warn("cannot save", "file", "my notes", "err", `open "a=b": denied`, "do", "free some space")
	log.Info("can save again", logs.Ends("cannot save"))
	log.Info("compacted the history")
	log.Info("bob is online", logs.Event("member-online"), "member", "bob", "cluster_name", "family")

	want := `warning: cannot save (file my notes): open "a=b": denied
to do: free some space
can save again
family: bob is online
`
	if out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}

// The loggers of libraries are global, so the test starts itself as another process.
func TestLibrariesAreSilent(t *testing.T) {
	if os.Getenv("LOG_AS_LIBRARIES") != "" {
		os.Args = []string{"pinfold", "version"}
		Main()
		log.Print("noise of quic")
		logging.Logger("boxo").Error("noise of boxo")
		gologshim.Logger("swarm").Error("noise of libp2p")
		return
	}

	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "LOG_AS_LIBRARIES=1", "GOLOG_LOG_LEVEL=")
	if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "noise") {
		t.Errorf("error = %v, want success and no noise in the output: %s", err, out)
	}
}

func TestJSONLogWritesACIDAsAString(t *testing.T) {
	var out strings.Builder
	slog.New(slog.NewJSONHandler(&out, logOptions(slog.LevelInfo))).With("root", longCID).Info("pinned", "cid", longCID)
	contains(t, "the log", out.String(), `"root":"`+longCID.String()+`","cid":"`+longCID.String()+`"`)
}
