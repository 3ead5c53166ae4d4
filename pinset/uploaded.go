package pinset

import (
	"context"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// uploadRecord returns the value of the field "upload". It names its CID, because members of version 1
// pass the field on to later versions. They accept any value in it, so it is only ever compared.
func (p Pin) uploadRecord(isUploaded bool) string {
	raw, _ := cbor.Marshal([]any{V1(p.CID).Bytes(), isUploaded}) // cannot fail for bytes and a bool
	return string(raw)
}

// IsUploaded reports whether a pin came with all its data. Strangers may never have heard of
// its CID, so nobody asks them for it, unless IsPublic. A pin that does not say is judged by Notes.From.
func (p Pin) IsUploaded() bool {
	switch p.upload {
	case "":
	case p.uploadRecord(true):
		return true
	case p.uploadRecord(false):
		return false
	}
	return p.AddedFrom() != "" || p.IsPlaceholder()
}

// IsFromFiles reports whether a member has added the data from files. An item keeps Notes.From when it
// gets a CID from elsewhere as its next version.
func (p Pin) IsFromFiles() bool { return p.AddedFrom() != "" && p.IsUploaded() && !p.Rescued }

// WithUploaded returns a copy of p for which IsUploaded gives the answer. Set the CID and the notes first.
func (p Pin) WithUploaded(isUploaded bool) Pin {
	p.upload = ""
	if isUploaded || p.IsUploaded() {
		p.upload = p.uploadRecord(isUploaded)
	}
	return p
}

// publicField is newer than version 1 of the format, and names its CID, like omittedField.
const publicField = "public"

// IsPublic reports whether strangers know the pin's CID already, so that they may be asked even for an upload.
func (p Pin) IsPublic() bool { return p.namesCIDIn(publicField) }

// AsPublic returns a copy of p for which IsPublic is true. Set the CID first.
func (p Pin) AsPublic() Pin { return p.withCIDIn(publicField) }

// WithoutUnlisted returns p without the stored fields that its JSON object lacks.
func (p Pin) WithoutUnlisted() Pin {
	p.extra = nil
	p.upload = ""
	p.By = nil
	return p
}

type membersOnlyKey struct{}

// MembersOnly returns a context with which the embedded IPFS node asks no stranger for a block.
func MembersOnly(ctx context.Context) context.Context {
	return context.WithValue(ctx, membersOnlyKey{}, true)
}

// IsMembersOnly reports whether ctx comes from MembersOnly.
func IsMembersOnly(ctx context.Context) bool { return ctx.Value(membersOnlyKey{}) != nil }
