package lists

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"html"
	"path"
	"regexp"
	"strings"
	"unicode"

	"github.com/ipfs/boxo/verifcid"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/pinset"
)

// This file finds addresses in any text. It knows no format.

const (
	maxWord     = 300 // bytes of a CID, and of the part of a URL before it
	maxEncoding = 4   // encodings inside each other
	carCodec    = 0x0202
)

// hit is an address, or something that is left out.
type hit struct {
	address pinset.Address
	text    string
	kind    Omission // "" unless it is left out
	reason  string

	line  int
	field *field
}

func leftOut(kind Omission, text, reason string) hit {
	return hit{text: shorten(strings.TrimSpace(text), maxQuoted), kind: kind, reason: reason}
}

func (h *hit) leaveOut(kind Omission, reason string) { h.kind, h.reason = kind, reason }

// hitOf returns the hit for an address. It is left out if no IPFS node could fetch it.
func hitOf(a pinset.Address) hit {
	a.Name = shorten(a.Name, pinset.MaxName)
	h := hit{address: a, text: addressText(a)}
	h.address.Path = path.Clean("/" + a.Path)[1:]

	w, isWrapper := wrapper.Parse(a.Root)
	switch codec := a.Root.Type(); {
	case isWrapper:
		h.leaveOut(NoData, "is a wrapper with which pinfold pins "+w.Item.String())
	case codec == cid.Libp2pKey:
		h.leaveOut(NoData, "is an IPNS name or the ID of a peer")
	case codec == cid.FilCommitmentSealed || codec == cid.FilCommitmentUnsealed:
		h.leaveOut(NoData, "names a piece on Filecoin")
	case codec == carCodec:
		h.leaveOut(NoData, "names a CAR file, and not the data in it")
	case !pinset.NamesData(a.Root):
		h.leaveOut(NoData, "names no data that pinfold can keep")
	case dagblock.CheckCodec(a.Root) != nil:
		h.leaveOut(NoData, "has a codec whose links pinfold cannot read")
	case verifcid.ValidateCid(verifcid.DefaultAllowlist, a.Root) != nil:
		h.leaveOut(NoData, "has a kind of hash that IPFS does not accept")
	case len(a.String()) > pinset.MaxAddress:
		return leftOut(Unreadable, h.text, "is too long for an address")
	}
	return h
}

// parse reads a text that must be one address. It keeps spaces at the end of a path.
func parse(address string) hit {
	if strings.HasPrefix(address, "ipfs://") && strings.Count(address, "/") > 2 {
		address += "/"
	}
	if len(address) <= 2*pinset.MaxAddress {
		if a, err := pinset.ParseAddress(address); err == nil {
			return hitOf(a)
		}
	}
	return leftOut(NoAddress, address, "is not an address on IPFS")
}

// RowCID returns the CID under which a list has an address, in version 1. It is cid.Undef if the text is no address.
func RowCID(address string) cid.Cid {
	a := parse(address).address
	if a.Path != "" {
		return a.Alias()
	}
	return a.V1().Root
}

func addressText(a pinset.Address) string {
	if a.Path == "" {
		return a.Root.String()
	}
	return "ipfs://" + a.String()
}

// AsLine returns an address as a line that Read understands. That needs quotes if its path has spaces, for example.
func AsLine(address string) string {
	if hits, _ := scan(address); len(hits) > 0 && hits[0].text == address {
		return address
	}
	quoted, _ := json.Marshal(address) // a string cannot fail
	return string(quoted)
}

// scanField is like scan for a text whose ends are known. If that is one address, its path can contain anything.
func scanField(text string) (hits []hit, rest string) {
	hits, rest = scan(text)
	text = strings.TrimSpace(text)
	if len(hits) > 1 || len(text) > pinset.MaxAddress || strings.ContainsFunc(text, unicode.IsControl) {
		return hits, rest
	}

	a, err := pinset.ParseAddress(text)
	if err != nil || len(hits) == 1 && hits[0].address.Root != a.Root {
		return hits, rest
	}
	return []hit{hitOf(a)}, ""
}

