package httpproxy

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/ipfs/boxo/verifcid"
	"github.com/ipfs/go-cid"
	"github.com/ipfs/go-cidutil"
	"github.com/ipld/go-ipld-prime/multicodec"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multibase"
	mc "github.com/multiformats/go-multicodec"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

// This file contains `ipfs cid` and `ipfs multibase` for the embedded node.

// cidForm says how to convert CIDs. Properties that it does not set stay as they are.
type cidForm struct {
	format  string
	version string // "0", "1" or ""
	codec   mc.Code
	base    multibase.Encoding // -1 if not set
}

func (c *call) cidBase32() error {
	return c.formatCIDs(cidForm{format: "%s", version: "1", base: multibase.Base32})
}

func (c *call) cidFormat() error {
	f := cidForm{format: "%s", version: c.options["v"], base: -1}
	if c.has("f") {
		f.format = c.options["f"]
	}
	if !strings.Contains(f.format, "%") {
		return fmt.Errorf("invalid format string: %q", f.format)
	}
	if name := c.options["mc"]; name != "" {
		if err := f.codec.Set(name); err != nil {
			return err
		}
	}

	name := c.options["b"]
	switch {
	case f.version == "0" && f.codec != 0 && f.codec != mc.DagPb:
		return errors.New("cannot convert to CIDv0 with any codec other than dag-pb")
	case f.version == "0" && name != "" && name != "base58btc":
		return errors.New("cannot convert to CIDv0 with any multibase other than the implicit base58btc")
	case f.version == "" && name != "":
		f.version = "1"
	case f.version != "" && f.version != "0" && f.version != "1":
		return fmt.Errorf("invalid cid version: %q", f.version)
	}

	if name != "" {
		e, err := multibase.EncoderByName(name)
		if err != nil {
			return err
		}
		f.base = e.Encoding()
	}
	return c.formatCIDs(f)
}

func (c *call) formatCIDs(f cidForm) error {
	out := c.newStream()
	for _, arg := range c.args {
		m := struct{ CidStr, Formatted, ErrorMsg string }{CidStr: arg}
		text, err := f.apply(arg)
		if _, ok := errors.AsType[cidutil.FormatStringError](err); ok {
			return out.end(err)
		}

		m.Formatted = text
		if err != nil {
			m.Formatted = ""
			m.ErrorMsg = err.Error()
		}
		if err := out.send(m); err != nil {
			return out.end(err)
		}
	}
	return out.end(nil)
}

func (f cidForm) apply(text string) (string, error) {
	k, err := cid.Decode(text)
	if err != nil {
		return "", err
	}
	if f.codec != 0 && uint64(f.codec) != k.Type() {
		k = cid.NewCidV1(uint64(f.codec), k.Hash())
	}

	switch {
	case f.version == "1":
		k = pinset.V1(k)
	case f.version == "0" && k.Type() != cid.DagProtobuf:
		return "", errors.New("can't convert non-dag-pb nodes to cidv0")
	case f.version == "0" && (k.Prefix().MhType != multihash.SHA2_256 || k.Prefix().MhLength != 32):
		return "", errors.New("can't convert to cidv0: the hash must be sha2-256 with 32 bytes")
	case f.version == "0":
		k = cid.NewCidV0(k.Hash())
	}

	base := f.base
	if base == -1 {
		base = multibase.Base58BTC
		if k.Version() == 1 {
			base, _ = cid.ExtractEncoding(text) // cannot fail, because the CID is valid
		}
	}
	return cidutil.Format(f.format, base, k)
}

// inspected is the response to cid/inspect.
type inspected struct {
	Cid       string `json:"cid"`
	Version   int    `json:"version"`
	Multibase struct {
		Prefix string `json:"prefix"`
		Name   string `json:"name"`
	} `json:"multibase"`
	Multicodec struct {
		Code uint64 `json:"code"`
		Name string `json:"name"`
	} `json:"multicodec"`
	Multihash struct {
		Code   uint64 `json:"code"`
		Name   string `json:"name"`
		Length int    `json:"length"`
		Digest string `json:"digest"`
	} `json:"multihash"`
	CidV0    string `json:"cidV0,omitempty"`
	CidV1    string `json:"cidV1"`
	ErrorMsg string `json:"errorMsg,omitempty"`
}

