package yamltext

import (
	"bytes"
	"errors"
	"io"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Documents parses text, as returned by Plain, into YAML documents. Each document has one content
// node, which is null if the document is empty. The error is an *Error for the first syntax error.
func Documents(text []byte) (all []*yaml.Node, err error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for {
		n := new(yaml.Node)
		switch err := decoder.Decode(n); {
		case errors.Is(err, io.EOF):
			return all, nil
		case err != nil:
			return nil, explain(text, err)
		}
		all = append(all, n)
	}
}

var yamlLine = regexp.MustCompile(`^yaml: line (\d+): `)

// explain converts an error from the YAML parser to an *Error that names the cause, if diagnose
// finds one. At best, the parser reports a line at or above the actual mistake.
func explain(text []byte, err error) *Error {
	line, what := 1, strings.TrimPrefix(err.Error(), "yaml: ")
	if m := yamlLine.FindStringSubmatch(err.Error()); m != nil {
		line, _ = strconv.Atoi(m[1]) // digits only
		what = err.Error()[len(m[0]):]
	}
	if found := diagnose(string(text), line-1); found != nil {
		return found
	}
	return &Error{Line: max(line, 1), Column: 1, Text: "invalid YAML at or below this line: " + what}
}
