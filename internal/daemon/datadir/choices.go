package datadir

import (
	"bytes"
	"encoding/json"
	"maps"
	"os"

	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

const choicesFile = "choices.json"

// choices are the settings that pinfold keeps for itself, because config.toml belongs to the user.
// A choice ends when the user sets or unsets its key with a command.
type choices map[string]choice

// choice is the value of one setting. config.toml overrides it, unless it protects private data.
type choice struct {
	Value    string `json:"value,omitempty"`
	File     string `json:"file,omitempty"`     // path of the file that has the value, which is a secret
	Protects string `json:"protects,omitempty"` // which data, as the user is told
}

func (d Dir) readChoices() (choices, error) {
	all := choices{}
	if !d.Has(choicesFile) {
		return all, nil
	}

	raw, err := os.ReadFile(d.Path(choicesFile))
	if err != nil {
		return nil, d.WriteError("read the settings in", err)
	}
	if json.Unmarshal(raw, &all) != nil || all == nil {
		return nil, pinset.Invalid("%s is damaged", d.Path(choicesFile)).
			WithHint("restore the file from a backup. Without one, remove it, and check ipfs.public and the other settings before you start pinfold")
	}
	if config.OthersCanWrite(d.Path(choicesFile)) {
		delete(all, config.CommandKey)
	}
	return all, nil
}

// changeChoices writes nothing if the choices stay the same, so that a peer starts on a full disk.
func (d Dir) changeChoices(change func(choices)) error {
	before, err := d.readChoices()
	if err != nil {
		return err
	}

	all := maps.Clone(before)
	change(all)
	if maps.Equal(before, all) {
		return nil
	}

	raw, _ := json.MarshalIndent(all, "", "\t") // cannot fail for strings
	if err := disk.WriteFile(d.Path(choicesFile), append(raw, '\n')); err != nil {
		return d.WriteError("save the settings in", err)
	}
	return nil
}

// inForce returns the choices that the values of config.toml do not override.
func (all choices) inForce(file map[string]string) choices {
	out := choices{}
	for key, c := range all {
		if _, isInFile := file[key]; !isInFile || c.Protects != "" {
			out[key] = c
		}
	}
	return out
}

// values returns the value of each choice. It reads no secret that env overrides, because its file may be gone.
func (all choices) values(env map[string]string) (map[string]string, error) {
	out := map[string]string{}
	for key, c := range all {
		out[key] = c.Value
		if _, isInEnv := env[key]; c.File == "" || isInEnv {
			continue
		}

		secret, err := config.ReadSecret(c.File)
		if err != nil {
			return nil, pinset.Invalid("read %s from %s: %w", key, c.File, err).
				WithHint("put the file back, or save another value: %s", pinset.DoConfigSet.With(key, "VALUE"))
		}
		out[key] = secret
	}
	return config.AsTyped(out), nil
}

// Choose saves values that pinfold has chosen. They apply where config.toml has none.
func (d Dir) Choose(values map[string]string) error {
	return d.changeChoices(func(all choices) {
		for key, value := range values {
			if all[key].Protects == "" {
				all[key] = choice{Value: value}
			}
		}
	})
}

// Protect is like Choose, but the values override config.toml. data names what they protect.
func (d Dir) Protect(data string, values map[string]string) error {
	return d.changeChoices(func(all choices) {
		for key, value := range values {
			all[key] = choice{Value: value, Protects: data}
		}
	})
}

// KeepPrivate sets ipfs.public to false, so that strangers cannot fetch what remains of a cluster.
func (d Dir) KeepPrivate() error {
	return d.Protect("the files of a private cluster that this computer was in", map[string]string{"ipfs.public": "false"})
}

// KeepName chooses the computer's name for a peer that has none, because that name can change.
func (d Dir) KeepName() error {
	file, all, err := d.readSettings()
	if err != nil || file["name"] != "" || all["name"].Value != "" {
		return err
	}
	return d.Choose(map[string]string{"name": config.Defaults().Name})
}

// Overruled returns the keys whose value in config.toml gives way to a choice, each with the data
// that the choice protects. cfg is the configuration that applies.
func (d Dir) Overruled(cfg config.Config) map[string]string {
	file, all, _ := d.readSettings() // whoever has loaded cfg has reported all errors
	wanted := cfg
	_ = wanted.Apply(file)

	out := map[string]string{}
	for key := range config.Diff(cfg, wanted) {
		if data := all[key].Protects; data != "" {
			out[key] = data
		}
	}
	return out
}

// SecretFile returns the path of the file from which a setting has its value, or "".
func (d Dir) SecretFile(key string) string {
	if _, ok := d.Environment()[key]; ok {
		return config.SecretFile(key)
	}
	file, all, _ := d.readSettings() // after an error, the peer does not start
	return all.inForce(file)[key].File
}

// BackUpSettings returns a function that undoes all later changes of config.toml and the choices.
func (d Dir) BackUpSettings() (restore func() error, err error) {
	before, err := d.readChoices()
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(d.Config())
	if err != nil && !os.IsNotExist(err) {
		return nil, err
	}

	return func() error {
		err := d.changeChoices(func(all choices) {
			clear(all)
			maps.Copy(all, before)
		})
		if now, _ := os.ReadFile(d.Config()); err != nil || bytes.Equal(now, text) {
			return err
		}
		return config.WriteFile(d.Config(), text)
	}, nil
}

// addChoices is the step to format 2. Format 1 has pinfold's choices in config.toml, where they
// now count as the user's. Only the protection of a former cluster must outlive that file.
func addChoices(d Dir) error {
	file, err := config.ReadFile(d.Config())
	if err != nil {
		return err
	}
	current, _, err := d.ReadClusters()
	if err != nil {
		return err
	}

	everJoined, _ := os.ReadDir(d.Path("clusters")) // a relay has no such folder
	if file["ipfs.public"] == "false" && len(everJoined) > len(current) {
		return d.KeepPrivate()
	}
	return nil
}

// distrustCommands makes sure that a command that others could have written does not run once its file is private.
func (d Dir) distrustCommands() error {
	if config.IgnoresCommand(d.Config()) {
		if err := disk.WriteFile(config.UncheckedMark(d.Config()), nil); err != nil {
			return err
		}
	}

	path := d.Path(choicesFile)
	if !config.OthersCanWrite(path) {
		return nil
	}
	raw, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var all choices
	if json.Unmarshal(raw, &all) != nil {
		return nil // readChoices refuses the file
	}
	if _, hasCommand := all[config.CommandKey]; !hasCommand {
		return nil
	}

	delete(all, config.CommandKey)
	if raw, err = json.Marshal(all); err != nil {
		return err
	}
	return disk.WriteFile(path, raw)
}
