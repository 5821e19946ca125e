package e2e

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/drossel-dev/drossel/test/machine"
)

const (
	jwtGuide    = "cmd/drossel/docs/guides/jwt.md"
	jwtAudience = "https://api.example.com"
)

func newSigningKey(t *testing.T, id string) jose.JSONWebKey {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	return jose.JSONWebKey{KeyID: id, Key: key}
}

func jwksText(t *testing.T, keys ...jose.JSONWebKey) string {
	t.Helper()
	text, err := json.Marshal(jose.JSONWebKeySet{Keys: keys})
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func withBearer(token string) http.Header { return http.Header{"Authorization": {"Bearer " + token}} }

// jwtGuideFlags returns the guide's command for the given issuer, with more fields in its policies. The lower
// rate does not refill during a test.
func jwtGuideFlags(t *testing.T, issuer, fields string) []string {
	t.Helper()
	page := readConfig(t, filepath.Join(repo(t), jwtGuide))
	policies := strings.Replace(recipePolicies.FindStringSubmatch(page)[1], "2/min", "2/d", 1) + fields
	_, command, _ := strings.Cut(page, "```text\ndrossel serve")
	command, _, _ = strings.Cut(command, "```")
	local := strings.NewReplacer("\\", "", "limits.yaml", file(t, "limits.yaml", policies), "https://login.example.com", issuer)
	return append(strings.Fields(local.Replace(command)), "--log-level", "debug")
}

// runSite starts nginx with the shipped configuration, before a service that answers with the identity that it gets.
func runSite(t *testing.T, d *daemon, edits ...string) (url string) {
	t.Helper()
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "%s/%s/%s", r.Header.Get("X-Drossel-User"), r.Header.Get("X-Drossel-Tenant"), r.Header.Get("X-Drossel-Tier"))
	}))
	t.Cleanup(service.Close)
	// The test is about the node's answers, also on a busy machine.
	edits = append(edits, "proxy_read_timeout 300ms", "proxy_read_timeout 20s", "proxy_connect_timeout 50ms", "proxy_connect_timeout 20s")
	return gateways["nginx"].run(t, "nginx", d.http, service.Listener.Addr().String(), edits...)
}

// wantAnswer returns the headers of a response that must have a status, and a body that contains part.
func wantAnswer(t *testing.T, what, url string, h http.Header, status int, part string) http.Header {
	t.Helper()
	res, body := request(t, "127.0.0.1", "GET", url, "", h)
	if res.StatusCode != status || !strings.Contains(body, part) {
		t.Errorf("%s: got %d %q, want %d %q", what, res.StatusCode, body, status, part)
	}
	return res.Header
}

// awaitKey repeats a request for as long as its token's key cannot be fetched.
func awaitKey(t *testing.T, url, token string) {
	t.Helper()
	waitFor(t, "the issuer's keys", func() bool {
		res, _ := request(t, "127.0.0.1", "GET", url, "", withBearer(token))
		return res.StatusCode != http.StatusServiceUnavailable
	})
}

