package restclient

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/url"
	"reflect"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// Call sends a request to an endpoint, such as audit.Get, and returns the response.
func (c *Client) Call[In, Out any](ctx context.Context, e api.Endpoint[In, Out], in In) (out Out, err error) {
	q, err := newRequest(api.Spec(e), in)
	if err != nil {
		return out, err
	}
	if _, empty := any(out).(api.None); empty {
		return out, c.doJSON(ctx, q, nil)
	}
	err = c.doJSON(ctx, q, &out)
	return out, err
}

// Get is like Call, for an endpoint without parameters.
func (c *Client) Get[Out any](ctx context.Context, e api.Endpoint[api.None, Out]) (Out, error) {
	return c.Call(ctx, e, api.None{})
}

// Do is like Call, for an endpoint whose response has no body.
func (c *Client) Do[In any](ctx context.Context, e api.Endpoint[In, api.None], in In) error {
	_, err := c.Call(ctx, e, in)
	return err
}

// Stream sends a request to an endpoint, such as events.List, and yields the lines of the
// response. It stops at the first error.
func (c *Client) Stream[In, Out any](ctx context.Context, e api.Stream[In, Out], in In) iter.Seq2[Out, error] {
	q, err := newRequest(api.Spec(e), in)
	if err != nil {
		return api.Failed[Out](err)
	}
	return eachLine(ctx, c, q, decodeJSON[Out])
}

// newRequest returns the request with the given parameters. It leaves out query parameters
// with the zero value, except those that have another default.
func newRequest(e api.Spec, in any) (request, error) {
	q := request{method: e.Method, path: e.Path, query: url.Values{}}
	for _, p := range api.Parameters(reflect.TypeOf(in)) {
		v := reflect.ValueOf(in).FieldByIndex(p.Field.Index)
		if p.In == "body" {
			raw, err := json.Marshal(v.Interface())
			if err != nil {
				return q, pinset.Wrap(pinset.KindInternal, err, "encode the request")
			}
			q.kind = "application/json"
			q.body = bytes.NewReader(raw)
			continue
		}
		if p.In == "query" && v.IsZero() && p.Field.Tag.Get("default") == "" {
			continue
		}

		text, err := parameterText(v)
		if err != nil {
			return q, pinset.Wrap(pinset.KindInvalid, err, "%s parameter %s", p.In, p.Name)
		}
		if p.In == "query" {
			q.query.Set(p.Name, text)
			continue
		}
		if text == "" {
			return q, pinset.Invalid("the %s must not be empty", p.Name)
		}

		before, rest, _ := strings.Cut(e.Path, "{")
		_, after, _ := strings.Cut(rest, "}")
		q.path = before + url.PathEscape(text) + after
	}
	return q, nil
}

func parameterText(v reflect.Value) (string, error) {
	if t, ok := v.Interface().(time.Time); ok {
		return t.UTC().Format(time.RFC3339), nil
	}
	if v.Kind() != reflect.Slice {
		return fmt.Sprint(reflect.Indirect(v).Interface()), nil
	}

	var words []string
	for _, element := range v.Seq2() {
		word := fmt.Sprint(element.Interface())
		if strings.Contains(word, ",") {
			return "", pinset.Invalid("%q: commas are not allowed", word).WithHint("for a member, use its peer ID: %s", pinset.DoPeers)
		}
		if word != "" {
			words = append(words, word)
		}
	}
	return strings.Join(words, ","), nil
}
