package background

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
	"unsafe"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"
)

// HasOwnConsole reports whether no shell shares the console of this process, as after a double click.
func HasOwnConsole() bool {
	var ids [2]uint32
	list := windows.NewLazySystemDLL("kernel32.dll").NewProc("GetConsoleProcessList")
	count, _, _ := list.Call(uintptr(unsafe.Pointer(&ids[0])), uintptr(len(ids))) // 0 without a console
	return count == 1
}

const (
	runKey      = `Software\Microsoft\Windows\CurrentVersion\Run`
	switchesKey = `Software\Microsoft\Windows\CurrentVersion\Explorer\StartupApproved\Run` // "Startup apps" in the settings

	maxLoginCommand = 260
)

func addToLogin(name string, words []string) error {
	command := windows.ComposeCommandLine(words)
	if utf8.RuneCountInString(command) > maxLoginCommand {
		return fmt.Errorf("the paths are too long for a start at login: %s", command)
	}

	key, _, err := registry.CreateKey(registry.CURRENT_USER, runKey, registry.SET_VALUE)
	if err != nil {
		return err
	}
	defer key.Close()

	return errors.Join(key.SetStringValue(name, command), deleteValue(switchesKey, name))
}

func removeFromLogin(name string) error { return deleteValue(runKey, name) }

// runsAtLogin reports whether Windows will run this command. It will not if the user has moved the
// program, or switched it off.
func runsAtLogin(name string, words []string) bool {
	key, err := registry.OpenKey(registry.CURRENT_USER, runKey, registry.QUERY_VALUE)
	if err != nil {
		return false
	}
	defer key.Close()

	command, _, _ := key.GetStringValue(name) // empty if it is missing
	return strings.EqualFold(command, windows.ComposeCommandLine(words)) && !isSwitchedOff(name)
}

func isSwitchedOff(name string) bool {
	key, err := registry.OpenKey(registry.CURRENT_USER, switchesKey, registry.QUERY_VALUE)
	if err != nil {
		return false
	}
	defer key.Close()

	flags, _, _ := key.GetBinaryValue(name) // empty if the user has never used the switch
	return len(flags) > 0 && flags[0]&1 != 0
}

func deleteValue(path, name string) error {
	key, err := registry.OpenKey(registry.CURRENT_USER, path, registry.SET_VALUE)
	if err == nil {
		defer key.Close()
		err = key.DeleteValue(name)
	}
	if errors.Is(err, registry.ErrNotExist) {
		return nil
	}
	return err
}