// TestJWTIdentity follows the guide with nginx and the LLM proxy, and with API keys and access tokens beside the JWTs.
func TestJWTIdentity(t *testing.T) {
	machine.Heavy(t)
	machine.Program(t, "nginx")
	t.Parallel()
	key := newSigningKey(t, "k1")
	jwks := jwksText(t, key.Public())
	var fetches atomic.Int64
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fetches.Add(1)
		if r.URL.Path == "/keys" {
			io.WriteString(w, jwks)
		} else {
			fmt.Fprintf(w, `{"issuer": "http://%s", "jwks_uri": "http://%[1]s/keys"}`, r.Host)
		}
	}))
	t.Cleanup(issuer.Close)
	sign := func(key jose.JSONWebKey, user string, more object) string {
		claims := map[string]any{"iss": issuer.URL, "aud": jwtAudience, "sub": user, "exp": time.Now().Add(time.Hour).Unix()}
		maps.Copy(claims, more)
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: key}, nil)
		if err != nil {
			t.Fatal(err)
		}
		token, err := jwt.Signed(signer).Claims(claims).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	provider := httptest.NewServer(newGuardedProvider(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if seen := fmt.Sprint(r.URL, r.Header); strings.Contains(seen, "eyJ") {
			t.Errorf("the provider has got a token: %s", seen)
		}
		io.WriteString(w, `{"choices":[],"usage":{"prompt_tokens":3,"completion_tokens":5}}`)
	})))
	t.Cleanup(provider.Close)
	proxy := proxyFlags(t, provider.URL, file(t, "key", providerCredential))[2:] // without its policies
	flags := append(jwtGuideFlags(t, issuer.URL, "api_keys: {}\ncustomers: {}\n"), proxy...)
	flags = append(flags, "--data-dir", t.TempDir(), "--jwt-claim", "tenant=org", "--auth-attribute", "api_key=Authorization", "--jwt-cookie", "token")
	d := startSwift(t, flags...)
	site := runSite(t, d)
	chat := func(what, token string, status int) {
		t.Helper()
		if res, body := chatThrough(t, d, token); res.StatusCode != status {
			t.Errorf("%s at the proxy: got %d %q, want %d", what, res.StatusCode, body, status)
		}
	}
	pro := object{"org": "acme", "app_metadata": object{"plan": "pro"}}
	ann, bob := sign(key, "ann", nil), sign(key, "bob", pro)
	d.logged(t, "fetched keys for JWTs")

	forged := withBearer(ann)
	forged.Set("X-Drossel-Tier", "pro")
	wantAnswer(t, "a free user", site, forged, 200, "ann//")
	chat("a refreshed token", sign(key, "ann", object{"jti": "2"}), 200)
	wantAnswer(t, "their third request", site, withBearer(ann), 429, "")
	wantAnswer(t, "their API key", site, withBearer(newAPIKey(t, d, "--user", "ann", "--force")), 429, "")
	wantAnswer(t, "another API key", site, withBearer(newAPIKey(t, d, "--user", "joe", "--force")), 200, "joe//")
	wantAnswer(t, "a visitor", site, nil, 200, "//")
	for range 3 {
		wantAnswer(t, "a paying user", site, withBearer(bob), 200, "bob/acme/pro")
	}
	// Tokens add no round trip: neither to the issuer, nor to look up an API key.
	const lookups = "drossel_checks_api_key_total"
	if m := newWeb(t).metrics(t, d); m[lookups+`{result="valid"}`] != 2 || m[lookups+`{result="unknown"}`] != 0 {
		t.Errorf("%v valid and %v unknown API keys were looked up, want only the two that were sent",
			m[lookups+`{result="valid"}`], m[lookups+`{result="unknown"}`])
	}
	if n := fetches.Load(); n != 2 {
		t.Errorf("the issuer got %d requests, want one for its configuration and one for its keys", n)
	}

	run(t, "customer", "set", "labs", "--tier", "pro", "--addr", d.http).wants(t, 0)
	run(t, "customer", "set", "late", "--suspended", "--addr", d.http).wants(t, 0)
	wantAnswer(t, "a customer's tier", site, withBearer(sign(key, "eve", object{"org": "labs"})), 200, "eve/labs/pro")
	suspended := sign(key, "sam", object{"org": "late"})
	wantAnswer(t, "a suspended customer", site, withBearer(suspended), 403, "suspended")
	chat("a suspended customer", suspended, 403)
	wantAnswer(t, "another scheme", site, http.Header{"Authorization": {"JWT " + suspended}}, 403, "suspended")
	withCookie := func(token, apiKey string) http.Header {
		return http.Header{"Cookie": {"token=" + token}, "Authorization": {"Bearer " + apiKey}}
	}
	kims := newAPIKey(t, d, "--user", "kim", "--force")
	wantAnswer(t, "an API key beside their cookie", site, withCookie(suspended, kims), 403, "suspended")
	wantAnswer(t, "another user's API key beside a cookie", site, withCookie(ann, kims), 401, "")
	wantAnswer(t, "one's own API key beside a cookie", site, withCookie(sign(key, "kim", nil), kims), 200, "kim//")

	expired := sign(key, "bob", object{"exp": 1})
	if h := wantAnswer(t, "expired", site, withBearer(expired), 401, ""); !strings.Contains(h.Get("WWW-Authenticate"), "invalid_token") {
		t.Errorf("an expired token gets the challenge %q", h.Get("WWW-Authenticate"))
	}
	chat("an expired token", expired, 401)
	chat("no token", "", 401)

	issuer.Close()
	unknown := sign(jose.JSONWebKey{KeyID: "k2", Key: key.Key}, "bob", pro)
	wantAnswer(t, "an unknown key in an outage", site, withBearer(unknown), 503, "")
	chat("an unknown key in an outage", unknown, 503)
	wantAnswer(t, "a known key in an outage", site, withBearer(bob), 200, "bob/acme/pro")
	chat("a known key in an outage", bob, 200)

	misdirected := sign(key, "bob", object{"aud": "account"})
	misdirectedCount := 200
	for range misdirectedCount {
		wantAnswer(t, "another audience", "http://"+d.http+"/v1/auth", withBearer(misdirected), 401, "")
	}
	waitFor(t, "status and top to show the refusals", func() bool {
		request(t, "127.0.0.1", "GET", "http://"+d.http+"/v1/auth", "", withBearer(misdirected))
		misdirectedCount++
		const text = "unverifiable JWT"
		top := strings.Join(strings.Fields(run(t, "top", "--addr", d.http).stdout), " ")
		return strings.Contains(run(t, "status", "--addr", d.http).stdout, text) && strings.Contains(top, text)
	})
	report := run(t, "doctor", "--addr", d.http)
	report.wants(t, 1, "JWTs were for another audience", `aud is "account"`, "attempts to get the keys for JWTs failed")
	_, metrics := newWeb(t).get(t, d, "/metrics")
	if !strings.Contains(metrics, fmt.Sprint(`drossel_jwt_requests_total{result="audience"} `, misdirectedCount)) {
		t.Error("the metrics do not count the refused tokens")
	}
	top := run(t, "top", "--addr", d.http, "--json")
	top.wants(t, 0, "ann")
	if shown := fmt.Sprint(report, top, metrics, d.stderr.String()); strings.Contains(shown, "eyJ") {
		t.Errorf("a token is shown: %s", shown)
	}

	d.terminate(t)
	restarted := startSwift(t, flags...)
	wantAnswer(t, "a restart in the outage", "http://"+restarted.http+"/v1/auth", withBearer(bob), 200, "")

	// This node needs an access token beside the JWT, reads its keys from a file, and finds the JWT in a cookie.
	admin := strings.TrimSpace(run(t, "token", "generate").stdout)
	strict := startSwift(t, append(jwtGuideFlags(t, issuer.URL, ""), "--jwt-required", "--jwt-cookie", "token", "--jwt-keys", file(t, "jwks", jwks),
		"--admin-token-file", file(t, "admin", admin), "--http", "0.0.0.0:0", "--insecure")...)
	strict.http = "127.0.0.1" + strict.http[strings.LastIndexByte(strict.http, ':'):]
	site = runSite(t, strict, `X-Drossel-Token "";`, `X-Drossel-Token "`+admin+`";`, "default open;", "default closed;")
	wantAnswer(t, "a bearer token", site, withBearer(bob), 200, "bob//pro")
	wantAnswer(t, "an expired cookie", site, http.Header{"Cookie": {"token=" + expired}}, 401, "")
	wantAnswer(t, "a required token", site, http.Header{"Cookie": {"token=" + bob}}, 200, "bob//pro")
	wantAnswer(t, "no required token", site, nil, 401, "")
	wantAnswer(t, "an access token instead", "http://"+strict.http+"/v1/auth", withBearer(admin), 401, "no token")
	wantAnswer(t, "no access token", "http://"+strict.http+"/v1/auth", withBearer(bob), 500, "access token")
	if res, _ := request(t, "127.0.0.1", "OPTIONS", site, "", nil); res.StatusCode != http.StatusOK {
		t.Errorf("a preflight request gets %d, want 200", res.StatusCode)
	}
}

