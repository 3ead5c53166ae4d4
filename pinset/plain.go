package pinset

import "regexp"

// libraryErrors translates the errors of Go, libp2p and Kubo. They are matched as text, because
// Kubo and other members send them as text.
var libraryErrors = []struct {
	pattern *regexp.Regexp
	plain   string
}{
	{regexp.MustCompile(`(?s)(failed to open stream: )?(failed to dial|all dials failed|dial backoff).*`), "the other computer cannot be reached"},
	{regexp.MustCompile(`(ask \w+: )?open /pinfold/\S+ to \w+: connection failed`), "the member cannot be reached"},
	{regexp.MustCompile(`dial (tcp|unix) \S+: connect: connection refused`), "nothing listens there"},
	{regexp.MustCompile(`listen tcp \S+: bind: address already in use`), "another program uses this port"},
	{regexp.MustCompile(`failed to find any peer in table`), "there is no connection to the public IPFS network"},
	{regexp.MustCompile(`routing: not found`), "it was not found in the IPFS network"},
	{regexp.MustCompile(`failed to negotiate security protocol`), "the connection could not be set up"},
	{regexp.MustCompile(`context deadline exceeded( \(Client\.Timeout[^)]*\))?|i/o timeout|i/o deadline reached`), "it took too long"},
	{regexp.MustCompile(`context canceled`), "it was interrupted"},
	{regexp.MustCompile(`stream reset( \((remote|local)\).*|: .*)?`), "the connection was lost"},
}

// Plain returns the text of an error with plain words in place of the errors of libraries, such as
// "context deadline exceeded". Use it for what people read. Logs and Kubo's API keep the original.
func Plain(text string) string {
	for _, e := range libraryErrors {
		text = e.pattern.ReplaceAllLiteralString(text, e.plain)
	}
	return text
}

// Message returns the text of an error for people; see Plain.
func Message(err error) string { return Plain(err.Error()) }

// Document returns the web address of a file below docs/, such as "guide/install.md". An installed
// program does not have these files.
func Document(path string) string { return "https://github.com/pinfold/pinfold/blob/main/docs/" + path }
