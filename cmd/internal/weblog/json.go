package weblog

import (
	"errors"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

var (
	errJSON       = errors.New("not a JSON object")
	errErrorEntry = errors.New("only entries of Caddy's error log: enable its access log with the directive log")
	errOtherJSON  = errors.New("JSON in a different log format")
)

// errLayout is the error for JSON that is pretty-printed or is a single array.
var errLayout = errors.New("want one JSON object per line; convert with jq -c '.[]'")

// isOtherLayout reports whether line starts pretty-printed JSON or an array.
func isOtherLayout(line string) bool {
	return line == "[" || line == "{" || strings.HasPrefix(line, "[{") || strings.HasPrefix(line, "[ {")
}

// newCaddy returns a parser for Caddy's access log.
func newCaddy() parser { return jsonParser(`"http.log.access`) }

func newTraefik() parser { return jsonParser(`"DownstreamStatus":`) }

// newJSON returns a parser for any JSON log whose field names are in fieldNames.
func newJSON() parser { return jsonParser("") }

// jsonParser returns a parser for lines that hold one JSON object and contain marker. It tolerates
// minor syntax errors, such as a trailing comma. Caddy logs a failed request twice, so its error
// entries are skipped.
func jsonParser(marker string) parser {
	return func(line string, s *record) error {
		line = strings.Trim(line, " \t,") // the line may be an element of an array
		if !strings.HasPrefix(line, "{") || !strings.HasSuffix(line, "}") {
			return errJSON
		}
		if !strings.Contains(line, marker) {
			return errOtherJSON
		}
		var v values
		v.setObject(nil, gjson.Parse(line))
		if strings.HasPrefix(v.text[fieldLogger], "http.log.error") {
			return errErrorEntry
		}
		return v.fill(s)
	}
}

// setObject stores the fields of a JSON object. key is the normalized path to the object.
func (v *values) setObject(key []byte, object gjson.Result) {
	var buf [64]byte // most names fit
	object.ForEach(func(name, value gjson.Result) bool {
		key := appendName(append(buf[:0], key...), name.Str)
		if value.IsObject() {
			v.setObject(key, value)
		} else if ref, ok := fieldsByName[string(key)]; ok {
			v.set(ref, jsonText(value))
		}
		return true
	})
}

// jsonText formats a JSON value as a text log would. Array elements are joined with commas.
func jsonText(value gjson.Result) string {
	switch {
	case value.IsArray():
		var all []string
		for _, elem := range value.Array() {
			all = append(all, jsonText(elem))
		}
		return strings.Join(all, ", ")
	case value.Type == gjson.Number && strings.ContainsAny(value.Raw, "eE"):
		return strconv.FormatFloat(value.Num, 'f', -1, 64)
	case value.Type == gjson.Number:
		return value.Raw
	}
	return value.Str
}
