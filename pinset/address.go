package pinset

import (
	"errors"
	"net/url"
	"path"
	"strings"
	"unicode"

	"github.com/ipfs/go-cid"
)

// Address names data on IPFS.
type Address struct {
	Root cid.Cid
	Path string // below Root, as it was given, but without slashes at its ends; "" means Root itself
	Name string // the file name in a gateway's address, or else the end of Path; can be ""

	IsURL bool // whether it was given as a URL with a path, in which #, ? and % can have their meaning for the web
}

// String returns "CID" or "CID/PATH".
func (a Address) String() string {
	if a.Path == "" {
		return a.Root.String()
	}
	return a.Root.String() + "/" + a.Path
}

// Meanings returns what the address in a request can mean. A path means only that path, and a URL
// has all its Readings.
func (a Address) Meanings() []Address {
	if a.IsURL {
		return a.Readings()
	}
	return []Address{a}
}

// InRequest returns a text from which ParseExactAddress gets an address with the same Meanings.
func (a Address) InRequest() string {
	if len(a.Meanings()) > 1 {
		return "ipfs:" + a.String()
	}
	return "/ipfs/" + a.String()
}

// ForAlias returns the address to store while nobody knows where it leads. A stored address has all
// its Readings, so a plain path is encoded as in a URL.
func (a Address) ForAlias() Address {
	if !a.IsURL && len(a.Readings()) > 1 {
		a.Path = strings.NewReplacer("%", "%25", "#", "%23", "?", "%3F").Replace(a.Path)
	}
	return a
}

// Existing returns the first of the Meanings whose names exist, or else the address. stat gets /ipfs/CID/PATH.
func (a Address) Existing(stat func(path string) error) Address {
	meanings := a.Meanings()
	if len(meanings) == 1 {
		return a
	}
	for _, m := range meanings {
		if err := stat("/ipfs/" + m.String()); KindOf(err) != KindNotFound || errors.Is(err, ErrMissing) {
			return m
		}
	}
	return a
}

// ParseAddress reads a CID, /ipfs/CID, ipfs://CID, or the address of a CID at a gateway, each with or
// without a path. The path stays as it is, because only its folder can tell whether #, ? and % belong
// to a name. But the query of an HTTP address is dropped, because it can contain a key.
// ParseAddress contacts no host. Its errors have KindInvalid.
func ParseAddress(text string) (Address, error) {
	return ParseExactAddress(strings.TrimSpace(text))
}

// ParseExactAddress is like ParseAddress, but keeps spaces at the end of a file name.
func ParseExactAddress(text string) (Address, error) {
	at, name, isURL := withoutHost(strings.TrimLeftFunc(text, unicode.IsSpace))
	if strings.HasPrefix(at, "/ipns/") {
		return Address{}, Invalid("%s is an IPNS address. It can lead to other content tomorrow, so pinfold cannot keep it as one item", text).WithCause(ErrIPNSAddress)
	}

	first, below, _ := strings.Cut(strings.TrimLeft(at, "/"), "/")
	if first == "ipfs" || first == "ipld" {
		first, below, _ = strings.Cut(below, "/")
	}
	root, err := cid.Decode(first)
	if err != nil {
		return Address{}, Invalid("%q is not an address on IPFS", text).
			WithHint("use a CID, a path such as /ipfs/bafy…, or an address such as https://ipfs.io/ipfs/bafy…")
	}

	a := Address{Root: root, Path: strings.Trim(below, "/"), Name: name}
	a.IsURL = isURL && a.Path != ""
	if a.Name == "" && a.Path != "" {
		a.Name = path.Base(a.Path)
		if isURL {
			a.Name = percentDecoded(a.Name)
		}
	}
	return a, nil
}

// ParseRoot reads an address that has no path, and returns its CID.
func ParseRoot(text string) (cid.Cid, error) {
	a, err := ParseExactAddress(text)
	if a.Path != "" {
		return cid.Undef, Invalid("%q has a path: want only a CID", text)
	}
	return a.Root, err
}

// ContentPath turns a URL such as ipfs://CID or ipns://NAME into /ipfs/CID or /ipns/NAME, with its path.
// It returns other texts as they are, so it suits callers that also take names or files.
func ContentPath(text string) string {
	at, _, _ := withoutHost(text)
	namespace, _, _ := strings.Cut(strings.TrimPrefix(at, "/"), "/")
	if strings.HasPrefix(text, "/") || !isNamespace(namespace) {
		return text
	}
	return at
}

func isNamespace(word string) bool { return word == "ipfs" || word == "ipns" || word == "ipld" }

// withoutHost turns a URL into a path that begins with /ipfs/ or /ipns/, and returns the file name in
// its query. It returns other texts as they are.
func withoutHost(text string) (at, name string, isURL bool) {
	scheme, rest, isURL := cutScheme(text)
	if !isURL {
		return text, "", false
	}

	plain, query, _ := strings.Cut(rest, "?")
	query, _, _ = strings.Cut(query, "#")
	values, _ := url.ParseQuery(query) // it skips the pairs that it cannot read
	if !isNamespace(scheme) {
		rest = plain
	}

	end := strings.IndexAny(rest+"/", "/?#")
	host, at := rest[:end], rest[end:]
	label, domain, _ := strings.Cut(host, ".")
	namespace, _, _ := strings.Cut(domain, ".")
	switch {
	case scheme == "ipfs" && host == "ipfs": // a common mistake in the metadata of NFTs
		at = "/ipfs" + at
	case isNamespace(scheme):
		at = "/" + scheme + "/" + host + at
	case strings.HasPrefix(at, "/ipfs/") && !isCID(label):
	case namespace == "ipfs" && isCID(label):
		at = "/ipfs/" + label + at
	case namespace == "ipns":
		at = "/ipns/" + strings.NewReplacer("--", "-", "-", ".").Replace(label) + at // as gateways encode a domain
	}

	// Directly after the CID, ? and # cannot belong to a name.
	if i := strings.IndexAny(at, "?#"); i >= 0 && strings.Count(strings.TrimPrefix(at[:i], "/ipfs"), "/") == 1 {
		at = at[:i]
	}
	return at, values.Get("filename"), true
}

// cutScheme splits a URL at "://". It also accepts ipfs:CID, and an address at a gateway that lacks "https://".
func cutScheme(text string) (scheme, rest string, isURL bool) {
	if scheme, rest, ok := strings.Cut(text, ":"); ok && isNamespace(strings.ToLower(scheme)) {
		return strings.ToLower(scheme), strings.TrimPrefix(rest, "//"), true
	}

	first, below, _ := strings.Cut(text, "/")
	scheme, hasScheme := strings.CutSuffix(first, ":")
	isRelative := first == "" && strings.Contains(below, ".") && strings.Index(below, "/ipfs/") > 0
	if (hasScheme || isRelative) && strings.HasPrefix(below, "/") {
		return strings.ToLower(scheme), below[1:], true
	}

	isGateway := strings.Contains(first, ".ipfs.") || strings.Contains(first, ".") && strings.HasPrefix(below, "ipfs/")
	return "https", text, isGateway
}

// percentDecoded returns a text as it is if a percent sign stands for itself.
func percentDecoded(text string) string {
	if decoded, err := url.PathUnescape(text); err == nil {
		return decoded
	}
	return text
}

func isCID(text string) bool {
	_, err := cid.Decode(text)
	return err == nil
}
