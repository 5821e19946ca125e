package web

import (
	"bytes"
	"encoding/json"
	"testing"
)

// FuzzParser checks that Decode accepts exactly what validateJSON does, and returns raw values unchanged.
func FuzzParser(f *testing.F) {
	for _, seed := range []string{
		`1`, ` {"a\\":[1e3 ,-0.5,{"":null}],"\"]":true, "é\u00e9" : false} `, `[[],{},"\ud83d\ude00"]`,
		`{"a":1,"a":2}`, `"\ud83d"`, "\"\xff\"", `[1,]`, `1} {`, ``,
	} {
		f.Add([]byte(seed))
	}
	type raw struct {
		V json.RawMessage `json:"v"`
	}
	f.Fuzz(func(t *testing.T, v []byte) {
		body := []byte(`{"v":` + string(v) + `}`)
		got, err := Decode[raw](body)
		if syntax := validateJSON(body); syntax != nil {
			if err == nil || err.Error() != invalid(syntax).Error() {
				t.Fatalf("%q: error %v, want %v", body, err, syntax)
			}
		} else if json.Valid(v) && (err != nil || !bytes.Equal(got.V, bytes.TrimSpace(v))) {
			t.Fatalf("%q: got %v, %v", body, got, err)
		}
	})
}