// scan returns each whole word that is a CID or looks like one, with its path. rest is the other text.
func scan(text string) (hits []hit, rest string) { return scanEncoded(text, 0) }

func scanEncoded(text string, depth int) (hits []hit, rest string) {
	text = unescape(text)
	var other strings.Builder
	used := 0 // end of the last address

	for next := 0; next < len(text); {
		start := next
		for next < len(text) && isAlphanumeric(text[next]) {
			next++
		}
		word := text[start:next]
		if len(word) < len("base64") || len(word) > maxWord {
			next++
			continue
		}

		var found []hit
		before, after := text[max(start-maxWord, 0):start], text[next:]
		end := next
		switch root, isCID := decodeWord(word); {
		case isCID:
			h, length, settled := addressAt(before, root, after)
			found = []hit{h}
			end += length
			next += settled
		case isDamaged(before, word, after):
			found = []hit{leftOut(Damaged, word, "looks like a CID, but is damaged")}
		case depth == maxEncoding:
		case word == "base64" && strings.HasPrefix(after, ","):
			payload := base64Text.FindString(after[1:])
			data, _ := base64.RawStdEncoding.DecodeString(fromBase64URL.Replace(payload)) // it returns what precedes a fault
			found, _ = scanEncoded(string(data), depth+1)
			end += 1 + len(payload)
		case strings.HasSuffix(before, "%") && likeCID.MatchString(word):
			end += indexOrEnd(after, func(r rune) bool { return r == '&' || endsAddress(r) })
			found, _ = scanEncoded(percentDecoded(text[max(start-len(leadOf(before)), min(used, start-1)):end]), depth+1)
			next = end
		}

		if len(found) > 0 {
			hits = append(hits, found...)
			other.WriteString(text[used:max(start-len(leadOf(before)), used)])
			used = max(used, end)
		}
	}
	return hits, other.String() + text[used:]
}

func decodeWord(word string) (_ cid.Cid, isCID bool) {
	if len(word) < 32 && !strings.HasPrefix(word, "baf") { // only CIDs that contain their data are so short
		return cid.Undef, false
	}
	k, err := cid.Decode(word)
	return k, err == nil
}

var (
	likeCID       = regexp.MustCompile(`Qm[[:alnum:]]{30}|qm[a-z0-9]{44}|baf[[:alnum:]]{30}|BAF[A-Z0-9]{30}|z(dj|b2|dp)[[:alnum:]]{44}`)
	base64Text    = regexp.MustCompile(`^[[:alnum:]+/_-]*`)
	fromBase64URL = strings.NewReplacer("-", "+", "_", "/")
	escapes       = regexp.MustCompile(`(\\u[[:xdigit:]]{4}|\\[nrt"/\\])+|&(amp|quot|lt|gt|#\d{2}|#x[[:xdigit:]]{2});`)
	percents      = regexp.MustCompile(`%[[:xdigit:]]{2}`)
	multiaddress  = regexp.MustCompile(`^/(ip[46]|dns[46]?|dnsaddr)/`)
)

// isDamaged reports whether a word that is no CID was meant as one.
func isDamaged(before, word, after string) bool {
	if strings.HasSuffix(before, "/ipfs/") || strings.HasSuffix(before, "ipfs://") {
		return len(word) > 30 || strings.HasPrefix(word, "Qm") || strings.HasPrefix(word, "baf")
	}

	inBase64 := strings.HasSuffix(before, "/") || strings.HasSuffix(before, "+") || strings.HasPrefix(after, "+")
	isHex := strings.Trim(word, "0123456789abcdefABCDEF") == ""
	at := likeCID.FindStringIndex(word)
	return at != nil && at[0] == 0 && !inBase64 && !isHex
}

