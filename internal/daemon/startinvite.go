package daemon

import (
	"context"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// InviteEnv is the environment variable with an invite for `pinfold up`.
const InviteEnv = "PINFOLD_INVITE"

// JoinOnce is like Join, for an invite that is given at every start, as in a container. It
// does nothing if the computer is a member already, so the invite may be used up by then. It does
// not return to a cluster that the computer has left.
//
// A computer without a cluster waits until a member lets it in. Any other tries once and only logs
// an error, because its clusters must start all the same.
func JoinOnce(ctx context.Context, o Options, invite string) error {
	if len(o.Dir.LocalClusters()) == 0 {
		o.KeepTrying = true
		return JoinUnlessMember(ctx, o, invite, InviteEnv)
	}
	o.Flags = nil // the flags are for the peer in o.Dir, and Up applies them
	o.KeepTrying = false
	if err := JoinUnlessMember(ctx, o, invite, InviteEnv); err != nil && ctx.Err() == nil {
		o.Logger().Warn("pinfold starts without using the invite in "+InviteEnv, "err", err, "do", pinset.HintOf(err))
	}
	return ctx.Err()
}

// JoinUnlessMember is like JoinOnce, but returns all errors, and waits only with o.KeepTrying.
// variable tells the user where the invite comes from.
func JoinUnlessMember(ctx context.Context, o Options, text, variable string) error {
	if invite, err := identity.ParseInvite(text); err == nil { // Join explains a bad invite
		c, err := o.Dir.Find(string(invite.Cluster))
		switch {
		case err == nil && o.IsLibrary && c.Dir != o.Dir:
			return o.checkFurther()
		case err == nil && !c.Has("joining"): // a peer that is still joining may need a newer invite
			return nil
		case err != nil && o.Dir.WasIn(invite.Cluster):
			return pinset.Errorf(pinset.KindConflict, "this computer has left cluster %q, whose invite is in %s", invite.Name, variable).
				WithHint("to join again: %s. To found a new cluster instead, leave out %s", o.Dir.Do(pinset.DoJoin), variable)
		}
	}
	_, err := Join(ctx, o, text)
	return err
}
