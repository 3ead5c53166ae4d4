package events

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// webhookTransport keeps a webhook away from the APIs that trust every program on this computer.
// Whoever has an admin token can choose the URL, but has no right to use those. It also sees redirects.
type webhookTransport struct{}

func (webhookTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.Contains(r.URL.Path, "/api/v0/") {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, fmt.Errorf("%w: the URL is one of Kubo's RPC API", errRejected)
	}
	host := strings.ToLower(strings.TrimSuffix(r.URL.Hostname(), "."))
	if ip := net.ParseIP(host); ip.IsLoopback() || ip.IsUnspecified() || host == "" || strings.HasSuffix(host, "localhost") {
		r = r.Clone(r.Context())
		r.Header.Set("Sec-Fetch-Site", "cross-site") // pinfold's own APIs refuse that, as they refuse other host names
	}
	return http.DefaultTransport.RoundTrip(r)
}

func callWebhook(ctx context.Context, cfg Notify, e health.Event) error {
	if cfg.Webhook == "" {
		return errUnset
	}

	switch status, err := post(ctx, cfg.Webhook, e); {
	case err != nil:
		return fmt.Errorf("notify.webhook: %w", err)
	case status < 300:
		return nil
	case status < 500 && status != http.StatusTooManyRequests && status != http.StatusRequestTimeout:
		return fmt.Errorf("notify.webhook: %w: %s", errRejected, statusText(status))
	default:
		return fmt.Errorf("notify.webhook: the server answers %s", statusText(status))
	}
}

func statusText(status int) string {
	return strings.TrimSpace(fmt.Sprint(status, " ", http.StatusText(status)))
}

// post sends an event, and returns the HTTP status.
func post(ctx context.Context, address string, e health.Event) (int, error) {
	u, err := url.Parse(address)
	if err != nil {
		return 0, errRejected
	}
	contentType, body := encodeFor(u, e)
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}

	r.Header.Set("Content-Type", contentType)
	r.Header.Set("User-Agent", "pinfold")
	resp, err := (&http.Client{Transport: webhookTransport{}, CheckRedirect: keepsMessage}).Do(r)
	if err != nil {
		return 0, errors.Unwrap(err) // leave out the URL, because it can contain a secret
	}
	resp.Body.Close()
	return resp.StatusCode, nil
}

// keepsMessage follows only the redirects that send the message again.
func keepsMessage(r *http.Request, earlier []*http.Request) error {
	if r.Method != http.MethodPost || len(earlier) >= 10 {
		return http.ErrUseLastResponse
	}
	return nil
}

// escapeSlack keeps a name from becoming a link or a mention.
var escapeSlack = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// markdown matches what Discord would take for formatting or a link.
var markdown = regexp.MustCompile(`[-\\*_~\x60|<>#[\]]|://`)

// encodeFor returns an event in a form that the service at an address shows as a message, or else as JSON.
func encodeFor(u *url.URL, e health.Event) (contentType string, body []byte) {
	text := fmt.Sprintf("pinfold %s: %.1000s", e.Severity, message(e)) // Discord and ntfy limit the length
	host := strings.ToLower(u.Hostname())
	hasTemplate := u.Query().Has("tpl") || u.Query().Has("template")
	isDiscord := strings.HasSuffix("."+host, ".discord.com") || host == "discordapp.com"
	if isDiscord {
		text = fmt.Sprintf("%.2000s", markdown.ReplaceAllString(text, `\$0`))
	}

	var value any = e
	switch {
	case strings.HasPrefix(host, "ntfy.") && !hasTemplate:
		return "text/plain; charset=utf-8", []byte(text)
	case host == "hooks.slack.com", isDiscord && strings.HasSuffix(u.Path, "/slack"):
		value = map[string]any{"text": escapeSlack.Replace(text), "mrkdwn": false}
	case isDiscord:
		value = map[string]any{"content": text, "allowed_mentions": map[string][]string{"parse": {}}}
	}
	body, _ = json.Marshal(value) // cannot fail, because JSON supports all fields
	return "application/json", body
}

// WebhookTest is the result of a test message. It has nothing that the server has written, because the
// address can be that of any program in the local network.
type WebhookTest struct {
	Status int `json:"status"` // the HTTP status; 0 if there was no answer
}

// HasArrived reports whether the server has accepted the message.
func (t WebhookTest) HasArrived() bool { return t.Status/100 == 2 }

// String returns a sentence for the person who has set the webhook.
func (t WebhookTest) String() string {
	switch {
	case t.Status == 0:
		return "A test message got no answer, so alarms may reach nobody. Check the address."
	case !t.HasArrived():
		return "A test message got " + statusText(t.Status) + ", so alarms may reach nobody. Check the address."
	}
	return "A test message was sent: " + statusText(t.Status) + "."
}

// SendTest sends a test message to a webhook.
func SendTest(ctx context.Context, address string) WebhookTest {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	e := health.Event{Time: time.Now().UTC().Truncate(time.Second), Code: health.EventTest, Severity: health.Info, Text: "this is a test; alarms will arrive here"}
	status, _ := post(ctx, address, e) // the error can quote the server
	return WebhookTest{status}
}

// TestWebhook is SendTest for the webhook in the settings. The error has KindConflict if there is none.
func (ev *Log) TestWebhook(ctx context.Context) (WebhookTest, error) {
	address := ev.cfg.Notify().Webhook
	if address == "" {
		return WebhookTest{}, pinset.Errorf(pinset.KindConflict, "notify.webhook is not set")
	}
	return SendTest(ctx, address), nil
}
