package arch

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
)

// apidiff matches types only within a package. When a type moves and leaves an alias, it reports
// every use of the type as changed, and does not compare the type's fields and methods. The code
// in this file corrects both.

// publicObjects returns the exported top-level objects of the public packages of the module in
// folder, by the names that apidiff uses, such as "./node.Config".
func publicObjects(t *testing.T, module, folder string) map[string]types.Object {
	t.Helper()
	var public []string
	for _, path := range strings.Fields(runIn(t, folder, "go", "list", "./...")) {
		if isPromised("package "+path) && !slices.Contains(strings.Split(path, "/"), "internal") {
			public = append(public, path)
		}
	}
	files := make(map[string]string)
	args := append([]string{"list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}, public...)
	for line := range strings.Lines(runIn(t, folder, "go", args...)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(files[path])
	})
	objects := make(map[string]types.Object)
	for _, path := range public {
		p, err := compiled.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range p.Scope().Names() {
			if token.IsExported(name) {
				objects["."+strings.TrimPrefix(path, module)+"."+name] = p.Scope().Lookup(name)
			}
		}
	}
	return objects
}

// moves compares two versions of an API in which types may have moved.
type moves struct {
	// before and now describe each object, field and method, by a name such as "./node.Config.Join".
	// Both call a moved type by its new name.
	before, now map[string]string
	// aliased lists the types that are an alias in either version, with all their fields and methods.
	aliased []string
	// incomparable lists the aliased types that no longer support ==.
	incomparable []string
}

func findMoves(before, now map[string]types.Object) *moves {
	renamed := make(describer)
	for name, old := range before {
		if was, is := namedType(old), namedType(now[name]); was != nil && is != nil {
			renamed[qualified(was)] = qualified(is)
		}
	}
	m := &moves{before: make(map[string]string), now: make(map[string]string)}
	for name, old := range before {
		current := now[name]
		if current == nil {
			continue // apidiff reports it
		}
		aliased := isAlias(old) || isAlias(current)
		for member, text := range renamed.object(old) {
			m.before[name+member] = text
			if aliased {
				m.aliased = append(m.aliased, name+member)
			}
		}
		for member, text := range describer(nil).object(current) {
			m.now[name+member] = text
		}
		if aliased && types.Comparable(old.Type()) && !types.Comparable(current.Type()) {
			m.incomparable = append(m.incomparable, name)
		}
	}
	return m
}

// explains reports whether a change that apidiff found is only the result of moved types, or
// concerns a moved type itself, which broken checks.
func (m *moves) explains(change string) bool {
	name, _, ok := strings.Cut(change, ": changed from ")
	name, _, _ = strings.Cut(name, ", method set of ")
	name = strings.NewReplacer("(*", "", ")", "").Replace(name)
	return ok && m.before[name] != "" && (m.before[name] == m.now[name] || slices.Contains(m.aliased, name))
}

// broken returns the incompatible changes in aliased types.
func (m *moves) broken() (changes []string) {
	for _, name := range m.aliased {
		switch was, is := m.before[name], m.now[name]; {
		case is == "":
			changes = append(changes, name+": removed")
		case is != was && is != strings.Replace(was, pointerMethod, valueMethod, 1):
			changes = append(changes, fmt.Sprintf("%s: changed from %s to %s", name, was, is))
		}
	}
	for _, name := range m.incomparable {
		changes = append(changes, name+": no longer comparable")
	}
	return changes
}

func isAlias(o types.Object) bool {
	name, ok := o.(*types.TypeName)
	return ok && name.IsAlias()
}

// namedType returns the defined type that o declares or is an alias of, or nil.
func namedType(o types.Object) *types.Named {
	if _, ok := o.(*types.TypeName); !ok {
		return nil
	}
	named, _ := types.Unalias(o.Type()).(*types.Named)
	return named
}

func qualified(t *types.Named) string {
	if t.Obj().Pkg() == nil { // error
		return t.Obj().Name()
	}
	return t.Obj().Pkg().Path() + "." + t.Obj().Name()
}

const pointerMethod, valueMethod = "pointer method ", "value method "

// A describer prints types so that equal texts mean identical types: it resolves aliases and omits
// parameter names. It maps the qualified names of moved types to their new ones.
type describer map[string]string

// object describes o under the key "", and its exported fields and methods under ".Name".
func (d describer) object(o types.Object) map[string]string {
	switch o := o.(type) {
	case *types.Const:
		return map[string]string{"": "const " + d.text(o.Type()) + " = " + o.Val().ExactString()}
	case *types.Var:
		return map[string]string{"": "var " + d.text(o.Type())}
	case *types.Func:
		return map[string]string{"": d.text(o.Type())}
	}
	parts := map[string]string{"": "type " + d.text(o.Type().Underlying())}
	if s, ok := o.Type().Underlying().(*types.Struct); ok {
		parts[""] = "type struct" // it may gain fields, while an interface may not gain methods
		for i := range s.NumFields() {
			if s.Field(i).Exported() {
				parts["."+s.Field(i).Name()] = "field " + d.field(s, i)
			}
		}
	}
	addMethods := func(kind string, receiver types.Type) {
		for m := range types.NewMethodSet(receiver).Methods() {
			if m.Obj().Exported() {
				parts["."+m.Obj().Name()] = kind + d.text(m.Type())
			}
		}
	}
	addMethods(pointerMethod, types.NewPointer(o.Type()))
	addMethods(valueMethod, o.Type())
	return parts
}

func (d describer) field(s *types.Struct, i int) string {
	text := strings.TrimSpace(d.text(s.Field(i).Type()) + " " + s.Tag(i))
	if s.Field(i).Embedded() {
		return "embedded " + text
	}
	return text
}

func (d describer) text(t types.Type) string {
	var parts []string
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		name := qualified(t)
		if d[name] != "" {
			name = d[name]
		}
		for arg := range t.TypeArgs().Types() {
			name += "[" + d.text(arg) + "]"
		}
		return name
	case *types.Pointer:
		return "*" + d.text(t.Elem())
	case *types.Slice:
		return "[]" + d.text(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), d.text(t.Elem()))
	case *types.Map:
		return "map[" + d.text(t.Key()) + "]" + d.text(t.Elem())
	case *types.Chan:
		return [...]string{types.SendRecv: "chan ", types.SendOnly: "chan<- ", types.RecvOnly: "<-chan "}[t.Dir()] + d.text(t.Elem())
	case *types.Signature:
		for p := range t.TypeParams().TypeParams() {
			parts = append(parts, "["+d.text(p.Constraint())+"]")
		}
		if t.Variadic() {
			parts = append(parts, "...")
		}
		return "func" + strings.Join(parts, "") + d.text(t.Params()) + " " + d.text(t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			parts = append(parts, d.text(v.Type()))
		}
		return "(" + strings.Join(parts, ", ") + ")"
	case *types.Struct:
		for i := range t.NumFields() {
			parts = append(parts, t.Field(i).Name()+" "+d.field(t, i))
		}
		return "struct{" + strings.Join(parts, "; ") + "}"
	case *types.Interface:
		if !t.IsMethodSet() { // a constraint
			return t.String()
		}
		for m := range t.Methods() {
			parts = append(parts, m.Name()+" "+d.text(m.Type()))
		}
		return "interface{" + strings.Join(parts, "; ") + "}"
	case *types.Basic:
		return types.Typ[t.Kind()].Name() // byte is uint8
	default:
		return t.String()
	}
}
