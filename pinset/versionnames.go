package pinset

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize/english"
)

// A message names an item only if it is about all its versions. Otherwise it names the versions.

// NameVersions returns a text such as "version 2 of Photos", "versions 2 and 5 of Photos" or "12 versions of Photos".
func NameVersions(item string, numbers ...int) string {
	if len(numbers) > 3 {
		return fmt.Sprintf("%d versions of %s", len(numbers), item)
	}
	var words []string
	for _, n := range slices.Sorted(slices.Values(numbers)) {
		words = append(words, strconv.Itoa(n))
	}
	return english.PluralWord(len(words), "version ", "versions ") + english.WordSeries(words, "and") + " of " + item
}

// CountItems returns a text such as "2 items and 1 version". The versions belong to other items.
func CountItems(items, versions int) string {
	switch {
	case versions == 0:
		return english.Plural(items, "item", "")
	case items == 0:
		return english.Plural(versions, "version", "")
	}
	return english.Plural(items, "item", "") + " and " + english.Plural(versions, "version", "")
}

// HasOtherVersion reports whether an item has a version whose number is not among the given ones.
// After an error, it returns false.
func HasOtherVersion(ctx context.Context, state PinFinder, key ItemKey, numbers ...int) bool {
	for p, err := range state.QueryPins(ctx, PinQuery{Item: key.ID}) {
		if err == nil && p.ItemKey() == key && !p.IsPlaceholder() && !slices.Contains(numbers, p.VersionNumber()) {
			return true
		}
	}
	return false
}

// MaxNamedPaths is the number of paths that a message names.
const MaxNamedPaths = 10

// NamePaths returns a text such as `"a.jpg", "b.jpg" and 3 more`, given at least the first of all paths.
func NamePaths(first []string, all int) string {
	var names []string
	for _, path := range first[:min(len(first), MaxNamedPaths)] {
		names = append(names, strconv.Quote(path))
	}

	text := strings.Join(names, ", ")
	if more := all - len(names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
