package restclient

import (
	"bufio"
	"context"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// Set changes settings of the running daemon. If one of them is invalid, nothing changes.
func (c *Client) Set(ctx context.Context, settings map[string]string) (warnings []string, err error) {
	o, err := c.Call(ctx, api.SetConfig, api.BodyOf(settings))
	return o.Warnings, err
}

// Pause keeps the daemon from starting new fetches, for the given time or until Resume.
func (c *Client) Pause(ctx context.Context, d time.Duration) error {
	return c.Do(ctx, api.Pause, api.PauseQuery{For: max(d, 0)})
}

// Resume lets the daemon start new fetches again after a call of Pause.
func (c *Client) Resume(ctx context.Context) error {
	return c.Do(ctx, api.Resume, api.None{})
}

// Version returns the version of the daemon.
func (c *Client) Version(ctx context.Context) (string, error) {
	v, err := get[api.Version](ctx, c, "/version", nil)
	return v.Version, err
}

// Self describes the daemon's own peer.
func (c *Client) Self(ctx context.Context) (api.Peer, error) {
	return get[api.Peer](ctx, c, "/id", nil)
}

// Peers lists the members, sorted by peer ID.
func (c *Client) Peers(ctx context.Context) iter.Seq2[pinset.Peer, error] {
	return eachLine(ctx, c, request{method: http.MethodGet, path: "/peers"}, decodeJSON[pinset.Peer])
}

// KnownPeers lists the members as they last reported, without asking them.
func (c *Client) KnownPeers(ctx context.Context) iter.Seq2[pinset.Peer, error] {
	q := request{method: http.MethodGet, path: "/peers", query: url.Values{"local": {"true"}}}
	return eachLine(ctx, c, q, decodeJSON[pinset.Peer])
}

// RemovePeer evicts a member from the cluster.
func (c *Client) RemovePeer(ctx context.Context, id peer.ID) error {
	return c.delete(ctx, "/peers/"+id.String())
}

// Health lists all current problems. ok is false if `pinfold health` fails.
func (c *Client) Health(ctx context.Context) (ok bool, entries []health.Finding, err error) {
	h, err := c.Verdict(ctx)
	return h.OK, h.Entries, err
}

// Verdict is like Health, but also returns the verdict, and whether the peer itself can work.
func (c *Client) Verdict(ctx context.Context) (api.Health, error) {
	return get[api.Health](ctx, c, "/health", nil)
}

// Invite creates an invite, whose Text is secret. By default, it works once and for 7 days. The options are
// the query parameters of POST /cluster/invite in docs/openapi.json.
func (c *Client) Invite(ctx context.Context, options url.Values) (pinset.Invite, error) {
	return post[pinset.Invite](ctx, c, "/cluster/invite", options)
}

// Join makes the daemon join a cluster, and saves the given settings.
func (c *Client) Join(ctx context.Context, invite string, settings map[string]string) (joined api.Joined, err error) {
	return c.Call(ctx, api.JoinCluster, api.BodyOf(api.Join{Invite: invite, Settings: settings}))
}

// PreviewLeave returns what leaving the cluster would do, or why the daemon would refuse.
func (c *Client) PreviewLeave(ctx context.Context) (pinset.LeaveResult, error) {
	return c.Call(ctx, api.LeaveCluster, api.LeaveQuery{DryRun: true})
}

// Config lists the daemon's effective settings.
func (c *Client) Config(ctx context.Context) ([]api.Setting, error) {
	return c.Get(ctx, api.GetConfig)
}

// Queue lists running and waiting fetches. Each list of waiting ones has at most limit
// entries.
func (c *Client) Queue(ctx context.Context, limit int) (pinset.Queue, error) {
	return c.Call(ctx, api.GetQueue, api.QueueQuery{Limit: limit})
}

// StateInfo describes the replicated state of the daemon's peer.
func (c *Client) StateInfo(ctx context.Context) (pinset.StateInfo, error) {
	return c.Get(ctx, api.GetState)
}

// Compact asks all members to replace the old history by a snapshot, without waiting.
func (c *Client) Compact(ctx context.Context) error {
	return c.Do(ctx, api.Compact, api.None{})
}

// Tokens lists all tokens, the oldest first.
func (c *Client) Tokens(ctx context.Context) ([]api.Token, error) {
	return c.Get(ctx, api.ListTokens)
}

// AddToken creates a token with a random text. To choose the text yourself, pass
// bearer:TEXT or basic:USER:TEXT as the last argument.
func (c *Client) AddToken(ctx context.Context, t api.Token, secret string) (out api.MadeToken, err error) {
	return c.Call(ctx, api.AddToken, api.BodyOf(api.NewToken{Token: t, Secret: secret}))
}

// RevokeToken removes a token by its ID.
func (c *Client) RevokeToken(ctx context.Context, id string) error {
	return c.Do(ctx, api.RevokeToken, api.ByToken{ID: id})
}

// Export yields the lines of an export. Each line is valid only until the next one is
// read.
func (c *Client) Export(ctx context.Context) iter.Seq2[[]byte, error] {
	return eachLine(ctx, c, request{method: http.MethodGet, path: "/state/export"}, func(line []byte) ([]byte, error) { return line, nil })
}

// Import imports the pins in an export of pinfold or ipfs-cluster.
func (c *Client) Import(ctx context.Context, lines io.Reader, o pinset.ImportOptions) (out pinset.Import, err error) {
	q := url.Values{"dry-run": {strconv.FormatBool(o.DryRun)}, "replace": {strconv.FormatBool(o.Replace)}}
	if o.Gateway != "" {
		q.Set("gateway", o.Gateway)
	}
	if len(o.OldPeers) > 0 {
		q.Set("old-peers", o.OldPeers.String())
	}
	body := io.NopCloser(bufio.NewReaderSize(lines, 64<<10))
	err = c.doJSON(ctx, request{method: http.MethodPost, path: "/state/import", query: q, kind: "application/x-ndjson", body: body}, &out)
	return out, err
}