// TestJWTWithOpenIDProvider logs two users in at npm's oidc-provider. They must keep their tiers behind nginx
// while it rotates its key, and while it is down.
func TestJWTWithOpenIDProvider(t *testing.T) {
	takesLong(t)
	machine.Program(t, "nginx")
	dir, issuer := installOpenIDProvider(t), "http://"+freeAddress(t)
	startProvider := func(keys ...jose.JSONWebKey) (stop func()) {
		return startOpenIDProvider(t, dir, issuer, jwksText(t, keys...))
	}
	first, second, third := newSigningKey(t, "first"), newSigningKey(t, "second"), newSigningKey(t, "third")
	stop := startProvider(first)
	flags := jwtGuideFlags(t, issuer, "")
	d := startSwift(t, flags...)
	site := runSite(t, d)
	wantTiers := func(when, ann, bob string) {
		t.Helper()
		awaitKey(t, site, bob)
		run(t, "reset", "api", "--attr", "user=ann", "--addr", d.http) // it fails while ann has no usage
		wantAnswer(t, when, site, withBearer(ann), 200, "ann//free")
		wantAnswer(t, when, site, withBearer(bob), 200, "bob//pro")
		free, pro := countAdmitted(t, 9, "127.0.0.1", site, withBearer(ann)), countAdmitted(t, 9, "127.0.0.1", site, withBearer(bob))
		if free != 1 || pro != 9 {
			t.Errorf("%s: of 9 further requests, ann has %d admitted and bob %d, want 1 and 9", when, free, pro)
		}
	}
	oldAnn, oldBob := logInAt(t, issuer, "ann", "first"), logInAt(t, issuer, "bob", "first")
	wantTiers("at first", oldAnn, oldBob)

	stop()
	stop = startProvider(second, first)
	ann, bob := logInAt(t, issuer, "ann", "second"), logInAt(t, issuer, "bob", "second")
	wantTiers("with the new key", ann, bob)
	wantTiers("with the old key", oldAnn, oldBob)

	stop()
	stop = startProvider(third, second)
	nextAnn, nextBob := logInAt(t, issuer, "ann", "third"), logInAt(t, issuer, "bob", "third")
	stop()
	wantAnswer(t, "a key that cannot be fetched", site, withBearer(nextBob), 503, "")
	wantTiers("in the outage", ann, bob)
	run(t, append([]string{"doctor", "serve", "--gossip", "127.0.0.1:0", "--grpc", "", "--http", "127.0.0.1:0"}, flags...)...).
		wants(t, 1, "without the keys for JWTs")

	startProvider(third, second)
	wantTiers("after the outage", nextAnn, nextBob)
	wantAnswer(t, "the withdrawn key", site, withBearer(oldBob), 401, "")
}

