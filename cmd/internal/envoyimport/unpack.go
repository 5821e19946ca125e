package envoyimport

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
)

// maxDepth bounds how deeply a configuration may be nested in Kubernetes lists and Helm values.
const maxDepth = 20

// An unpacker finds the service configurations in a file, which is either a configuration itself or
// embeds some in Kubernetes objects or Helm values.
type unpacker struct {
	*parser
	lines []string // of the file
	found []*yaml.Node
	seen  []string // what was found instead, for the error message
}

// configurations returns all configurations in a file. Their nodes carry positions in that file.
func (r *parser) configurations(text []byte) []*yaml.Node {
	text, err := yamltext.Plain(text)
	var documents []*yaml.Node
	if err == nil {
		documents, err = yamltext.Documents(text)
	}
	if err != nil {
		r.syntaxError(text, err)
		return nil
	}
	documents = slices.DeleteFunc(documents, func(d *yaml.Node) bool { return isNull(d.Content[0]) })
	if len(documents) == 0 {
		r.errorfAt(1, 1, "the file is empty: want domain and descriptors")
		return nil
	}
	u := &unpacker{parser: r, lines: strings.Split(string(text), "\n")}
	problems := len(r.problems)
	sawBare := false
	for _, d := range documents {
		n := d.Content[0]
		isEnvoy := r.collectCharges(n, 0)
		r.sawEnvoy = r.sawEnvoy || isEnvoy
		switch {
		case isEnvoy || kindOf(n) != "" || !isConfiguration(n):
			u.unpack(n, 0)
		case sawBare:
			r.errorf(d, "a second document starts here, which Envoy's service does not read: write a file for each domain")
		default:
			u.found, sawBare = append(u.found, n), true
		}
	}
	if len(u.found) == 0 && len(r.problems) == problems && !r.sawEnvoy {
		r.errorf(documents[0].Content[0],
			"no configuration of Envoy's rate limit service (with domain and descriptors): found %s",
			joinDistinct(u.seen))
	}
	return u.found
}

// syntaxError records why text is not valid YAML.
func (r *parser) syntaxError(text []byte, err error) {
	syntaxErr, ok := errors.AsType[*yamltext.Error](err)
	switch {
	case !ok:
		r.errorfAt(1, 1, "%v", err)
	case bytes.Contains(text, []byte("{{")):
		before := text[:bytes.Index(text, []byte("{{"))]
		line, column := bytes.Count(before, []byte("\n"))+1, len(before)-bytes.LastIndexByte(before, '\n')
		r.errorfAt(line, column, "this is a Helm template, not YAML: import the output of helm template")
	default:
		r.errorfAt(syntaxErr.Line, syntaxErr.Column, "%s", syntaxErr.Text)
	}
}

// kindOf returns the kind of a Kubernetes object, or "".
func kindOf(n *yaml.Node) string {
	if valueOf(n, "apiVersion") == nil {
		return ""
	}
	if kind := valueOf(n, "kind"); kind != nil && kind.Kind == yaml.ScalarNode {
		return kind.Value
	}
	return ""
}

// valueOf returns the value of a field of a mapping, or nil.
func valueOf(n *yaml.Node, name string) *yaml.Node {
	if n = resolved(n); n.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == name {
			return resolved(n.Content[i+1])
		}
	}
	return nil
}

// isConfiguration reports whether a document is intended as a service configuration, because it has
// a top-level field of one, possibly misspelled.
func isConfiguration(n *yaml.Node) bool {
	if n.Kind != yaml.MappingNode || len(n.Content) == 0 {
		return true // let the parser report the problem
	}
	for i := 0; i < len(n.Content); i += 2 {
		name := resolved(n.Content[i]).Value
		if name == "<<" || slices.Contains(topFields, name) || yamltext.Suggestion(name, topFields) != "" {
			return true
		}
	}
	return false
}

// unpack finds the configurations in a Kubernetes object or in Helm values.
func (u *unpacker) unpack(n *yaml.Node, depth int) {
	n = resolved(n)
	if depth > maxDepth {
		return
	}
	switch kind := kindOf(n); {
	case kind == "ConfigMap":
		u.configMap(n, depth)
	case strings.HasSuffix(kind, "List"):
		if items := valueOf(n, "items"); items != nil && items.Kind == yaml.SequenceNode {
			for _, item := range items.Content {
				u.unpack(item, depth+1)
			}
			return
		}
		u.seen = append(u.seen, kind+" without items")
	case kind != "":
		u.seen = append(u.seen, "kind "+kind)
	default:
		before := len(u.found)
		u.helmValues(n, depth)
		if len(u.found) == before {
			u.seen = append(u.seen, describeNode(n))
		}
	}
}

