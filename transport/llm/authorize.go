package llm

import (
	"bytes"
	"net/http"

	"github.com/tidwall/gjson"
)

// An Intent is what a call asks of the provider. See Options.Authorize.
type Intent struct {
	// Models has the requested model, followed by those that the request names as fallbacks or for its
	// tools. If a call that uses tokens names no model, the first is "".
	Models []string
	// Deferred reports that the result must be fetched with a later request, because the call sets
	// background and does not stream.
	Deferred bool
}

// refuse returns the rejection of a request that the options do not permit, or nil.
func (o *Options) refuse(r *http.Request, pr *parsedRequest) *rejection {
	if o.Authorize != nil {
		if reason := o.Authorize(r, pr.intent()); reason != "" {
			return reject(pr.api, http.StatusForbidden, reason, 0)
		}
	}
	if !o.ReserveMaxTokens || pr.maxOutput > 0 || !pr.generates() {
		return nil
	}
	fields := maxOutputFields(pr.route)
	if len(fields) == 0 { // images and audio
		return nil
	}
	name := fields[0]
	if len(fields) == 2 { // both are in use, and some models accept only one
		name += " or " + fields[1]
	}
	text := "Set " + name + ": this service reserves the largest possible output of each call."
	return reject(pr.api, http.StatusBadRequest, text, 0)
}

func (pr *parsedRequest) intent() Intent {
	in := Intent{Deferred: pr.background && !pr.stream}
	if pr.model != "" || !pr.tokenless {
		in.Models = []string{pr.model}
	}
	for _, at := range pr.modelLists {
		for _, item := range gjson.ParseBytes(pr.body[at.begin:at.end]).Array() {
			if item.Type == gjson.String {
				in.Models = append(in.Models, item.Str)
			}
			item.ForEach(func(key, value gjson.Result) bool {
				if key.Str == "model" && value.Type == gjson.String {
					in.Models = append(in.Models, value.Str)
				}
				return true
			})
		}
	}
	return in
}

// mayNameModel reports whether JSON text can have a field "model". It saves parsing most lists of tools.
func mayNameModel(text []byte) bool {
	return bytes.Contains(text, []byte(`"model"`)) || bytes.Contains(text, []byte(`\u006`))
}
