package ipfsnode

import (
	"context"
	"fmt"
	"io"
	"mime"
	"net/http"
	"sync/atomic"
	"time"

	"encoding/json"

	"github.com/ipfs/boxo/routing/http/contentrouter"
	"github.com/ipfs/boxo/routing/http/filters"
	"github.com/ipfs/boxo/routing/http/types"
	"github.com/ipfs/boxo/routing/http/types/iter"
	routingjson "github.com/ipfs/boxo/routing/http/types/json"
	"github.com/ipfs/boxo/routing/http/types/ndjson"
	"github.com/ipfs/go-cid"
	routinghelpers "github.com/libp2p/go-libp2p-routing-helpers"
	"github.com/libp2p/go-libp2p/core/routing"

	"github.com/pinfold/pinfold/internal/network/trustless"
)

const delegatedTimeout = 5 * time.Second

// withDelegated returns a router that asks the DHT and the delegated routers for providers
// at the same time.
func withDelegated(dht routing.Routing, clients []*delegatedClient) routing.ContentDiscovery {
	routers := []*routinghelpers.ParallelRouter{{Router: dht}}
	for _, c := range clients {
		client := contentrouter.NewContentRoutingClient(c)
		routers = append(routers, &routinghelpers.ParallelRouter{
			Router: &routinghelpers.Compose{ContentRouting: client}, Timeout: delegatedTimeout, IgnoreError: true,
		})
	}
	return routinghelpers.NewComposableParallel(routers)
}

// delegatedClient replaces the client in boxo v0.43.0, which depends on the archived module
// OpenCensus, and ignores Retry-After.
type delegatedClient struct {
	contentrouter.Client // nil, because the node calls only FindProviders
	url, agent           string

	answered  atomic.Int64 // time of the latest answer, in Unix nanoseconds
	busyUntil atomic.Int64 // likewise
}

func delegatedClients(cfg Config) (clients []*delegatedClient) {
	for _, url := range cfg.Delegated {
		clients = append(clients, &delegatedClient{url: url, agent: cfg.Agent})
	}
	return clients
}

// answerLife is how long an answer shows that a router can be reached. It must exceed a whole
// search, which is searchTimeout in the tracker's package attempt.
const answerLife = time.Minute

func (d *delegatedClient) isReachable() bool {
	return time.Since(time.Unix(0, d.answered.Load())) < answerLife
}

func (d *delegatedClient) FindProviders(ctx context.Context, c cid.Cid) (iter.ResultIter[types.Record], error) {
	if until := time.Unix(0, d.busyUntil.Load()); time.Now().Before(until) {
		return nil, fmt.Errorf("%s wants no requests until %s", d.url, until.Format(time.TimeOnly))
	}

	protocols := []string{"transport-bitswap", "transport-ipfs-gateway-http", "unknown"}
	url := filters.AddFiltersToURL(d.url+"/routing/v1/providers/"+c.String(), protocols, nil)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}

	req.Header.Set("Accept", "application/x-ndjson, application/json")
	req.Header.Set("User-Agent", d.agent)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	switch resp.StatusCode {
	case http.StatusOK, http.StatusNotFound:
		d.answered.Store(time.Now().UnixNano())
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		d.busyUntil.Store(time.Now().Add(trustless.RetryAfter(resp.Header.Get("Retry-After"))).UnixNano())
	}
	if resp.StatusCode != http.StatusOK {
		resp.Body.Close()
		return nil, fmt.Errorf("get %s: %s", url, resp.Status)
	}

	records, err := readRecords(resp)
	if err != nil {
		return nil, fmt.Errorf("get %s: %w", url, err)
	}
	records = filters.ApplyFiltersToIter(records, nil, protocols) // not all routers apply the filter in the URL
	return iter.Filter(records, func(r iter.Result[types.Record]) bool {
		p, ok := r.Val.(*types.PeerRecord)
		return ok && p.ID != nil // contentrouter would panic without an ID
	}), nil
}

// readRecords reads an answer in either of its forms, and closes it.
func readRecords(resp *http.Response) (iter.ResultIter[types.Record], error) {
	if kind, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type")); kind != "application/json" {
		return ndjson.NewRecordsIter(resp.Body), nil
	}

	const maxAnswer = 1 << 20 // in bytes
	defer func() { _ = resp.Body.Close() }()
	var all routingjson.ProvidersResponse
	err := json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(&all)
	return iter.ToResultIter(iter.FromSlice(all.Providers)), err
}