// configMap finds the configurations in the entries of a ConfigMap.
func (u *unpacker) configMap(n *yaml.Node, depth int) {
	if binary := valueOf(n, "binaryData"); binary != nil && !isNull(binary) {
		u.note(binary, false, "binaryData", "skipped: the service reads only text")
	}
	data := valueOf(n, "data")
	if data == nil || data.Kind != yaml.MappingNode || len(data.Content) == 0 {
		u.seen = append(u.seen, "a ConfigMap without data")
		return
	}
	for i := 0; i+1 < len(data.Content); i += 2 {
		name, value := resolved(data.Content[i]).Value, resolved(data.Content[i+1])
		if value.Kind == yaml.ScalarNode && u.embedded(value, depth) {
			continue
		}
		u.seen = append(u.seen, "a ConfigMap with "+quoted(name))
		u.note(data.Content[i], false, "data", quoted(name)+" is not a rate limit configuration: skipped")
	}
}

// helmValues finds configurations in Helm values, where they may be mappings or strings.
func (u *unpacker) helmValues(n *yaml.Node, depth int) {
	switch {
	case depth > maxDepth || n.Kind == yaml.AliasNode: // an alias's target is visited at its anchor
	case n.Kind == yaml.ScalarNode:
		u.embedded(n, depth)
	case valueOf(n, "domain") != nil && valueOf(n, "descriptors") != nil:
		u.found = append(u.found, n)
	default:
		for _, c := range n.Content {
			u.helmValues(c, depth+1)
		}
	}
}

// embedded finds the configurations in a string value. It reports whether the string holds a
// configuration of the service or of Envoy, even a malformed one.
func (u *unpacker) embedded(value *yaml.Node, depth int) bool {
	if !strings.Contains(value.Value, "descriptors") && !strings.Contains(value.Value, "domain") {
		return false
	}
	documents, err := yamltext.Documents([]byte(value.Value))
	if syntaxErr, ok := errors.AsType[*yamltext.Error](err); ok {
		line, column := u.filePosition(value, syntaxErr.Line, syntaxErr.Column)
		u.errorfAt(line, column, "%s", syntaxErr.Text)
		return true
	}
	found, isEnvoy := false, false
	for _, d := range documents {
		switch n := d.Content[0]; {
		case u.collectCharges(n, 0):
			u.sawEnvoy, isEnvoy = true, true
		case n.Kind != yaml.MappingNode,
			valueOf(n, "descriptors") == nil && (valueOf(n, "domain") == nil || len(n.Content) > 2):
		case found:
			line, column := u.filePosition(value, d.Line, d.Column)
			u.errorfAt(line, column,
				"a second document starts here, which Envoy's service does not read: write an entry for each domain")
		default:
			u.relocate(n, value)
			u.found, found = append(u.found, n), true
		}
	}
	return found || isEnvoy
}

// relocate translates the positions of n and its children from the embedded string text to the
// file.
func (u *unpacker) relocate(n, text *yaml.Node) {
	n.Line, n.Column = u.filePosition(text, n.Line, n.Column)
	for _, c := range n.Content {
		u.relocate(c, text)
	}
}

// filePosition translates a position in the embedded string text to a position in the file. Unless
// text is a literal block, all positions map to its start.
func (u *unpacker) filePosition(text *yaml.Node, line, column int) (int, int) {
	at := text.Line + line // the text begins in the line below the |
	if text.Style&yaml.LiteralStyle == 0 || at > len(u.lines) {
		return text.Line, text.Column
	}
	written := strings.Split(text.Value, "\n")[line-1]
	indent := func(s string) int { return len(s) - len(strings.TrimLeft(s, " ")) }
	return at, column + max(indent(u.lines[at-1])-indent(written), 0)
}

// describeNode describes n by its kind or its fields, for an error message.
func describeNode(n *yaml.Node) string {
	if n.Kind != yaml.MappingNode {
		return kinds[n.Kind]
	}
	var names []string
	for i := 0; i < len(n.Content); i += 2 {
		names = append(names, quoted(resolved(n.Content[i]).Value))
	}
	if slices.Equal(names, []string{`"version"`, `"policies"`}) {
		return "Drossel policies"
	}
	return "fields " + joinDistinct(names)
}

// joinDistinct joins the first ten distinct strings with commas.
func joinDistinct(all []string) string {
	const maxItems = 10
	var distinct []string
	for _, text := range all {
		if !slices.Contains(distinct, text) {
			distinct = append(distinct, text)
		}
		if len(distinct) > maxItems {
			return fmt.Sprintf("%s and more", strings.Join(distinct[:maxItems], ", "))
		}
	}
	return strings.Join(distinct, ", ")
}
