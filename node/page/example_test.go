package page_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/page"
)

func ExampleHandler() {
	n, err := node.New(node.Config{KeepDenials: time.Hour})
	if err != nil {
		fmt.Println(err)
		return
	}
	admin := http.NewServeMux() // on a port for operators
	admin.Handle("/ui/", page.Handler(n))

	w := httptest.NewRecorder()
	admin.ServeHTTP(w, httptest.NewRequest("GET", "/ui/", nil))
	fmt.Println(w.Code, w.Header().Get("Content-Type"))
	// Output: 200 text/html; charset=utf-8
}
