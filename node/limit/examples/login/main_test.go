package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/node/limit"
)

func TestLogin(t *testing.T) {
	limiter, err := newLimiter()
	if err != nil {
		t.Fatal(err)
	}
	defer limiter.Close()
	handler := login(limiter, func(_, password string) bool { return password == "right" })
	expect := func(times int, ip, user, password string, status int) (retryAfter int) {
		t.Helper()
		for range times {
			form := url.Values{"user": {user}, "password": {password}}.Encode()
			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/login", strings.NewReader(form))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.RemoteAddr = ip + ":1"
			if handler.ServeHTTP(w, r); w.Code != status {
				t.Fatalf("%q from %s with the %s password: %d, want %d", user, ip, password, w.Code, status)
			}
			retryAfter, _ = strconv.Atoi(w.Header().Get("Retry-After"))
		}
		return retryAfter
	}
	expect(30, "192.0.2.1", "ann", "right", 204)
	expect(4, "192.0.2.1", "ann", "wrong", 401)
	expect(1, "192.0.2.1", "ann", "right", 204) // resets the account
	expect(5, "192.0.2.2", " Ann", "wrong", 401)
	if wait := expect(1, "192.0.2.3", "ann", "right", 429); wait != 15*60 {
		t.Errorf("the account is banned for %d s", wait)
	}
	for i := range 16 { // the address has kept its first four failures
		expect(1, "192.0.2.1", fmt.Sprint("user", i), "wrong", 401)
	}
	if wait := expect(1, "192.0.2.1", "bob", "right", 429); wait != 60*60 {
		t.Errorf("the address is banned for %d s", wait)
	}
	expect(1, "192.0.2.3", "bob", "right", 204)
	expect(1, "192.0.2.3", "", "right", 400)
}

func TestGuideShowsThisProgram(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	guide := read("../../../../cmd/drossel/docs/guides/login.md")
	for language, name := range map[string]string{"go": "main.go", "yaml": "login.yaml"} {
		block := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(guide)
		if block == nil || !strings.Contains(read(name), block[1]) {
			t.Errorf("the guide differs from %s", name)
		}
	}
}

func TestPoliciesShareAFile(t *testing.T) {
	site, err := limit.New(limit.Config{File: "login.yaml"})
	if err != nil {
		t.Fatal(err)
	}
	defer site.Close()
	logins, err := limit.New(limit.Config{Using: site.Node(), Policy: "account"})
	if err != nil {
		t.Fatal(err)
	}
	req := limit.Request{Attributes: map[string]string{"user": "ann", "ip": "192.0.2.1", "route": "/login"}}
	for i := range 7 {
		other, _ := site.Check(t.Context(), req)
		attempt, _ := logins.Check(t.Context(), req)
		if !other.Allowed || attempt.Allowed != (i < 5) {
			t.Errorf("request %d: the site allows it: %v, and the login: %v", i+1, other.Allowed, attempt.Allowed)
		}
	}
}
