package web

import (
	"bytes"
	"encoding/json"
	"testing"
)

// FuzzTokenizer holds it against encoding/json.
func FuzzTokenizer(f *testing.F) {
	for _, seed := range []string{`1`, ` {"a\\":[1e3 ,-0.5,{"":null}],"\"]":true, "é\u00e9" : false} `, `[[],{},"\ud83d\ude00"]`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if validateJSON(body) != nil {
			return
		}
		if value := (&tokenizer{body}).Value(); !bytes.Equal(value, bytes.TrimSpace(body)) {
			t.Errorf("the value is %q", value)
		}
		ours, theirs := &tokenizer{body}, json.NewDecoder(bytes.NewReader(body))
		for theirs.UseNumber(); ; {
			sameMore := ours.More() == theirs.More()
			got, err := ours.Token()
			want, wantErr := theirs.Token()
			if got != want || err != wantErr || !sameMore {
				t.Fatalf("%v, %v, want %v, %v", got, err, want, wantErr)
			}
			if err != nil {
				return
			}
		}
	})
}
