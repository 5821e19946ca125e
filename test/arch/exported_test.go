package arch

import (
	"errors"
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
	"testing"
)

// isPublic reports whether programs outside this repository may import the package in dir.
func isPublic(dir string) bool {
	return isPromised("./"+dir) && !slices.Contains(strings.Split(dir, "/"), "internal")
}

// A sourceImporter type-checks the declarations of the module's packages. It resolves other imports
// only if they are in packages, and ignores all errors, so it needs neither a build nor the module
// cache. It takes the files of all operating systems, so the result is the same everywhere.
type sourceImporter struct {
	files    map[string][]*ast.File // by directory
	packages checked
	// info, if not nil, receives the types of the expressions under node, including function bodies.
	info *types.Info
}

func (i sourceImporter) Import(path string) (*types.Package, error) {
	if p := i.packages[path]; p != nil {
		return p, nil
	}
	dir, own := ours(path)
	if !own {
		return nil, errors.ErrUnsupported
	}
	var info *types.Info
	if under(dir, "node") {
		info = i.info
	}
	conf := types.Config{Importer: i, IgnoreFuncBodies: info == nil, Error: func(error) {}}
	i.packages[path], _ = conf.Check(path, fileSet, i.files[dir], info)
	return i.packages[path], nil
}

// exports collects the names that programs outside this repository can use.
type exports struct {
	// names has the position of each declaration, by a name such as "node.Config.Join".
	names map[string]token.Pos
	// aliased has the types that a public package names.
	aliased map[*types.TypeName]bool
	// exposed has the types of the module that appear in declarations and that no public package
	// defines, in the order of their first appearance.
	exposed []exposure
}

// An exposure is a type, and the declaration in which it appears.
type exposure struct {
	typ *types.Named
	in  string
}

// exportedNames returns the exported names of the public packages, with their fields and methods.
// The members of an internal or unexported type are listed under its aliases. If it has none, they
// are listed under the first declaration that exposes it.
func exportedNames(files []source) map[string]token.Pos {
	importer := sourceImporter{files: make(map[string][]*ast.File), packages: make(checked)}
	var public []string
	for _, s := range files {
		if s.isTest() || s.file.Name.Name == "main" {
			continue
		}
		importer.files[s.dir()] = append(importer.files[s.dir()], s.file)
		if isPublic(s.dir()) {
			public = append(public, s.dir())
		}
	}
	slices.Sort(public)
	e := &exports{names: make(map[string]token.Pos), aliased: make(map[*types.TypeName]bool)}
	for _, dir := range slices.Compact(public) {
		p, _ := importer.Import(module + "/" + dir)
		for _, name := range p.Scope().Names() {
			e.addObject(dir, p.Scope().Lookup(name))
		}
	}
	for i := 0; i < len(e.exposed); i++ { // addMembers appends
		if x := e.exposed[i]; !e.aliased[x.typ.Obj()] {
			e.aliased[x.typ.Obj()] = true
			e.addMembers(x.in, x.typ)
		}
	}
	return e.names
}

// isHidden reports whether t is a type of the module that no public package defines.
func isHidden(t *types.Named) bool {
	if t.Obj().Pkg() == nil { // error
		return false
	}
	dir, _ := ours(t.Obj().Pkg().Path())
	return !t.Obj().Exported() || !isPublic(dir)
}

// addObject adds a declaration, field or method, if it is exported.
func (e *exports) addObject(parent string, o types.Object) {
	if !o.Exported() {
		return
	}
	name := parent + "." + o.Name()
	e.names[name] = o.Pos()
	named := namedType(o)
	switch {
	case named == nil:
		e.addExposed(name, o.Type())
	case named.Obj() == o || isHidden(named):
		e.aliased[named.Obj()] = true
		e.addMembers(name, named)
	}
}

// addMembers adds the fields and methods of t. Those that are promoted from a public type are listed
// only there.
func (e *exports) addMembers(name string, t *types.Named) {
	for method := range t.Methods() {
		e.addObject(name, method)
	}
	e.addExposed(name, t.Underlying())
}

// addExposed adds the members of the unnamed types in t, and notes its hidden types.
func (e *exports) addExposed(name string, t types.Type) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		if isHidden(t) {
			e.exposed = append(e.exposed, exposure{t, name})
		}
		for arg := range t.TypeArgs().Types() {
			e.addExposed(name, arg)
		}
	case *types.Struct:
		for field := range t.Fields() {
			e.addObject(name, field)
			if field.Embedded() {
				e.addPromoted(name, field.Type())
			}
		}
	case *types.Interface:
		for method := range t.ExplicitMethods() {
			e.addObject(name, method)
		}
		for embedded := range t.EmbeddedTypes() {
			e.addPromoted(name, embedded)
		}
	case *types.Signature:
		for v := range t.Params().Variables() {
			e.addExposed(name, v.Type())
		}
		for v := range t.Results().Variables() {
			e.addExposed(name, v.Type())
		}
	case *types.Map:
		e.addExposed(name, t.Key())
		e.addExposed(name, t.Elem())
	case interface{ Elem() types.Type }: // a pointer, slice, array or channel
		e.addExposed(name, t.Elem())
	}
}

func (e *exports) addPromoted(name string, embedded types.Type) {
	if pointer, ok := types.Unalias(embedded).(*types.Pointer); ok {
		embedded = pointer.Elem()
	}
	if named, ok := types.Unalias(embedded).(*types.Named); ok && isHidden(named) {
		e.addMembers(name, named)
	}
}

func TestExportedNamesRule(t *testing.T) {
	var files []source
	for name, text := range map[string]string{
		"a/a.go": `package a
			import ("time"; "` + module + `/a/internal/in"; "` + module + `/b")
			const Max, min = 2, 1
			type Config struct { Wait time.Duration; TLS struct{ File string }; secret int; base; b.Options }
			func (*Config) Validate() error
			func (*Config) fill()
			type base struct{ Name string }
			func (base) Close()
			type Source interface{ Read() []Page; closer }
			type closer interface{ Close() }
			type Page = in.Page
			type Options = b.Options
			func Open() map[string]*in.Handle`,
		"a/a_test.go":   `package a; func Helper()`,
		"a/tool/run.go": `package main; func Run()`,
		"a/internal/in/in.go": `package in
			type Page struct{ Rows []Row; Next *Page }
			func (Page) Len() int
			type Row struct{ Key string }
			type Handle struct{}
			func (*Handle) Stop()
			type Unused struct{ Field int }`,
		"b/b.go":     `package b; type Options struct{ Policy string }`,
		"cmd/c/c.go": `package c; func Run()`,
	} {
		files = append(files, parse(t, name, text))
	}
	got := slices.Sorted(maps.Keys(exportedNames(files)))
	want := strings.Fields(`a.Config a.Config.Close a.Config.Name a.Config.Options a.Config.TLS a.Config.TLS.File
		a.Config.Validate a.Config.Wait a.Max a.Open a.Open.Stop a.Options a.Page a.Page.Len a.Page.Next a.Page.Rows
		a.Page.Rows.Key a.Source a.Source.Close a.Source.Read b.Options b.Options.Policy`)
	if !slices.Equal(got, want) {
		t.Errorf("exported names:\n%q\nwant:\n%q", got, want)
	}
}
