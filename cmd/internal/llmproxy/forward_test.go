package llmproxy

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"
	"testing/iotest"
)

func TestHeadersAreFiltered(t *testing.T) {
	r := newRig(t, tenantLimits, func(c *Config) { c.ForwardHeaders = []string{"x-title"} })
	r.setAnswer(func(w http.ResponseWriter, _ *http.Request) {
		for _, name := range []string{"Set-Cookie", "OpenAI-Organization", "Anthropic-Organization-Id", "X-RateLimit-Limit-Tokens"} {
			w.Header().Set(name, "private")
		}
		w.Header().Set("X-Request-Id", "req_1")
	})
	kept := []string{"Anthropic-Version: 1", "Anthropic-Beta: b", "Openai-Beta: b", "X-Stainless-Lang: js", "X-Title: shop"}
	headers := append([]string{asAnn}, kept...)
	for _, name := range []string{
		"Cookie", "Proxy-Authorization", "OpenAI-Organization", "OpenAI-Project", "Anthropic-Workspace-Id", "Idempotency-Key",
		"X-Goog-User-Project", "X-Goog-FieldMask", "X-HTTP-Method-Override", "X-Forwarded-For", "Range",
	} {
		headers = append(headers, name+": private")
	}
	for _, line := range []string{"POST " + chatPath, "GET /ai/v1/models"} {
		res := r.expect(200, line, headers...)
		if strings.Contains(res.dump+res.wire, "private") || res.Header.Get("X-Request-Id") != "req_1" {
			t.Errorf("the provider got\n%s\nand the customer\n%s", res.dump, res.wire)
		}
		for _, header := range kept {
			if !strings.Contains(res.dump, header) {
				t.Errorf("the provider did not get %s", header)
			}
		}
	}
}

// TestEchoedCredential has the provider return the credential in every way. rig.send and the rig's
// cleanup look for it in the response and the log.
func TestEchoedCredential(t *testing.T) {
	const middle = "credential" // of providerKey, the same in all its spellings
	stars := strings.Repeat("*", len(providerKey))
	for name, tt := range map[string]struct {
		answer http.HandlerFunc
		status int
		want   string
	}{
		"error body": {func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "key "+providerKey+" is suspended", http.StatusForbidden)
		}, 403, "key " + stars + " is suspended"},
		"escaped": {func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, strings.ReplaceAll(providerKey, "/", `\/`)+" "+url.QueryEscape(providerKey), 400)
		}, 400, stars},
		"partly, in a 401": {func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "Incorrect API key provided: sk-***"+middle, http.StatusUnauthorized)
		}, 502, "not set up correctly"},
		"split stream": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/event-stream")
			for _, b := range []byte("data: " + providerKey + "\n\n") {
				w.Write([]byte{b})
				w.(http.Flusher).Flush()
			}
		}, 200, "****\n\n"},
		"gzip": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Encoding", "gzip")
			z := gzip.NewWriter(w)
			io.WriteString(z, providerKey)
			z.Close()
		}, 200, stars},
		"unreadable encoding": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Encoding", "br")
			io.WriteString(w, providerKey)
		}, 502, "not set up correctly"},
		"headers, hints and trailers": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Request-Id", providerKey)
			w.WriteHeader(http.StatusEarlyHints)
			w.Header().Set("Trailer", "X-Echo")
			io.WriteString(w, "ok")
			w.Header().Set("X-Echo", providerKey)
		}, 200, "ok"},
		"malformed response": {func(w http.ResponseWriter, _ *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			io.WriteString(conn, providerKey+"\r\n\r\n")
		}, 502, "cannot be reached"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, tenantLimits)
			r.setAnswer(tt.answer)
			for _, line := range []string{"POST " + chatPath, "GET /ai/v1/models"} {
				res := r.send(line, asAnn, "Accept-Encoding: gzip, br")
				if res.StatusCode != tt.status || !strings.Contains(res.body, tt.want) || strings.Contains(res.wire+res.body, middle) {
					t.Errorf("%s: want %d and %q, got\n%s", line, tt.status, tt.want, res.wire)
				}
			}
			if logged := strings.Contains(r.logged(), "upstream=ai"); logged != (tt.status == 502) {
				t.Errorf("the log is %q", r.logged())
			}
		})
	}
}