// addressAt returns the address around a CID, and how many bytes of after belong to it.
// The first settled of these cannot contain another address, as a query can.
func addressAt(before string, root cid.Cid, after string) (h hit, length, settled int) {
	after = after[:min(len(after), 2*pinset.MaxAddress)]
	lead := leadOf(before)
	host := 0
	if strings.HasPrefix(after, ".ipfs.") || strings.HasPrefix(after, ".ipns.") {
		host = indexOrEnd(after, func(r rune) bool { return strings.ContainsRune("/?#)]", r) || endsAddress(r) })
	}
	tail := tailOf(strings.TrimSuffix(before, lead), after[host:])

	prefix := "ipfs://"
	if isHTTP := host > 0 || strings.ContainsAny(lead, ".:") && strings.HasSuffix(lead, "/") && !strings.Contains(lead, "ipfs://"); isHTTP {
		prefix = "https://gateway/ipfs/"
	}
	if strings.Contains(lead, "?") { // the address is one parameter of a query
		tail, _, _ = strings.Cut(tail, "&")
	}
	a, _ := pinset.ParseAddress(prefix + root.String() + tail) // any tail is valid
	h = hitOf(a)

	switch {
	case strings.HasSuffix(lead, "/ipns/") || strings.HasSuffix(lead, "ipns://") || strings.HasPrefix(after, ".ipns."):
		h.leaveOut(NoData, "is an IPNS name")
	case strings.HasSuffix(lead, "/p2p/") || multiaddress.MatchString(lead):
		h.leaveOut(NoData, "is the ID of a peer")
	}

	if h.kind == "" && !likeCID.MatchString(after[:host]) {
		settled = host + strings.IndexAny(tail+"?", "?#:")
	}
	return h, host + len(tail), settled
}

// leadOf returns the part of an address that precedes its CID.
func leadOf(before string) string {
	isOutside := func(r rune) bool { return r <= unicode.MaxASCII && (endsAddress(r) || strings.ContainsRune("'([{", r)) }
	return before[strings.LastIndexFunc(before, isOutside)+1:]
}

// tailOf returns the path or query with which after begins. outside is the text before the address.
func tailOf(outside, after string) string {
	if after == "" || !strings.Contains("/?#", after[:1]) {
		return ""
	}

	for _, quote := range []string{`"`, "'"} {
		inside, _, isClosed := strings.Cut(after, quote)
		if !isClosed || !strings.HasSuffix(outside, quote) {
			continue
		}
		if !likeCID.MatchString(inside) && !strings.ContainsFunc(inside, unicode.IsControl) {
			return inside
		}
		after = inside
	}

	open := 0
	end := indexOrEnd(after, func(r rune) bool {
		switch r {
		case '(', '[', '{':
			open++
		case ')', ']', '}':
			open--
		}
		return open < 0 || endsAddress(r)
	})
	return strings.TrimRight(after[:end], ".:'*")
}

func endsAddress(r rune) bool {
	return unicode.IsSpace(r) || unicode.IsControl(r) || r == '`' || strings.ContainsRune("\"<>|,;\\\ufffd", r)
}

func isAlphanumeric(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}

func indexOrEnd(text string, is func(rune) bool) int {
	if i := strings.IndexFunc(text, is); i >= 0 {
		return i
	}
	return len(text)
}

// unescape undoes the escapes of JSON and HTML.
func unescape(text string) string {
	if !strings.ContainsAny(text, `\&`) {
		return text
	}
	return escapes.ReplaceAllStringFunc(text, func(escape string) string {
		if escape[0] == '&' {
			return html.UnescapeString(escape)
		}
		return unquote(escape)
	})
}

// unquote decodes the inside of a JSON string. If that is not valid, it stays as it is.
func unquote(text string) string {
	if strings.Contains(text, `\`) {
		_ = json.Unmarshal([]byte(`"`+text+`"`), &text)
	}
	return text
}

func percentDecoded(text string) string {
	return percents.ReplaceAllStringFunc(text, func(escape string) string {
		c, _ := hex.DecodeString(escape[1:]) // the pattern has checked the digits
		return string(c)
	})
}
