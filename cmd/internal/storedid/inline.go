package storedid

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// isInline reports whether an unsealed value of a field reaches nothing that the provider stores. text starts
// with the object that has the field.
func isInline(f *field, value string, text []byte) bool {
	switch {
	case f.collection == items:
		return isEncryptedItem(value, members(text))
	case f.inToolResult:
		_, file, _ := splitFileURI(value) // a later response would seal it as the tenant's own
		return file == "" && isPlainData(members(text))
	}
	return false
}

// encryptedItems maps the types of items that can carry their content to the prefixes of their IDs.
var encryptedItems = map[string]string{"reasoning": "rs_", "compaction": "cmp_"}

// isEncryptedItem reports whether an item carries its content. OpenAI verifies that the content belongs to the
// ID, so the ID reveals nothing more, and cannot be replaced with a pseudonym.
func isEncryptedItem(id string, item map[string]string) bool {
	prefix, ok := encryptedItems[item["type"]]
	return ok && item["id"] == id && strings.HasPrefix(id, prefix) && item["encryptedcontent"] != ""
}

// isPlainData reports whether the result of a client's tool is not a medium, which the provider would fetch.
func isPlainData(result map[string]string) bool {
	media := []string{"image", "audio", "video", "document"}
	return result != nil && !slices.Contains(media, strings.ToLower(result["type"]))
}

// members returns the strings of the object at the start of text, by their folded names. It returns nil for
// other values, and if a name is repeated, because servers differ in which value they use.
func members(text []byte) map[string]string {
	var object json.RawMessage
	if text[0] != '{' || json.NewDecoder(bytes.NewReader(text)).Decode(&object) != nil {
		return nil
	}
	all := make(map[string]string)
	for key, value := range gjson.ParseBytes(object).ForEach {
		name := string(appendFolded(nil, []byte(key.Raw[1:len(key.Raw)-1])))
		if _, repeated := all[name]; repeated {
			return nil
		}
		all[name] = value.Str
	}
	return all
}
