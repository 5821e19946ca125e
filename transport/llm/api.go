package llm

import (
	"net/http"
	"net/url"
	"strings"
)

// An api is a family of APIs that share their request and error formats.
type api uint8

const (
	openAI api = iota // also the default, since most servers imitate it
	anthropic
	gemini
	bedrock
)

// apiOf identifies the API from the path of a request.
func apiOf(path string) api {
	switch last := path[strings.LastIndexByte(path, '/')+1:]; {
	case strings.HasPrefix(last, "converse"), strings.HasPrefix(last, "invoke"):
		return bedrock
	case strings.Contains(path, "/publishers/anthropic/"): // Vertex AI
		return anthropic
	case strings.Contains(last, ":"), last == "interactions", last == "cachedContents":
		return gemini
	case last == "complete", last == "messages" && !strings.Contains(path, "/threads/"): // threads are OpenAI's
		return anthropic
	}
	return openAI
}

// modelInPath returns the model that a Gemini, Bedrock or Azure path names, or "". The path must be
// normalized with headers.Path.
func modelInPath(path string, a api) string {
	segments := strings.Split(strings.TrimSuffix(path, "/"), "/")
	for i, s := range segments[:len(segments)-1] {
		if s != "models" && s != "model" && s != "deployments" {
			continue
		}
		if s != "deployments" && isMeteredEndpoint(segments[i+1:]) {
			continue // the segment is only a prefix, as in Azure's /models/chat/completions
		}
		name := segments[i+1]
		if colon := strings.LastIndexByte(name, ':'); colon >= 0 && a != bedrock {
			name = name[:colon] // strip the method
		}
		if text, err := url.PathUnescape(name); err == nil {
			return text
		}
	}
	return ""
}

// isMeteredEndpoint reports whether a path is a metered endpoint, with at most a version before it.
func isMeteredEndpoint(path []string) bool {
	if isVersion(path[0]) {
		path = path[1:]
	}
	return lookUp(http.MethodPost, path).Metering == Metered
}
