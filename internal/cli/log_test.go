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
)

func TestLogIsPrintedAsSentences(t *testing.T) {
	var out strings.Builder
	log := slog.New(slog.NewTextHandler(sentenceWriter{&out}, nil)).With("component", "gossip", "cluster", "my friends")
	log.Warn("cannot save", "err", `open "a=b": denied`, "do", "free some space")

	want := "  warning: cannot save (cluster my friends): open \"a=b\": denied\nto do: free some space\n"
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("got %q, want the time and %q", &out, want)
	}
}

func TestReadableLogKeepsOtherLines(t *testing.T) {
	if got := readableLog("time=now level=ERROR msg=stopped do=\"\"\npanic: a=b\n"); got != "error: stopped\npanic: a=b" {
		t.Errorf("log = %q, want the error shortened and the panic unchanged", got)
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
