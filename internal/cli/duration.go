package cli

import (
	"fmt"
	"regexp"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/pinset"
)

// durationFlag returns an option that accepts times such as 7d. cli.Context.Duration reads it.
func durationFlag(name string, value time.Duration, usage string) *cli.GenericFlag {
	return &cli.GenericFlag{Name: name, Value: &durationValue{&value}, DefaultText: pinset.FormatDuration(value), Usage: usage}
}

// optionalDurationFlag is like durationFlag for an option without a value of its own.
// otherwise says in the help what applies if the option is missing.
func optionalDurationFlag(name, otherwise, usage string) *cli.GenericFlag {
	f := durationFlag(name, 0, usage)
	f.DefaultText = otherwise
	return f
}

// expiryFlag returns the option --expire-in. cli.Context.Duration reads it.
func expiryFlag(value time.Duration, otherwise, usage string) *cli.GenericFlag {
	return &cli.GenericFlag{Name: "expire-in", Value: &expiryValue{durationValue{&value}}, DefaultText: otherwise, Usage: usage}
}

type expiryValue struct{ durationValue }

var bareMinutes = regexp.MustCompile(`^[^h]*?([\d.]+) *m *(?:[\d.]+ *[dw][a-z]* *)*$`)

// Set refuses an m without hours or seconds, because people mean months by it, and an early end deletes things.
func (v *expiryValue) Set(text string) error {
	if m := bareMinutes.FindStringSubmatch(text); m != nil {
		return pinset.Invalid("that is ambiguous; write %[1]smin or %[1]smonths", m[1])
	}
	if v.durationValue.Set(text) != nil {
		return pinset.Invalid("want a time such as 15min, 12h or 30d")
	}
	return nil
}

type durationValue struct{ d *time.Duration }

func (v *durationValue) Set(text string) (err error) {
	if *v.d, err = pinset.ParseDuration(text); err != nil {
		return pinset.Invalid("want a time such as 15m, 12h or 7d") // the caller adds the text
	}
	return nil
}

func (v *durationValue) Get() any { return *v.d }

func (v *durationValue) String() string {
	return v.d.String() // in Go's format, because cli.Context.Duration parses it
}

// readableValue returns the value of a setting or of the policy for people. The API has
// durations in Go's format.
func readableValue(value string) string {
	if d, err := time.ParseDuration(value); err == nil && d.String() == value { // in Go's format
		return pinset.FormatDuration(d)
	}
	return value
}

// endText returns the time of an end, and how far away it is. That shows a wrong unit.
func endText(end time.Time) string {
	if end.IsZero() {
		return "never"
	}
	return end.Local().Format("2006-01-02 15:04") + ", in " + pinset.FormatRoughly(time.Until(end))
}

// printEnd says on standard error when something expires, unless it never does.
func printEnd(c *cli.Context, what string, end time.Time) {
	if !end.IsZero() && !c.Bool("json") {
		fmt.Fprintf(c.App.ErrWriter, "%s expires on %s\n", oneLine(what), endText(end))
	}
}
