package receiver

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/node/meter/webhook"
)

// WebhookSecret is the secret with which a Webhook verifies requests.
const WebhookSecret = "whsec_" + "c2VjcmV0IG9mIHRoZSB0ZXN0IHJlY2VpdmVyLCAzMiBi"

// Webhook receives threshold notifications, as an http.Handler or without a network as an
// http.RoundTripper. It answers 401 unless the signature is valid and at most five minutes old.
type Webhook struct {
	// Reject, if set, may answer a verified request in place of accepting it, and reports whether it did.
	Reject func(w http.ResponseWriter, e webhook.Event) bool

	mu     sync.Mutex
	events []webhook.Event
}

// ServeHTTP implements http.Handler.
func (h *Webhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	id, timestamp := r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp")
	key, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(WebhookSecret, "whsec_"))
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(id + "." + timestamp + "." + string(body)))
	signature := "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	seconds, _ := strconv.ParseInt(timestamp, 10, 64)
	var e webhook.Event
	if !slices.Contains(strings.Split(r.Header.Get("webhook-signature"), " "), signature) ||
		time.Since(time.Unix(seconds, 0)).Abs() > 5*time.Minute || json.Unmarshal(body, &e) != nil || e.ID != id {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	if h.Reject != nil && h.Reject(w, e) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, e)
	w.WriteHeader(http.StatusNoContent)
}

// RoundTrip implements http.RoundTripper.
func (h *Webhook) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result(), nil
}

// Config returns the configuration of a sender that posts to h without a network.
func (h *Webhook) Config(dir string) webhook.Config {
	return webhook.Config{Dir: dir, URL: "https://receiver.test/hook", Secrets: WebhookSecret, Transport: h}
}

// Events returns what was accepted, in order and with repetitions.
func (h *Webhook) Events() []webhook.Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.events)
}

// Lines returns Events in the form "KEY LIMIT 80% USED/QUOTA".
func (h *Webhook) Lines() (lines []string) {
	for _, e := range h.Events() {
		d := e.Data
		lines = append(lines, fmt.Sprintf("%s %s %d%% %s/%s", d.Key, d.Limit, d.Threshold, d.Used, d.Quota))
	}
	return lines
}
