package clienttest

import (
	"context"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// Pinner is a client.Client, or a type that embeds one.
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
	var include []string
	for _, id := range p.Include {
		include = append(include, id.String())
	}

	for name, value := range map[string]string{"owner": p.Owner, "name": p.Name, "tags": strings.Join(p.Tags, ","),
		"user-allocations": strings.Join(include, ","), "origins": strings.Join(p.Origins, ","), "gateway": p.Gateway} {
		if value != "" {
			q.Set(name, value)
		}
	}

	for key, value := range p.Metadata {
		q.Set("meta-"+key, value)
	}
	if !p.Replication.IsDefault() {
		q.Set("replication-min", strconv.Itoa(p.Replication.Min))
		q.Set("replication-max", strconv.Itoa(p.Replication.Max))
	}
	if p.Mode != pinset.Recursive {
		q.Set("mode", p.Mode.String())
	}
	if p.Priority != pinset.PriorityNormal {
		q.Set("priority", p.Priority.String())
	}
	if p.Split {
		q.Set("split", "true")
	}
	if p.Raid != 0 {
		q.Set("raid", p.Raid.String())
	}
	if !p.ExpireAt.IsZero() {
		q.Set("expire-at", p.ExpireAt.Format(time.RFC3339Nano))
	}
	return q
}