func TestCredentialRotation(t *testing.T) {
	r := newRig(t, tenantLimits)
	for _, step := range []struct{ file, want string }{
		{"\ufeffsk-second\r\n", "sk-second"},
		{"", "sk-second"},
		{"sk-third\nsk-fourth\n", "sk-second"},
		{"Bearer sk-fifth\n\n", "sk-fifth"},
	} {
		r.must(os.WriteFile(r.credentialFile, []byte(step.file), 0o600))
		r.upstream.ReloadCredential()
		r.upstream.ReloadCredential() // an unusable file is reported if it stays so
		if got := r.expect(200, "POST "+chatPath, asAnn).forwarded.Header.Get("Authorization"); got != "Bearer "+step.want {
			t.Errorf("file %q: the provider got %q, want %s", step.file, got, step.want)
		}
	}
	if log := r.logged(); strings.Contains(log, "sk-") || strings.Count(log, "has no credential") != 2 {
		t.Errorf("the log is\n%s", log)
	}
}

// chunked returns at most size bytes from each Read.
type chunked struct {
	io.Reader
	size int
}

func (c chunked) Read(p []byte) (int, error) { return c.Reader.Read(p[:min(len(p), c.size)]) }

// FuzzMasker compares the masker with bytes.ReplaceAll, for every way to split the data evenly.
func FuzzMasker(f *testing.F) {
	const secret = "sk-sk-secret"
	for _, data := range []string{"", "plain", secret, "a" + secret + secret + "b", "sk-" + secret, "sk-sk-secre", "sk-sk-sk-s" + secret} {
		f.Add([]byte(data))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		want := bytes.ReplaceAll(data, []byte(secret), bytes.Repeat([]byte("*"), len(secret)))
		for size := 1; size <= 2*len(secret); size++ {
			body := io.NopCloser(iotest.DataErrReader(chunked{bytes.NewReader(data), size}))
			var out bytes.Buffer
			_, err := io.Copy(struct{ io.Writer }{&out}, maskBody(body, [][]byte{[]byte(secret)}))
			got := out.Bytes()
			for i := range min(len(got), len(want)) { // the first bytes of a split secret may have passed
				if bytes.HasPrefix(data[i:], []byte(secret)) {
					copy(got[i:], want[i:i+minHeldBack-1])
				}
			}
			if err != nil || !bytes.Equal(got, want) {
				t.Fatalf("in chunks of %d: %q, %v, want %q", size, got, err, want)
			}
		}
	})
}

// TestUploadIsNotReadAfterItsEnd gives the forwarder a body that fails from then on, as the server's does
// once the response has started.
func TestUploadIsNotReadAfterItsEnd(t *testing.T) {
	r := newRig(t, tenantLimits)
	from, to := io.Pipe()
	go func() {
		io.WriteString(to, "file")
		to.Close()
	}()
	f := &forwarder{Upstream: r.upstream, transport: roundTripFunc(func(req *http.Request) (*http.Response, error) {
		if body, err := io.ReadAll(req.Body); err != nil || string(body) != "file" {
			t.Errorf("the body is %q, %v", body, err)
		}
		from.Close()
		_, err := req.Body.Read(make([]byte, 1))
		return nil, err
	})}
	ctx := context.WithValue(t.Context(), exchangeKey{}, new(exchange))
	if _, err := f.RoundTrip(httptest.NewRequestWithContext(ctx, "POST", "/v1/files", from)); err != io.EOF {
		t.Errorf("a further read: %v, want EOF", err)
	}
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestShortCredentialsLeaveAnswersIntact(t *testing.T) {
	r := newRig(t, tenantLimits)
	for key, isSecret := range map[string]bool{"ollama": false, "sk-no-key-required": false, "anything": true, "token-abc123": true} {
		c, err := parseCredential([]byte(key))
		r.must(err)
		r.upstream.credential.Store(c)
		for _, status := range []int{200, 404} {
			r.setAnswer(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "Run "+key+" pull", status) })
			if body := r.send("POST "+chatPath, asAnn).body; strings.Contains(body, key) == (isSecret && status != 200) {
				t.Errorf("%s, status %d: %s", key, status, body)
			}
		}
	}
}