func (c *call) cidInspect() error {
	m := inspected{Cid: c.args[0]}
	k, err := cid.Decode(m.Cid)
	if err != nil {
		m.ErrorMsg = fmt.Sprintf("invalid CID: %s", err)
		if id, err := peer.Decode(m.Cid); err == nil {
			text, _ := peer.ToCid(id).StringOfBase(multibase.Base36) // cannot fail for a known base
			m.ErrorMsg += "\nNote: the value is a PeerID; inspect its CID representation instead:\n  " + text
		}
		return c.writeJSON(m)
	}

	h, err := multihash.Decode(k.Hash())
	if err != nil {
		m.ErrorMsg = fmt.Sprintf("failed to decode multihash: %s", err)
		return c.writeJSON(m)
	}

	base := multibase.Encoding(multibase.Base58BTC)
	if m.Version = int(k.Version()); m.Version == 1 {
		base, _ = cid.ExtractEncoding(m.Cid) // cannot fail, because the CID is valid
	}

	m.Multibase.Prefix = string(rune(base))
	m.Multibase.Name = multibase.EncodingToStr[base]
	m.Multicodec.Code = k.Type()
	m.Multicodec.Name = nameOrUnknown(mc.Code(k.Type()).String())
	m.Multihash.Code = h.Code
	m.Multihash.Name = nameOrUnknown(multihash.Codes[h.Code])
	m.Multihash.Length = h.Length
	m.Multihash.Digest = hex.EncodeToString(h.Digest)
	if k.Type() == cid.DagProtobuf && h.Code == multihash.SHA2_256 && h.Length == 32 {
		m.CidV0 = cid.NewCidV0(k.Hash()).String()
	}

	base = multibase.Base32
	if k.Type() == cid.Libp2pKey {
		base = multibase.Base36
	}

	m.CidV1, err = pinset.V1(k).StringOfBase(base)
	if err != nil {
		return err
	}
	return c.writeJSON(m)
}

func nameOrUnknown(name string) string {
	if name == "" || strings.HasPrefix(name, "Code(") {
		return "unknown"
	}
	return name
}

// codeName is an entry in a list of bases, codecs or hash functions.
type codeName struct {
	Code int
	Name string
}

func (c *call) listBases() error {
	var all []codeName
	for code, name := range multibase.EncodingToStr {
		all = append(all, codeName{int(code), name})
	}
	return c.writeJSON(all)
}

func (c *call) listCodecs() error {
	supported := map[uint64]bool{cid.Libp2pKey: true}
	for _, code := range append(multicodec.ListEncoders(), multicodec.ListDecoders()...) {
		supported[code] = true
	}
	var all []codeName
	for _, code := range mc.KnownCodes() {
		if code.Tag() == "ipld" && (supported[uint64(code)] || !c.flag("supported", false)) {
			all = append(all, codeName{int(code), code.String()})
		}
	}
	return c.writeJSON(all)
}

func (c *call) listHashes() error {
	var all []codeName
	for code, name := range multihash.Codes {
		if verifcid.DefaultAllowlist.IsAllowed(code) {
			all = append(all, codeName{int(code), name})
		}
	}
	return c.writeJSON(all)
}

// maxMultibase limits the input of the multibase commands, because some bases need quadratic
// time.
const maxMultibase = 64 << 10

// multibase answers the commands multibase/encode, multibase/decode and multibase/transcode.
func (c *call) multibase() error {
	data, err := c.multibaseInput()
	if err != nil {
		return err
	}
	if c.cmd.name != "multibase/encode" {
		if _, data, err = multibase.Decode(string(data)); err != nil {
			return fmt.Errorf("failed to decode multibase: %w", err)
		}
	}
	if c.cmd.name != "multibase/decode" {
		e, err := multibase.EncoderByName(c.text("b", "base64url"))
		if err != nil {
			return err
		}
		data = []byte(e.Encode(data))
	}

	_, err = c.startBytes("text/plain", -1).Write(data)
	return err
}

func (c *call) multibaseInput() ([]byte, error) {
	dir, err := c.files()
	if err != nil {
		return nil, err
	}

	for f, err := range uploadedFiles(dir) {
		if err != nil {
			return nil, err
		}
		data, err := io.ReadAll(io.LimitReader(f, maxMultibase+1))
		if err == nil && len(data) > maxMultibase {
			err = fmt.Errorf("pinfold's embedded IPFS node converts at most %d KiB", maxMultibase>>10)
		}
		return data, err
	}
	return nil, errors.New("failed to access file: expected a file argument")
}
