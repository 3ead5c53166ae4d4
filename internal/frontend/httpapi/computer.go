package httpapi

import (
	"context"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// Computer changes how the program runs. Package daemon implements and documents the methods.
type Computer interface {
	PhoneAccess(ctx context.Context) (api.PhoneAccess, error)
	SetPhoneAccess(ctx context.Context, on bool) error
	Autostart(ctx context.Context) (api.Autostart, error)
	EnableAutostart(ctx context.Context) error
	StopProgram(ctx context.Context) error
}

// ComputerRoutes returns the routes below /computer.
func ComputerRoutes(c Computer) []api.Route {
	return []api.Route{
		api.Answer(api.GetPhoneAccess, c.PhoneAccess),
		api.Act(api.SetPhoneAccess, func(ctx context.Context, in api.Switch) error {
			if in.On && !api.CallerOf(ctx).Local {
				return errNotLocal()
			}
			return c.SetPhoneAccess(ctx, in.On)
		}),
		api.Answer(api.GetAutostart, c.Autostart),
		api.Act(api.EnableAutostart, onlyLocal(c.EnableAutostart)),
		api.Act(api.StopProgram, onlyLocal(c.StopProgram)),
	}
}

func onlyLocal(do func(context.Context) error) func(context.Context, api.None) error {
	return func(ctx context.Context, _ api.None) error {
		if !api.CallerOf(ctx).Local {
			return errNotLocal()
		}
		return do(ctx)
	}
}

func errNotLocal() error {
	return pinset.Forbidden("a token may not do this").WithHint("use the command or the web page on the computer where pinfold runs")
}
