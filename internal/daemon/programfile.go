package daemon

import (
	"io/fs"
	"os"

	"github.com/pinfold/pinfold/internal/health"
)

// thisProgram is the file from which this process has started.
var thisProgram = func() programFile {
	path, _ := os.Executable() // without a path, there is no finding
	return statProgram(path)
}()

// CheckProgramFile returns a finding if an upgrade has replaced the file from which this process has started.
func CheckProgramFile() []health.Finding { return thisProgram.health() }

// programFile is the file of a program, as it was at one time.
type programFile struct {
	path string
	info fs.FileInfo // nil if the file was not there
}

func statProgram(path string) programFile {
	info, _ := os.Stat(path)
	return programFile{path, info}
}

// health returns a finding if another file has taken the place of p, as after an upgrade.
func (p programFile) health() []health.Finding {
	now := statProgram(p.path).info
	if p.info == nil || now == nil {
		return nil
	}
	if now.Size() == p.info.Size() && now.ModTime().Equal(p.info.ModTime()) {
		return nil
	}
	return []health.Finding{kindRestartNeeded.Found(nil)}
}
