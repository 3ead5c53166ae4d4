package cli

import (
	"cmp"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/health"
)

// These tests are here because this package links all others, and so knows all kinds of problems.

var update = flag.Bool("update", false, "write docs/problems.md anew")

const problemsIntro = `# Problems

<!-- Generated from each package's problems.go: go test ./internal/cli -run ProblemsAreDocumented -update -->

These are the codes that *pinfold health* prints. [Get told when something is wrong](guide/monitoring.md) explains
delays, messages and mutes. A word in capitals stands for a name or a number. A code can have several stages.
Unless a row says otherwise, an alarm is for the computer that has the problem and for the admins. The others get a note.
`

func TestProblemsAreDocumented(t *testing.T) {
	delays := map[health.Delay]string{0: "at once", health.TenMinutes: "after ten minutes", health.Day: "after a day", health.ThreeDays: "after three days"}
	readers := map[health.Who]string{health.Admins: ", for admins", health.Anybody: ", for all members"}
	messages := map[health.Urgency]string{health.AtOnce: ", sent within seconds", health.Never: ", never sent"}

	text := problemsIntro + "\n| code | severity and delay | meaning | cure |\n|---|---|---|---|\n"
	for _, k := range health.Kinds() {
		f := k.Found(nil)
		when := string(k.Severity)
		if k.CanAlarm() {
			when += " " + delays[k.For] + readers[k.CuredBy] + messages[k.Message]
		}

		meaning := cmp.Or(k.Meaning, f.Title)
		if len(k.HiddenBy) > 0 {
			meaning += "<br>*Hidden by " + strings.Join(k.HiddenBy, ", ") + "*"
		}

		cure := ""
		for i, words := range f.Split() {
			cure += words
			if i < len(f.Actions) {
				cure += "`" + f.Actions[i].String() + "`"
			}
		}
		text += fmt.Sprintf("| `%s` | %s | %s | %s |\n", k.Code, when, meaning, strings.ReplaceAll(cure, "\n", "<br>"))
	}

	const file = "../../docs/problems.md"
	if *update {
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if have, err := os.ReadFile(file); err != nil || string(have) != text {
		t.Errorf("docs/problems.md is out of date (%v); run this test with -update", err)
	}
}

func TestEveryAlarmHasACureAndCanBeHeard(t *testing.T) {
	causes := map[string][]string{}
	for _, k := range health.Kinds() {
		if k.CanAlarm() {
			causes[k.Code] = append(causes[k.Code], k.HiddenBy...)
		}
		if k.CanAlarm() && k.Cure.Advice == "" {
			t.Errorf("%s has no cure", k.Code)
		}
	}
	if len(causes[judge.CodeLost]) > 0 {
		t.Error("something hides a loss")
	}

	var follow func(path ...string)
	follow = func(path ...string) {
		code := path[len(path)-1]
		for _, cause := range causes[code] {
			if _, isAlarm := causes[cause]; !isAlarm {
				t.Fatalf("%s is hidden by %s, which is no alarm", code, cause)
			}
			if slices.Contains(path, cause) {
				t.Fatalf("these problems hide each other, so none would be sent: %q", path)
			}
			follow(append(path, cause)...)
		}
	}
	for code := range causes {
		follow(code)
	}
}

func TestEveryAlarmHasATest(t *testing.T) {
	call := regexp.MustCompile(`healthtest\.(?:Raised|Await)\([\w.]+, "([\w-]+)"`)
	isTested := map[string]bool{}
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		for _, match := range call.FindAllSubmatch(source, -1) {
			isTested[string(match[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	for _, k := range health.Kinds() {
		if k.CanAlarm() && !isTested[k.Code] {
			t.Errorf("no test raises %s and sees it end; see package healthtest", k.Code)
		}
	}
}
