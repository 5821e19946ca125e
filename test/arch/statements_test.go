package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

// hiddenStatements returns the if statements whose initializer is a side effect that the condition
// does not refer to. Readers overlook such statements.
func hiddenStatements(s source) (wrong []string) {
	for n := range ast.Preorder(s.file) {
		if stmt, ok := n.(*ast.IfStmt); ok && stmt.Init != nil && !preparesCondition(stmt) {
			wrong = append(wrong, s.at(stmt)+": the condition does not use the initializer: move it to its own line")
		}
	}
	return wrong
}

// preparesCondition reports whether the initializer declares variables, or assigns something that
// the condition names.
func preparesCondition(stmt *ast.IfStmt) bool {
	assign, ok := stmt.Init.(*ast.AssignStmt)
	if !ok {
		return false
	}
	var assigned []string
	for _, e := range assign.Lhs {
		assigned = append(assigned, types.ExprString(e))
	}
	for n := range ast.Preorder(stmt.Cond) {
		if e, ok := n.(ast.Expr); ok && slices.Contains(assigned, types.ExprString(e)) {
			return true
		}
	}
	return assign.Tok == token.DEFINE
}

func TestOneStatementPerLine(t *testing.T) {
	for _, s := range sources(t) {
		if s.isTest() || s.isGenerated() {
			continue
		}
		for _, w := range hiddenStatements(s) {
			t.Error(w)
		}
	}
}

func TestOneStatementPerLineRule(t *testing.T) {
	for text, want := range map[string]int{
		"if f(); ok {}":                  1,
		"if n++; n > 3 {}":               1,
		"if a.b = 1; a.c {}":             1,
		"if a {} else if b = 1; c {}":    1,
		"if v, err = f(); err != nil {}": 0,
		"if a.b = f(); a.b.c {}":         0,
		"if v := f(); ok { g(v) }":       0,
	} {
		if got := hiddenStatements(parse(t, "a.go", "package p; func _() { "+text+" }")); len(got) != want {
			t.Errorf("%s: got %q, want %d findings", text, got, want)
		}
	}
}
