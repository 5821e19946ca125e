package provider

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
)

// A call is a request in progress.
type call struct {
	p      *Provider
	w      http.ResponseWriter
	ctx    context.Context
	name   string
	req    request
	format format
	used   Tokens
}

// A format is the response format of one API. The event methods return server-sent events without
// the final blank line, and response returns a complete, non-streamed body.
type format interface {
	startEvent(c *call) string
	tokenEvent(word string) string
	endEvent(c *call) string
	errorEvent() string
	response(c *call, text string) string
}

// modelHas reports whether the model's name contains a keyword that selects a behaviour; see
// [Provider].
func (c *call) modelHas(keyword string) bool { return strings.Contains(c.req.Model, keyword) }

func (c *call) writeError(status int, text string) {
	c.w.Header().Set("Content-Type", "application/json")
	c.w.WriteHeader(status)
	// An error means that the client has disconnected.
	_ = json.NewEncoder(c.w).Encode(map[string]any{"error": map[string]string{"message": text}})
}

// charge records the call's usage so far.
func (c *call) charge() {
	c.p.mu.Lock()
	defer c.p.mu.Unlock()
	if c.p.charged == nil {
		c.p.charged = make(map[string]Tokens)
	}
	c.p.charged[c.name] = c.used
}

func (c *call) respond() {
	switch {
	case c.req.Stream:
		c.w.Header().Set("Content-Type", "text/event-stream")
		if c.modelHas("early") {
			c.send(c.format.errorEvent())
			return
		}
		c.send(c.format.startEvent(c))
	case c.modelHas("cut"):
		panic(http.ErrAbortHandler)
	case c.modelHas("early"), c.modelHas("fails"):
		c.writeError(http.StatusInternalServerError, "it broke")
		return
	default:
		c.w.Header().Set("Content-Type", "application/json")
	}
	var text strings.Builder
	for n := range c.req.MaxTokens {
		if c.modelHas("slow") && c.p.Pause != nil {
			c.p.Pause(c.ctx)
		}
		if c.ctx.Err() != nil {
			return // the tokens generated so far stay charged
		}
		if n == c.req.MaxTokens/2 && c.failMidway() {
			return
		}
		word := fmt.Sprintf("w%02d ", n%100) // four bytes, the length of an average token
		c.used.Output++
		c.charge()
		if c.req.Stream {
			c.send(c.format.tokenEvent(word))
		}
		text.WriteString(word)
	}
	c.charge()
	if c.req.Stream {
		c.send(c.format.endEvent(c))
	} else {
		c.send(c.format.response(c, text.String()))
	}
}

// failMidway injects the failure that the model's name selects, and reports whether the response
// has ended.
func (c *call) failMidway() bool {
	if c.modelHas("cut") {
		panic(http.ErrAbortHandler)
	}
	if c.modelHas("fails") {
		c.send(c.format.errorEvent())
		return true
	}
	return false
}

// send writes an event or a complete body. It ignores errors, because respond detects a disconnect
// before the next token.
func (c *call) send(text string) {
	if text == "" {
		return
	}
	if c.req.Stream {
		text += "\n\n"
	}
	_, _ = c.w.Write([]byte(text))
	if c.req.Stream {
		_ = http.NewResponseController(c.w).Flush()
	}
}
