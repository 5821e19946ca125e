package api

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/web"
)

// A writeResult is the result of changing one override, API key or customer.
type writeResult struct {
	*stored            // nil in a planned override, and beside an error
	Dropped   []string `json:"dropped,omitempty"`
	Unchanged bool     `json:"unchanged,omitempty"`
	Warning   string   `json:"warning,omitempty"`
}

type stored struct {
	Number uint64 `json:"number"`
	Owner  string `json:"owner"`
	Kept   bool   `json:"kept"`
	Copied bool   `json:"copied"`
}

func newWriteResult(r *policy.KeyResult) writeResult {
	return writeResult{&stored{r.Number, r.Owner, r.Kept, r.Copied}, strings.Fields(r.Dropped), r.Unchanged, r.Warning}
}

// KeysRequest is the body of POST /v1/limits and /v1/api-keys.
type KeysRequest struct {
	Keys   []json.RawMessage `json:"keys"`
	DryRun bool              `json:"dry_run,omitempty"`
}

type batchResponse struct {
	Results []itemResult `json:"results"`
}

// An itemResult is the result of one item of a batch. If it has an error, it has nothing else.
type itemResult struct {
	*changedCustomer
	*plannedOverride
	writeResult
	Error *web.Error `json:"error,omitempty"`

	err error
}

func newItemResult(r *policy.KeyResult) itemResult {
	return itemResult{writeResult: newWriteResult(r), err: r.Err}
}

// applyBatch decodes and converts each item, and applies the valid ones together, so that an invalid item
// does not fail the others. apply returns a result for each change. what names the batch in the log.
func applyBatch[Item, Change any](
	a *Admin, r *http.Request, what string, items []json.RawMessage,
	convert func(*Item) (Change, error), apply func([]Change) []itemResult,
) batchResponse {
	errs := make([]error, len(items))
	var changes []Change
	for i, raw := range items {
		var change Change
		item, err := web.Decode[Item](raw)
		if err == nil {
			change, err = convert(item)
		}
		errs[i] = err
		if err == nil {
			changes = append(changes, change)
		}
	}
	applied, results := apply(changes), make([]itemResult, len(items))
	for i := range results {
		if errs[i] == nil {
			results[i], errs[i], applied = applied[0], applied[0].err, applied[1:]
		}
		if errs[i] != nil {
			results[i] = itemResult{Error: new(web.NewError(errs[i]))}
		}
	}
	web.LogInternal(r.Context(), a.Logger, what, errs)
	return batchResponse{results}
}

// convertAll returns the result of convert for each element of from.
func convertAll[From, To any](from []From, convert func(*From) To) []To {
	to := make([]To, len(from))
	for i := range from {
		to[i] = convert(&from[i])
	}
	return to
}
