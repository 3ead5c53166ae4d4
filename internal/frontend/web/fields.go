package web

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

// changedFields returns a form without the fields that still have the value that the page showed (see
// the template "was"). That value can be rounded or out of date, so it must not be saved.
func changedFields(form url.Values) url.Values {
	changed := maps.Clone(form)
	maps.DeleteFunc(changed, func(name string, values []string) bool { return slices.Equal(values, form["was."+name]) })
	return changed
}

// typedSize checks the text of a size field, and returns it as a setting has it. A bare number
// gets the unit that the page shows next to the field.
func typedSize(text, unit string) (string, error) {
	text = strings.TrimSpace(text)
	if strings.Trim(text, "0123456789.,") == "" {
		text += unit
	}
	_, err := pinset.ParseTypedSize(text)
	return strings.Replace(text, ",", ".", 1), err
}
