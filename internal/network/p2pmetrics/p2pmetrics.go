// Package p2pmetrics keeps libp2p's metrics out of Prometheus's default registry, which belongs to the process.
package p2pmetrics

import (
	"github.com/libp2p/go-libp2p"
	"github.com/prometheus/client_golang/prometheus"
)

// Off is an option for libp2p.New. libp2p.DisableMetrics is not enough: go-libp2p 0.55 then still
// registers the metrics of its event bus, and its options refuse another registry for them.
func Off(cfg *libp2p.Config) error {
	cfg.DisableMetrics = true
	cfg.PrometheusRegisterer = prometheus.NewRegistry()
	return nil
}
