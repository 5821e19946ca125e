package provider

import (
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path"
	"regexp"
	"strings"
	"sync"

	"github.com/tidwall/gjson"
)

// What an Account charges, in millionths of the currency for a token or a use.
const (
	textIn, textOut   = 1, 2
	imageIn, imageOut = 10, 30
	audioIn, audioOut = 40, 80
	fastFactor        = 6

	webSearch, fileSearch, codeRun, drawing = 10_000, 2_500, 30_000, 40_000
)

// Prices are those of an Account, as a model's entry in a policy file.
const Prices = `{input_tokens: 1, output_tokens: 2, service_tiers: {fast: {input_tokens: 6, output_tokens: 12}},
  media: {image_input: 10, image_output: 30, audio_input: 40, audio_output: 80},
  tools: {web_search: 0.01, file_search: 0.0025, code_execution: 0.03, image_generation: 0.04}}`

// An Account is one account at OpenAI, Anthropic and Gemini. It stores every call, and answers with the
// prompts of all stored objects that a request names, whoever sends it. A prompt is "for CUSTOMER: TEXT".
//
// Every call uses 100 input and 50 output tokens of text, and the media and hosted tools that it asks for.
// Background calls run until they are cancelled, or until Finish. The zero Account is ready to use.
type Account struct {
	mu       sync.Mutex
	stored   map[string]*storedCall
	books    map[string]int64
	finished bool
}

type storedCall struct {
	account                *Account
	request                gjson.Result
	customer, text, status string
	render                 func(status string) string
}

// Books returns what each customer's calls have cost, in millionths of the currency.
func (a *Account) Books() map[string]int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.books)
}

// Finish ends all background calls.
func (a *Account) Finish() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.finished = true
}

var accountPrompt = regexp.MustCompile(`for ([\w-]+): ([\w ]+)`)

// ServeHTTP implements http.Handler.
func (a *Account) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // a truncated body has no prompt
	a.mu.Lock()
	defer a.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	resource, cancels := strings.CutSuffix(r.URL.Path, "/cancel")
	if c := a.stored[path.Base(resource)]; c != nil && c.render != nil {
		if c.status == "in_progress" && cancels {
			c.status = "cancelled"
		} else if c.status == "in_progress" && a.finished {
			c.status = "completed"
		}
		fmt.Fprint(w, c.render(c.status))
		return
	}
	endpoint := r.URL.Path[strings.LastIndexAny(r.URL.Path, "/:")+1:]
	answer, prompt := accountEndpoints[endpoint], accountPrompt.FindStringSubmatch(string(body))
	if answer == nil || prompt == nil {
		http.NotFound(w, r)
		return
	}
	c := a.newCall(gjson.ParseBytes(body), prompt[1], prompt[2])
	plain, events := answer(c)
	if !c.request.Get("stream").Bool() && endpoint != "streamGenerateContent" {
		fmt.Fprint(w, plain)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	for _, event := range events {
		if kind := gjson.Get(event, "type").Str; kind != "" {
			fmt.Fprintf(w, "event: %s\n", kind)
		}
		fmt.Fprintf(w, "data: %s\n\n", event)
		_ = http.NewResponseController(w).Flush() // it fails only if the client has disconnected
	}
}

func (a *Account) newCall(request gjson.Result, customer, text string) *storedCall {
	if a.stored == nil {
		a.stored = make(map[string]*storedCall)
		a.books = make(map[string]int64)
	}
	c := &storedCall{account: a, request: request, customer: customer, text: text, status: "completed"}
	for id, earlier := range a.stored {
		if strings.Contains(request.Raw, id) {
			c.text += " after " + earlier.text
		}
	}
	if request.Get("background").Bool() {
		c.status = "in_progress"
	}
	c.charge(textCost)
	return c
}

const textCost = 100*textIn + 50*textOut

func (c *storedCall) charge(amount int64) { c.account.books[c.customer] += amount }

// newID stores the call under another ID.
func (c *storedCall) newID(prefix string) string {
	id := fmt.Sprintf("%s_%.25x", prefix, sha256.Sum256(fmt.Append(nil, len(c.account.stored))))
	c.account.stored[id] = c
	return id
}

// uses reports whether the request has a word, and if so charges an amount.
func (c *storedCall) uses(word string, amount int64) bool {
	has := strings.Contains(c.request.Raw, `"`+word)
	if has {
		c.charge(amount)
	}
	return has
}
