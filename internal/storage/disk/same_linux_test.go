package disk

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestVolumesLeadToTheirPhysicalDisks(t *testing.T) {
	sys, err := filepath.EvalSymlinks(t.TempDir())
	at := func(path string) string { return filepath.Join(sys, path) }
	for _, dir := range []string{"sda/sda1/partition", "sda/sda2/partition", "sdb", "virtual/crypt/slaves", "virtual/raid/slaves", "virtual/zram", "virtual/lost/loop"} {
		err = errors.Join(err, os.MkdirAll(at(dir), 0o700))
	}
	for link, target := range map[string]string{"virtual/crypt/slaves/a": "sda/sda2", "virtual/raid/slaves/a": "virtual/crypt", "virtual/raid/slaves/b": "sdb"} {
		err = errors.Join(err, os.Symlink(at(target), at(link)))
	}
	if err := errors.Join(err, os.WriteFile(at("virtual/lost/loop/backing_file"), []byte(at("gone (deleted)\n")), 0o600)); err != nil {
		t.Fatal(err)
	}

	for device, want := range map[string][]string{
		"sda/sda1": {at("sda")}, "virtual/crypt": {at("sda")}, "virtual/raid": {at("sda"), at("sdb")},
		"virtual/zram": nil, "virtual/lost": nil, "unknown": nil,
	} {
		if got := disksBelow(at(device)); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", device, got, want)
		}
	}
}
