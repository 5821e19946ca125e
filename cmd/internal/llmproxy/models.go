package llmproxy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/llm"
)

// allowedModels are the patterns of the models that one customer may use.
type allowedModels []string

// contain reports whether a model is allowed.
func (a allowedModels) contain(model string) bool {
	return slices.ContainsFunc(a, func(pattern string) bool { return policy.MatchesModel(pattern, model) })
}

func modelRefusal(model string) string {
	if model == "" {
		return "The request names no model, and you may use only some. Name one from the list of models."
	}
	return fmt.Sprintf("You are not allowed to use the model %.200q. The list of models shows those that you may use.", model)
}

// restrictModels looks up the customer's models, and applies them to a request for information about
// models, whose URL at the provider is to. Upstream.authorize applies them to calls.
func (ex *exchange) restrictModels(set *policy.Set, r *http.Request, to *url.URL) *refusal {
	ex.models = set.AllowedModels().For(ex.owner)
	if r.Method != http.MethodGet || slices.Contains(ex.models, "*") || llm.Classify(r.Method, to.EscapedPath()).Shared {
		return nil
	}
	if strings.HasSuffix(to.Path, "/models") || strings.HasSuffix(to.Path, "/api/tags") {
		ex.filtersList = true
		ex.requestWholeList(r, to)
		return nil
	}
	_, rest := splitPrefix(r.URL.Path)
	if _, model, found := strings.Cut(rest, "/models/"); found && !ex.models.contain(model) {
		return &refusal{http.StatusForbidden, refused, modelRefusal(model)}
	}
	return nil
}

// requestWholeList asks for the largest page that Anthropic and Gemini offer, because SDKs stop at a
// page that filtering has left empty.
func (ex *exchange) requestWholeList(r *http.Request, to *url.URL) {
	query := to.Query()
	switch {
	case r.Header.Get("Anthropic-Version") != "":
		query.Set("limit", "1000")
	case cmp.Or(ex.keyHeader, usualKeyHeader(r)) == "X-Goog-Api-Key" && !strings.Contains(to.Path, "/publishers/"):
		query.Set("pageSize", "1000")
	}
	to.RawQuery = query.Encode()
}

const (
	maxModelList = 16 << 20 // bytes

	errModelList = misconfiguration("its list of models is larger than 16 MiB or has an unknown format, " +
		"so allowed_models cannot be applied to it")
)

// filterModelList removes the models that the customer may not use from a response that lists models.
func filterModelList(res *http.Response) error {
	ex := exchangeOf(res.Request.Context())
	if !ex.filtersList || res.StatusCode != http.StatusOK {
		return nil
	}
	defer res.Body.Close()
	var body bytes.Buffer
	for chunk := make([]byte, bufferSize); ; { // a masker needs large reads
		n, err := res.Body.Read(chunk)
		body.Write(chunk[:n])
		if body.Len() > maxModelList {
			return errModelList
		} else if err == io.EOF {
			break
		} else if err != nil {
			return err
		}
	}
	text, err := ex.models.filter(body.Bytes())
	if err != nil {
		return err
	}
	res.Body = io.NopCloser(bytes.NewReader(text))
	res.ContentLength = int64(len(text))
	res.Header.Set("Content-Length", strconv.Itoa(len(text)))
	res.Header.Set("Cache-Control", "no-store") // it differs between customers
	return nil
}

// filter returns a list of models with only the allowed ones. The list is an array, or an object in the
// format of OpenAI, Anthropic, Gemini, Vertex AI or Ollama.
func (a allowedModels) filter(text []byte) ([]byte, error) {
	if items, ok := a.filterArray(text); ok {
		return json.Marshal(items)
	}
	var page map[string]json.RawMessage
	if json.Unmarshal(text, &page) != nil {
		return nil, errModelList
	}
	found := len(page) == 0                                               // Google omits an empty array
	for _, field := range []string{"data", "models", "publisherModels"} { // llama.cpp sends two of them
		if page[field] == nil {
			continue
		}
		items, ok := a.filterArray(page[field])
		if !ok {
			return nil, errModelList
		}
		found = true
		page[field], _ = json.Marshal(items)                               // they were just parsed
		if string(page["has_more"]) == "false" && page["last_id"] != nil { // Anthropic's cursors name models
			page["first_id"] = idAt(items, 0)
			page["last_id"] = idAt(items, len(items)-1)
		}
	}
	if !found {
		return nil, errModelList
	}
	return json.Marshal(page)
}

func (a allowedModels) filterArray(text []byte) (items []json.RawMessage, ok bool) {
	if json.Unmarshal(text, &items) != nil {
		return nil, false
	}
	return slices.DeleteFunc(items, func(item json.RawMessage) bool {
		name := cmp.Or(gjson.GetBytes(item, "id").Str, gjson.GetBytes(item, "name").Str)
		if strings.HasPrefix(name, "publishers/") {
			_, name, _ = strings.Cut(name, "/models/")
		}
		return !a.contain(name)
	}), true
}

// idAt returns the ID of an item, or null if there are no items.
func idAt(items []json.RawMessage, i int) json.RawMessage {
	if len(items) == 0 {
		return nil
	}
	return json.RawMessage(cmp.Or(gjson.GetBytes(items[i], "id").Raw, "null"))
}