func installOpenIDProvider(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../programs/oidc")); err != nil {
		t.Fatal(err)
	}
	runNodeTool(t, dir, "npm", "ci", "--ignore-scripts")
	return dir
}

// startOpenIDProvider runs provider.mjs with args.
func startOpenIDProvider(t *testing.T, dir string, args ...string) (stop func()) {
	t.Helper()
	var out output
	cmd := nodeTool(t, dir, append([]string{"node", "provider.mjs"}, args...)...)
	cmd.Stdout, cmd.Stderr = &out, t.Output()
	machine.EndWithTests(cmd)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stop = func() {
		cmd.Process.Kill()
		cmd.Wait()
	}
	t.Cleanup(stop)
	awaitOutput(t, &out, "listening")
	return stop
}

// logInAt follows the authorization code flow, and returns an access token that the key keyID has signed.
func logInAt(t *testing.T, issuer, user, keyID string) string {
	t.Helper()
	const callback = "https://site.example.com/callback"
	var code string
	jar, _ := cookiejar.New(nil) // it fails only for options
	browser := http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}
	browser.CheckRedirect = func(next *http.Request, _ []*http.Request) error {
		if !strings.HasPrefix(next.URL.String(), issuer+"/") {
			code = next.URL.Query().Get("code")
			return http.ErrUseLastResponse
		}
		return nil
	}
	res, err := browser.Get(issuer + "/auth?" + url.Values{
		"client_id": {"site"}, "response_type": {"code"}, "scope": {"openid orders"}, "redirect_uri": {callback}, "login_hint": {user},
	}.Encode())
	if err != nil || code == "" {
		t.Fatalf("%s cannot log in: %v %v", user, res, err)
	}
	res.Body.Close()
	token := redeemCode(t, issuer, code, callback)
	if parsed, err := jwt.ParseSigned(token, []jose.SignatureAlgorithm{jose.RS256}); err != nil || parsed.Headers[0].KeyID != keyID {
		t.Fatalf("want a token of the key %s: %v", keyID, err)
	}
	return token
}

// redeemCode returns the access token for an authorization code.
func redeemCode(t *testing.T, issuer, code, callback string) string {
	t.Helper()
	form := url.Values{
		"grant_type": {"authorization_code"}, "code": {code}, "redirect_uri": {callback}, "client_id": {"site"}, "client_secret": {"secret"},
	}
	_, body := request(t, "127.0.0.1", "POST", issuer+"/token", form.Encode(), http.Header{"Content-Type": {"application/x-www-form-urlencoded"}})
	var tokens struct {
		Access string `json:"access_token"`
	}
	if json.Unmarshal([]byte(body), &tokens); tokens.Access == "" {
		t.Errorf("the provider has issued no token: %s", body)
	}
	return tokens.Access
}

