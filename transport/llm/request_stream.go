package llm

import (
	"bytes"
	"net/http"
	"strings"
	"sync"
	"time"
)

// Some servers reject requests with stream_options, although they report the usage without it. They
// are remembered by host and model, because one gateway may front several servers.
const (
	rememberFor  = time.Hour
	maxUpstreams = 1024
	maxErrorBody = 64 << 10 // bytes of an error body that are searched for "stream_options"
)

type upstream struct{ host, model string }

// An upstreamSet remembers the upstreams that reject stream_options. The zero value is empty.
type upstreamSet struct {
	mu    sync.Mutex
	until map[upstream]time.Time
}

func (r *upstreamSet) has(u upstream) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Now().Before(r.until[u])
}

func (r *upstreamSet) add(u upstream) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// Clients choose model names, so bound the map by starting over.
	if r.until == nil || len(r.until) >= maxUpstreams {
		r.until = make(map[upstream]time.Time)
	}
	r.until[u] = time.Now().Add(rememberFor)
}

// hostOf returns the destination host of r.
func hostOf(r *http.Request) string {
	if r.URL.Host != "" {
		return r.URL.Host
	}
	return r.Host
}

func (c *call) upstream() upstream { return upstream{hostOf(c.request), c.parsed.model} }

// shouldAddUsage reports whether to add include_usage to the request.
func (c *call) shouldAddUsage() bool {
	return c.parsed.needsUsageOption() && !c.meter.rejectsOptions.has(c.upstream())
}

// recordRetry records the status of a retry without stream_options. The upstream is remembered only
// if the retry succeeded. Otherwise a client could provoke an error that mentions stream_options,
// and so turn off usage reporting for others.
func (c *call) recordRetry(status int) {
	if status < http.StatusBadRequest {
		c.meter.rejectsOptions.add(c.upstream())
	}
}

// mayRejectOptions reports whether status may be a rejection of stream_options.
func mayRejectOptions(status int) bool {
	return status == http.StatusBadRequest || status == http.StatusUnprocessableEntity
}

// mentionsOptions reports whether an error body is about stream_options.
func mentionsOptions(body []byte) bool { return bytes.Contains(body, []byte("stream_options")) }

// prepare sets the body and headers of an upstream request. It limits Accept-Encoding to what
// Reader can decode.
func (c *call) prepare(r *http.Request, withUsage bool) {
	r.Header = r.Header.Clone()
	if c.parsed.body == nil {
		return
	}
	body := c.parsed.body
	if withUsage {
		body = c.parsed.withUsage()
	}
	if c.parsed.encoded != nil {
		body = c.parsed.encoded
	} else {
		delete(r.Header, "Content-Encoding")
	}
	c.setBody(r, body)
	switch gzip, others := acceptedEncodings(r.Header.Values("Accept-Encoding")); {
	case withUsage, others && !gzip: // the usage event cannot be removed from a compressed stream
		r.Header.Del("Accept-Encoding")
	case others:
		r.Header.Set("Accept-Encoding", "gzip")
	}
}

// acceptedEncodings reports whether Accept-Encoding allows gzip, and whether it names codings that
// Reader cannot decode.
func acceptedEncodings(fields []string) (gzip, others bool) {
	for _, list := range fields {
		for item := range strings.SplitSeq(list, ",") {
			name, weight, _ := strings.Cut(item, ";")
			switch strings.ToLower(strings.TrimSpace(name)) {
			case "gzip":
				gzip = weight == "" || strings.Trim(weight, " qQ=0.") != ""
			case "identity", "":
			default:
				others = true
			}
		}
	}
	return gzip, others
}
