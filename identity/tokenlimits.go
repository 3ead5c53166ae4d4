package identity

import (
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// A token never has a limit that one of its scopes ignores. The MFS, the garbage and the members
// belong to no owner and have no names, so the scopes files, gc and admin take no limit.
var (
	changingScopes = []string{string(pinset.ScopePin), string(pinset.ScopeAdd), string(pinset.ScopePSA)}
	limitedScopes  = append([]string{string(pinset.ScopeRead), string(pinset.ScopeDAV)}, changingScopes...)
)

func ignoresLimits(scope string) bool { return !slices.Contains(limitedScopes, scope) }
func changesItems(scope string) bool  { return slices.Contains(changingScopes, scope) }

func (t Token) isLimited() bool { return t.Owner != "" || t.NamePrefix != "" }

// CheckLimits returns an error of KindInvalid if pinfold would not enforce a limit of the token.
func (t Token) CheckLimits() error {
	unlimited := slices.IndexFunc(t.Scopes, ignoresLimits)
	switch {
	case t.Quota > 0 && !slices.Equal(t.Scopes, []string{string(pinset.ScopePSA)}):
		return pinset.Invalid("quota: only a token with the scope psa, and no other, can have one").WithHint("%s", pinset.DoTokenAdd.With("--psa", "NAME", "--quota", "10GB"))
	case t.isLimited() && unlimited >= 0:
		return pinset.Invalid("the scope %s reaches everybody's data, so it works neither with an owner nor with a prefix", t.Scopes[unlimited]).
			WithHint("leave out the limit, or use only the scopes read, pin and add")
	case t.NamePrefix != "" && !slices.ContainsFunc(t.Scopes, changesItems):
		return pinset.Invalid("prefix: it limits only changes, so the token would still read all items").WithHint("limit it with --owner instead")
	}
	return nil
}

// withinLimits returns a token without the scopes that ignore its limits. A stored token
// can have such scopes.
func (t Token) withinLimits() Token {
	if !t.isLimited() {
		return t
	}
	if slices.Contains(t.Scopes, string(pinset.ScopeAdmin)) {
		t.Scopes = limitedScopes
	}
	t.Scopes = slices.DeleteFunc(slices.Clone(t.Scopes), ignoresLimits)
	return t
}
