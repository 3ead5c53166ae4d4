package desktop

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/godbus/dbus/v5"
)

// The calls are those of freedesktop.org's Desktop Notifications Specification.
const service = "org.freedesktop.Notifications"

func check(ctx context.Context) error { return call(ctx, "GetServerInformation") }

var escapeMarkup = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

func notify(ctx context.Context, title, text string) error {
	const replacesNone, neverExpires = uint32(0), int32(0)
	return call(ctx, "Notify", "pinfold", replacesNone, "dialog-warning", title, escapeMarkup.Replace(text), []string{}, map[string]dbus.Variant{}, neverExpires)
}

// call connects anew each time, because a service outlives the user's sessions.
func call(ctx context.Context, method string, args ...any) error {
	usual := fmt.Sprintf("unix:path=/run/user/%d/bus", os.Getuid())
	bus, err := dbus.Connect(cmp.Or(os.Getenv("DBUS_SESSION_BUS_ADDRESS"), usual), dbus.WithContext(ctx))
	if err != nil {
		return err
	}
	defer bus.Close()
	return bus.Object(service, "/org/freedesktop/Notifications").CallWithContext(ctx, service+"."+method, 0, args...).Err
}
