package clienttest

import (
	"context"
	"net/url"
	"strconv"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// Pinner is a restclient.Client, or a type that embeds one.
type Pinner interface {
	PinWith(ctx context.Context, path string, options url.Values) (api.Pin, error)
}

// Pin pins p.CID with the options in p. The argument wait is the value of the API's query
// parameter "wait", such as "pinned:2" for two copies. If it is "", Pin does not wait.
func Pin(ctx context.Context, c Pinner, p pinset.Pin, wait string) (pinset.Pin, error) {
	q := Options(p)
	if wait != "" {
		q.Set("wait", wait)
	}
	reply, err := c.PinWith(ctx, p.CID.String(), q)
	return reply.Pin, err
}

// Options returns the options of a pin as query parameters.
func Options(p pinset.Pin) url.Values {
	q := url.Values{}
	for _, name := range api.PinParameters() {
		if text := api.OptionText(p, name); text != "" {
			q.Set(name, text)
		}
	}
	if p.Owner != "" {
		q.Set("owner", p.Owner)
	}

	// OptionText writes these options for people, and not as the API reads them.
	for key, value := range p.Metadata {
		q.Set("meta-"+key, value)
	}
	q.Del("replication")
	if !p.Replication.IsDefault() {
		q.Set("replication-min", strconv.Itoa(p.Replication.Min))
		q.Set("replication-max", strconv.Itoa(p.Replication.Max))
	}
	q.Del("expire-at")
	if !p.ExpireAt.IsZero() {
		q.Set("expire-at", p.ExpireAt.Format(time.RFC3339Nano))
	}
	return q
}
