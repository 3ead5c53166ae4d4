package spelling

import "regexp"

var deviceName = regexp.MustCompile(`(?i)^(con|prn|aux|nul|(com|lpt)[0-9¹²³]|conin\$|conout\$) *(\.|$)`)

// NoDevice changes the name of a file if Windows can take it for a device, whatever its extension is.
func NoDevice(name string) string {
	if deviceName.MatchString(name) {
		return "_" + name
	}
	return name
}
