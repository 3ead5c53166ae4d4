package portmap

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
)

// closingRouter notes the port that was closed.
type closingRouter struct {
	fakeRouter
	closed uint16
}

func (r *closingRouter) close(_ context.Context, _ port, public uint16) { r.closed = public }

func TestForwardKeepsItsPortAndClosesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		r := &closingRouter{fakeRouter: fakeRouter{8082: true}}
		var got []uint16
		find := func(context.Context) router {
			if len(got) == 0 {
				return nil
			}
			return r
		}

		forward(ctx, port{"tcp", 8082}, find, func(f Forwarding) {
			got = append(got, f.Outside.Port())
			if f.HasRouter {
				clear(r.fakeRouter)
			}
			if len(got) == 3 {
				cancel()
			}
		})
		if want := []uint16{0, 18082, 18082}; !slices.Equal(got, want) || r.closed != 18082 {
			t.Errorf("forwarded the ports %d and closed %d, want %d", got, r.closed, want)
		}
	})
}
