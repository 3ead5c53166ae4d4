package pinset

import (
	"net/url"
	"path"
	"strings"

	"github.com/ipfs/go-cid"
)

// Address names data on IPFS.
type Address struct {
	Root cid.Cid
	Path string // below Root, without slashes at its ends and without percent-encoding; "" means Root itself
	Name string // the file name in a gateway's address, or else the end of Path; can be ""
}

// String returns "CID" or "CID/PATH".
func (a Address) String() string {
	if a.Path == "" {
		return a.Root.String()
	}
	return a.Root.String() + "/" + a.Path
}

// ParseAddress reads a CID, /ipfs/CID, ipfs://CID, or the address of a CID at a gateway, each with or
// without a path. It contacts no host. Its errors have KindInvalid.
func ParseAddress(text string) (Address, error) {
	at, name := withoutHost(strings.TrimSpace(text))
	if strings.HasPrefix(at, "/ipns/") {
		return Address{}, Invalid("%s is an IPNS address. It can lead to other content tomorrow, so pinfold cannot keep it as one item", text)
	}

	at = strings.TrimPrefix(strings.TrimLeft(at, "/"), "ipfs/")
	first, below, _ := strings.Cut(at, "/")
	root, err := cid.Decode(first)
	if err != nil {
		return Address{}, Invalid("%q is not an address on IPFS", text).
			WithHint("use a CID, a path such as /ipfs/bafy…, or an address such as https://ipfs.io/ipfs/bafy…")
	}

	a := Address{Root: root, Path: strings.Trim(below, "/"), Name: name}
	if a.Name == "" && a.Path != "" {
		a.Name = path.Base(a.Path)
	}
	return a, nil
}

// withoutHost turns a URL into a path that begins with /ipfs/ or /ipns/, and returns the file name in
// its query. It returns other texts as they are.
func withoutHost(text string) (at, name string) {
	u, err := url.Parse(asURL(text))
	if err != nil || u.Host == "" {
		return text, ""
	}

	name = u.Query().Get("filename")
	label, domain, _ := strings.Cut(u.Host, ".")
	namespace, _, _ := strings.Cut(domain, ".")
	switch {
	case u.Scheme == "ipfs" && u.Host == "ipfs": // a common mistake in the metadata of NFTs
		return "/ipfs" + u.Path, name
	case u.Scheme == "ipfs" || u.Scheme == "ipns":
		return "/" + u.Scheme + "/" + u.Host + u.Path, name
	case strings.HasPrefix(u.Path, "/ipfs/") && !isCID(label):
		return u.Path, name
	case namespace == "ipfs" || namespace == "ipns":
		return "/" + namespace + "/" + label + u.Path, name
	}
	return u.Path, name
}

// asURL mends what people write in place of a URL: an address at a gateway without "https://", and a
// percent sign that stands for itself.
func asURL(text string) string {
	host, rest, _ := strings.Cut(text, "/")
	isGateway := strings.Contains(host, ".ipfs.") || strings.Contains(host, ".") && strings.HasPrefix(rest, "ipfs/")
	if isGateway {
		text = "https://" + text
	}
	if _, err := url.PathUnescape(text); err != nil {
		return strings.ReplaceAll(text, "%", "%25")
	}
	return text
}

func isCID(text string) bool {
	_, err := cid.Decode(text)
	return err == nil
}
