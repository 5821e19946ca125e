package provider

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"path"
	"strings"
	"sync"
)

// CallHeader is the request header that names a call in [Provider.Charged].
const CallHeader = "X-Call"

// Tokens is the usage that a call is charged for.
type Tokens struct{ Input, Output int64 }

// Provider is the handler of /v1/chat/completions, /v1/audio/transcriptions, /v1/messages, and
// Gemini's :generateContent and :streamGenerateContent. Keywords in the model's name select its
// behaviour:
//
//	slow    calls Pause before each token
//	down    responds with 503, and charges nothing
//	early   responds with 200, sends an error before the first token, and charges nothing
//	fails   sends an error after half of the response
//	cut     closes the connection after half of the response
//	silent  never reports usage
//	strict  rejects stream_options, and always reports the usage of a stream
//
// Without streaming, early, fails and cut fail at once and charge nothing. A client that
// disconnects is charged for the tokens generated so far. The zero Provider is ready to use.
type Provider struct {
	// Pause is called before each token of a slow model. It must return when the token may be sent,
	// or when the request's context ends.
	Pause func(context.Context)

	mu      sync.Mutex
	charged map[string]Tokens
}

// Charged returns the usage of each call, by name. The usage of a call may grow until the call
// ends.
func (p *Provider) Charged() map[string]Tokens {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := make(map[string]Tokens, len(p.charged))
	for call, tokens := range p.charged {
		all[call] = tokens
	}
	return all
}

// request is the union of the request fields of all supported APIs.
type request struct {
	Model     string `json:"model"`
	Stream    bool   `json:"stream"`
	MaxTokens int64  `json:"max_tokens"`
	Messages  []struct {
		Content string `json:"content"`
	} `json:"messages"`
	Contents []struct {
		Parts []struct{ Text string }
	}
	GenerationConfig struct{ MaxOutputTokens int64 }
	Options          *struct {
		Usage bool `json:"include_usage"`
	} `json:"stream_options"`
}

// ServeHTTP implements http.Handler.
func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := &call{p: p, w: w, ctx: r.Context(), name: r.Header.Get(CallHeader)}
	if err := c.read(r); err != nil {
		c.writeError(http.StatusBadRequest, err.Error())
		return
	}
	switch {
	case c.modelHas("down"):
		c.writeError(http.StatusServiceUnavailable, "overloaded")
	case c.modelHas("strict") && c.req.Options != nil:
		c.writeError(http.StatusBadRequest, "unknown parameter: stream_options")
	case strings.HasSuffix(r.URL.Path, "/messages"):
		c.format = anthropic{}
		c.respond()
	case strings.HasSuffix(r.URL.Path, "/chat/completions"):
		c.format = openAI{}
		c.respond()
	case strings.HasSuffix(r.URL.Path, "enerateContent"):
		c.format = gemini{}
		c.respond()
	case strings.HasSuffix(r.URL.Path, "/audio/transcriptions"):
		c.format = transcription{}
		c.respond()
	default:
		http.NotFound(w, r)
	}
}

// read parses a request and counts its input tokens. An audio file is read as text, and its
// transcript has the same number of words.
func (c *call) read(r *http.Request) error {
	count := func(text string) { c.used.Input += int64(len(strings.Fields(text))) }
	if strings.HasSuffix(r.URL.Path, "/audio/transcriptions") {
		file, _, err := r.FormFile("file")
		if err != nil {
			return err
		}
		defer file.Close()
		audio, err := io.ReadAll(file)
		count(string(audio))
		c.req.Model, c.req.MaxTokens = r.FormValue("model"), c.used.Input
		return err
	}
	if err := json.NewDecoder(r.Body).Decode(&c.req); err != nil {
		return err
	}
	for _, m := range c.req.Messages {
		count(m.Content)
	}
	for _, content := range c.req.Contents {
		for _, part := range content.Parts {
			count(part.Text)
		}
	}
	if model, method, ok := strings.Cut(path.Base(r.URL.Path), ":"); ok {
		c.req.Model, c.req.Stream = model, method == "streamGenerateContent"
		c.req.MaxTokens = c.req.GenerationConfig.MaxOutputTokens
	}
	return nil
}
