package storedid

import (
	"bytes"
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// The reasons for a refusal, which the tenant reads.
const (
	Foreign = "The request names a stored object that is not yours, or its ID was changed."
	Unknown = "The request names a stored object that was not created through this proxy, so its owner is not known."
)

// An Exchange handles the IDs of one request and its response. It is not safe for concurrent use.
type Exchange struct {
	Key   *Key
	Owner string
	// Path and ContentType are those of the request.
	Path, ContentType string
	// RefuseUnknown refuses IDs that are not sealed.
	RefuseUnknown bool
	// IsShared reports whether tenants create the objects of a collection, such as "files", on a route that
	// they share. Those IDs are neither sealed nor refused.
	IsShared func(collection string) bool

	// CallID is the provider's ID of the call, once the response has shown it.
	CallID string

	sent   map[string]string // how the request spelled each of the provider's IDs
	stores bool              // the request asks for a response with stored IDs

	describesFiles bool // the response has the metadata of the owner's files
}

// Open returns the provider's ID if text is sealed for the owner, and text if it is not sealed. Otherwise ok
// is false.
func (e *Exchange) Open(text string) (id string, ok bool) {
	id, whose := e.Key.open(e.Owner, text)
	if whose == own {
		e.remember(id, text)
	}
	return id, whose != foreign
}

func (e *Exchange) remember(id, sent string) {
	if e.sent == nil {
		e.sent = make(map[string]string)
	}
	e.sent[id] = sent
}

// OpenBody returns the body for the provider, or the reason to refuse the request. body is valid JSON or a
// multipart form, and is not modified.
func (e *Exchange) OpenBody(body []byte) (opened []byte, refusal string) {
	if bytes.HasPrefix(bytes.TrimLeft(body, "\r\n"), []byte("--")) {
		return body, e.checkForm(body)
	}
	w := rewriter{root: requestFields, open: make([]container, 0, 8)}
	w.watched, _ = fieldsOfResponse(e.Path)
	itemStart, isComplete := -1, false
	w.replace = func(f *field, value string) string {
		collection := f.collection
		if collection == items && w.watched == interactionFields { // a step's ID only pairs it with its result
			return value
		}
		start := w.open[len(w.open)-1].start
		if collection == items && e.RefuseUnknown {
			if start != itemStart {
				itemStart, isComplete = start, isCompleteItem(body[start:])
			}
			if isComplete {
				collection = labels
			}
		}
		value, reason := e.openField(collection, value)
		if reason == Unknown && refusal == "" && isInline(f, value, body[start:]) {
			e.remember(value, value)
			return value
		}
		refusal = cmp.Or(refusal, reason)
		return value
	}
	opened = w.rewrite(body)
	e.stores = w.sawWatched
	if w.err != nil {
		refusal = "The request is nested too deeply."
	}
	return opened, refusal
}

// isCompleteItem reports whether the object at the start of text is a message, or a call of a client's
// tool or its result. Clients invent the IDs of such items.
func isCompleteItem(text []byte) bool {
	if text[0] != '{' || gjson.GetBytes(text, "type").Str == "item_reference" {
		return false
	}
	return slices.ContainsFunc([]string{"role", "call_id", "approve"}, func(name string) bool {
		return gjson.GetBytes(text, name).Exists()
	})
}

func (e *Exchange) openField(collection, value string) (opened, refusal string) {
	if collection == uris {
		before, name, after := splitFileURI(value)
		if name != "" {
			name, refusal = e.openField("files", name)
			return before + name + after, refusal
		}
		if e.RefuseUnknown && needsAccount(value) && !e.IsShared("files") {
			refusal = Unknown
		}
		return value, refusal
	}
	id, whose := e.Key.open(e.Owner, value)
	switch {
	case whose == foreign:
		return value, Foreign
	case whose == own, !e.RefuseUnknown, isKeyword(collection, value), e.isShared(collection):
	case collection == labels:
		id = e.Key.pseudonym(e.Owner, value)
	default:
		return value, Unknown
	}
	e.remember(id, value)
	return id, ""
}

func (e *Exchange) isShared(collection string) bool {
	return collection[0] != '(' && e.IsShared(collection)
}

// isKeyword reports whether a value asks for a new object, or names one that the provider offers to everyone.
func isKeyword(collection, value string) bool {
	switch collection {
	case "containers", "environments":
		return value == "auto" || value == "remote"
	case "connectors":
		return strings.HasPrefix(value, "connector_") // OpenAI's own, which need the client's OAuth token
	case "skills":
		return !strings.HasPrefix(strings.ToLower(value), "skill") // Anthropic's own have names such as pdf
	}
	return false
}

var fileURI = regexp.MustCompile(`^((?:https://generativelanguage\.googleapis\.com/[\w/]*)?files/)([\w-]+)(:download\?alt=media)?$`)

// splitFileURI splits the URI of one of Gemini's files around its name, which is "" for other URIs.
func splitFileURI(uri string) (before, name, after string) {
	if parts := fileURI.FindStringSubmatch(uri); parts != nil {
		return parts[1], parts[2], parts[3]
	}
	return "", "", ""
}

// needsAccount reports whether the provider may read a URI with the rights of the shared account.
func needsAccount(uri string) bool {
	uri, _, _ = strings.Cut(uri, "%") // the host suffices, and pages on the web may have invalid escapes
	u, err := url.Parse(uri)
	switch {
	case err != nil:
		return true
	case u.Scheme == "http", u.Scheme == "https":
		return strings.HasPrefix(strings.ToLower(u.Host), "generativelanguage.")
	}
	return u.Scheme == "gs" || u.Scheme == "s3" || strings.Contains(uri, "files/")
}

func (e *Exchange) sealField(collection, id string) string {
	switch collection {
	case errorText:
		return word.ReplaceAllStringFunc(id, e.hide)
	case uris:
		if before, name, after := splitFileURI(id); name != "" && !e.IsShared("files") {
			return before + cmp.Or(e.sent[name], e.Key.seal(e.Owner, name, lowerCase)) + after
		}
		return id
	}
	if sent, ok := e.sent[id]; ok { // so naming an ID of an unknown owner does not make it the tenant's own
		return sent
	}
	if isKeyword(collection, id) || e.isShared(collection) {
		return id
	}
	if id == conversationOfItems(e.Path) { // deleting an item returns its conversation, which is shared
		return id
	}
	return e.Key.seal(e.Owner, id, mixedCase)
}

var (
	word     = regexp.MustCompile(`[\w-]+`)
	openAIID = regexp.MustCompile(`^[a-z]+_[0-9a-f]{32,}$`)
)

// hide replaces a word of an error message if it is one of the provider's IDs. It never seals, because an
// error can quote any part of the request.
func (e *Exchange) hide(word string) string {
	if sent, ok := e.sent[word]; ok {
		return sent
	}
	if prefix, _ := splitPrefix(word); prefix != "req_" && openAIID.MatchString(word) {
		return prefix + "..."
	}
	return word
}