// TestJWTSettingsWithoutEffect checks that an operator learns of the settings that tokens do not reach.
func TestJWTSettingsWithoutEffect(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	const issuer = "https://login.example.com"
	key := newSigningKey(t, "k1")
	flags := append(jwtGuideFlags(t, issuer, "customers: {}\n"), "--jwt-keys", file(t, "jwks", jwksText(t, key.Public())))
	first := startSwift(t, append(flags, "--data-dir", t.TempDir())...)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 20 {
		claims := map[string]any{"iss": issuer, "aud": jwtAudience, "sub": fmt.Sprint("user", i), "exp": time.Now().Add(time.Hour).Unix()}
		token, err := jwt.Signed(signer).Claims(claims).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		request(t, "127.0.0.1", "GET", "http://"+first.http+"/v1/auth", "", withBearer(token))
	}
	const noTenant = "JWTs supply no tenant"
	run(t, "doctor", "--addr", first.http).wants(t, 0, noTenant, `No JWT has had a tier in the claim "app_metadata.plan"`)
	run(t, "customer", "suspend", "user1", "--addr", first.http).wants(t, 0, noTenant, "customers: {attribute: user}")
	run(t, "customer", "resume", "user1", "--addr", first.http).wants(t, 0)
	run(t, "audit", "--addr", first.http).wants(t, 0, "user1: suspended ->")

	startSwift(t, append(flags, "--jwt-claim", "tenant=org", "--join", first.gossip, "--data-dir", t.TempDir())...)
	run(t, "doctor", "--addr", first.http).wants(t, 1, "The nodes read different claims from JWTs")
}

// TestGatewaysSendCookies follows the guide for several issuers and for cookies, behind each shipped gateway.
func TestGatewaysSendCookies(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	const secret = "a signing key of at least 32 bytes"
	keys := file(t, "secret.txt", secret+"\n")
	_, settings, _ := strings.Cut(readConfig(t, filepath.Join(repo(t), jwtGuide)), "```text\njwt-issuer:")
	settings, _, _ = strings.Cut(settings, "```")
	settings = strings.NewReplacer("partner-keys.json", keys, "app_metadata.plan", "plan\n    keys: "+keys).Replace(settings)
	d := startSwift(t, append(slices.Clone(patient), "--config", file(t, "drossel.yaml", "jwt-issuer:"+settings), "--jwt-cookie", "session",
		"--policy", file(t, "limits.yaml", `{version: 1, policies: {api: {key: ["user|ip"], limits: {requests: 1000/s}}}}`))...)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(secret)}, nil)
	if err != nil {
		t.Fatal(err)
	}
	cookie := func(claims object, lifetime time.Duration) http.Header {
		token, err := jwt.Signed(signer).Claims(map[string]any(claims)).
			Claims(jwt.Claims{Subject: "ann", Expiry: jwt.NewNumericDate(time.Now().Add(lifetime))}).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return http.Header{"Cookie": {"ads=" + strings.Repeat("a", 6000) + "; session=" + token}, "Authorization": {"Basic c3RhZmY6c3RhZ2luZw=="}}
	}
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "[%s]", r.Header.Get("X-Drossel-User"))
	}))
	t.Cleanup(service.Close)
	own, partner := object{"iss": "https://login.example.com", "aud": jwtAudience}, object{"iss": "https://partner.example.net", "azp": "kiosk"}
	check := func(t *testing.T, site string) {
		for user, claims := range map[string]object{"[ann]": own, "[partner:ann]": partner} {
			waitFor(t, "the service to get "+user, func() bool { // on a busy machine, a gateway may fail open
				_, body := request(t, "127.0.0.1", "GET", site, "", cookie(claims, time.Hour))
				return body == user
			})
		}
		wantAnswer(t, "yesterday's cookie", site, cookie(own, -24*time.Hour), 200, "[]")
	}
	at := service.Listener.Addr().String()
	eachGateway(t, func(t *testing.T, name string, g gateway) { check(t, g.run(t, name, d.http, at)) })
	t.Run(envoyAuthz, func(t *testing.T) { check(t, runEnvoy(t, envoyAuthz, at, []string{d.http})) })
	t.Run("Gateway API", func(t *testing.T) { check(t, shippedExternalAuth(t).run(t, d.http, at)) })
}
