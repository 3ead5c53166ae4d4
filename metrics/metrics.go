package metrics

import (
	"net/http"
	"regexp"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Metric is a Prometheus counter or gauge, with one value for each combination of labels.
type Metric struct {
	Name    string // name of the metric without the prefix "pinfold_"
	Help    string // description of the metric in one sentence
	Counter bool   // true for a counter, false for a gauge
	Labels  []string
	// Read calls add for each current value, with its labels in the order of the field
	// Labels. It must be fast and safe for concurrent use.
	Read func(add Add)
}

// Add passes one value of a metric to Prometheus.
type Add = func(value uint64, labels ...string)

// Metrics holds all metrics of this peer.
type Metrics struct {
	registry *prometheus.Registry
	commits  prometheus.Histogram
	requests *prometheus.CounterVec
	proxy    *prometheus.CounterVec

	requestTimes *prometheus.HistogramVec
	proxyTimes   *prometheus.HistogramVec
	fetchTimes   *prometheus.HistogramVec
}

// The buckets are in seconds. They reach far, because a request can upload a file, and a fetch can take hours.
var (
	requestBuckets = []float64{.001, .005, .025, .1, .25, 1, 2.5, 10, 60, 600}
	fetchBuckets   = []float64{.025, .1, .25, 1, 2.5, 10, 30, 120, 600, 3600, 6 * 3600}
)

// New returns the given metrics together with those of this package, the Go runtime and
// the process.
func New(list []Metric) *Metrics {
	m := &Metrics{
		registry: prometheus.NewRegistry(),
		commits: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "pinfold_commit_seconds",
			Help:    "Time from a change of the pinset until it is merged and on this computer's disk.",
			Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10}}),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "pinfold_api_requests_total",
			Help: "Requests to the REST API."}, []string{"method", "route", "code"}),
		proxy: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "pinfold_proxy_requests_total",
			Help: "Requests of Kubo clients to the IPFS proxy."}, []string{"command", "code"}),

		requestTimes: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "pinfold_api_request_duration_seconds",
			Help: "Duration of requests to the REST API, including uploads, streams and waiting for copies.", Buckets: requestBuckets}, []string{"method", "route"}),
		proxyTimes: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "pinfold_proxy_request_duration_seconds",
			Help: "Duration of requests to the IPFS proxy, including uploads, streams and waiting for copies.", Buckets: requestBuckets}, []string{"command"}),
		fetchTimes: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "pinfold_fetch_duration_seconds",
			Help: "Duration of the attempts in pinfold_fetches_total, without the time in the queue.", Buckets: fetchBuckets}, []string{"result"}),
	}

	// Prometheus sees the first fetch as an increase only if the series has existed before.
	m.fetchTimes.WithLabelValues(FetchPinned)
	m.fetchTimes.WithLabelValues(FetchFailed)
	m.registry.MustRegister(m.requestTimes, m.proxyTimes, m.fetchTimes)

	liveHeap := collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile(`^/gc/heap/live:bytes$`)} // unlike the usual figures, it excludes garbage
	m.registry.MustRegister(m.commits, m.requests, m.proxy, collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(liveHeap)),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	for _, metric := range list {
		m.registry.MustRegister(collector{metric, prometheus.NewDesc("pinfold_"+metric.Name, metric.Help, metric.Labels, nil)})
	}
	return m
}

// Handler answers requests of Prometheus.
func (m *Metrics) Handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4, ErrorHandling: promhttp.ContinueOnError})
}

// Committed records how long it took until a change of the pinset was on disk.
func (m *Metrics) Committed(took time.Duration) { m.commits.Observe(took.Seconds()) }

// The values of the label "result" of fetches.
const (
	FetchPinned = "pinned"
	FetchFailed = "failed"
)

// FetchEnded records how long a fetch took until it succeeded or failed.
func (m *Metrics) FetchEnded(isPinned bool, took time.Duration) {
	result := FetchFailed
	if isPinned {
		result = FetchPinned
	}
	m.fetchTimes.WithLabelValues(result).Observe(took.Seconds())
}

// Request records a request to the REST API. route is a pattern such as "/pins/{cid}".
func (m *Metrics) Request(method, route string, code int, took time.Duration) {
	switch method {
	case http.MethodGet, http.MethodPost, http.MethodDelete, http.MethodOptions, http.MethodHead:
	default:
		method = "other" // clients can send any text as the method; without this limit, each text would create a new time series
	}
	m.requests.WithLabelValues(method, route, strconv.Itoa(code)).Inc()
	m.requestTimes.WithLabelValues(method, route).Observe(took.Seconds())
}

// ProxyRequest records a request to the IPFS proxy. command is "" if it is unknown.
func (m *Metrics) ProxyRequest(command string, code int, took time.Duration) {
	m.proxy.WithLabelValues(command, strconv.Itoa(code)).Inc()
	m.proxyTimes.WithLabelValues(command).Observe(took.Seconds())
}

type collector struct {
	Metric
	desc *prometheus.Desc
}

func (c collector) Describe(ch chan<- *prometheus.Desc) { ch <- c.desc }

func (c collector) Collect(ch chan<- prometheus.Metric) {
	kind := prometheus.GaugeValue
	if c.Counter {
		kind = prometheus.CounterValue
	}
	c.Read(func(value uint64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(c.desc, kind, float64(value), labels...)
	})
}
