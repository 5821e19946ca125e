package traces

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"slices"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"google.golang.org/grpc"
)

// The exporters take only the host and the path of an endpoint, and only "gzip" in lower case. This file
// adds the rest. They never see the password or the query, so their errors cannot show them.

func usesGzip(log *slog.Logger) bool {
	return slices.Contains(listValues(log, otlpName("COMPRESSION"), "gzip", "none"), "gzip")
}

// extras are the parts of an endpoint that the exporters drop.
type extras struct{ authorization, query string }

func extrasOf(u *url.URL) extras {
	e := extras{query: u.RawQuery}
	if password, _ := u.User.Password(); u.User != nil {
		e.authorization = "Basic " + base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password))
	}
	return e
}

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (e extras) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": e.authorization}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials. The endpoint's scheme decides on TLS.
func (extras) RequireTransportSecurity() bool { return false }

func grpcExporter(to *url.URL, e extras, log *slog.Logger) (sdk.SpanExporter, error) {
	options := []otlptracegrpc.Option{otlptracegrpc.WithEndpointURL(to.String())}
	if usesGzip(log) {
		options = append(options, otlptracegrpc.WithCompressor("gzip"))
	}
	if e.authorization != "" {
		options = append(options, otlptracegrpc.WithDialOption(grpc.WithPerRPCCredentials(e)))
	}
	if e.query != "" {
		warnIgnored(log, otlpName("ENDPOINT"), "no query with gRPC: use "+otlpName("HEADERS"))
	}
	return otlptracegrpc.New(context.Background(), options...)
}

func httpExporter(to *url.URL, e extras, log *slog.Logger) (sdk.SpanExporter, error) {
	options := []otlptracehttp.Option{otlptracehttp.WithEndpointURL(to.String())}
	if usesGzip(log) {
		options = append(options, otlptracehttp.WithCompression(otlptracehttp.GzipCompression))
	}
	if e != (extras{}) { // with a custom client, the exporter applies neither certificates nor the timeout
		config, err := tlsConfig()
		if err != nil {
			return nil, err
		}
		base := &http.Transport{
			Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, ForceAttemptHTTP2: true,
			IdleConnTimeout: time.Minute,
		}
		options = append(options, otlptracehttp.WithHTTPClient(&http.Client{
			Transport: withExtras{e, to, base},
			Timeout:   time.Duration(positiveInt(log, otlpName("TIMEOUT"), 10_000)) * time.Millisecond,
		}))
	}
	return otlptracehttp.New(context.Background(), options...)
}

// withExtras adds the extras to requests for the endpoint, but not to those that are redirected elsewhere.
type withExtras struct {
	extras
	to   *url.URL
	next http.RoundTripper
}

func (w withExtras) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme == w.to.Scheme && r.URL.Host == w.to.Host {
		if r = r.Clone(r.Context()); r.URL.RawQuery == "" {
			r.URL.RawQuery = w.query
		}
		if w.authorization != "" && r.Header.Get("Authorization") == "" {
			r.Header.Set("Authorization", w.authorization)
		}
	}
	return w.next.RoundTrip(r)
}

func tlsConfig() (*tls.Config, error) {
	config := new(tls.Config)
	if name := otlpName("CERTIFICATE"); variable(name) != "" {
		bundle, err := os.ReadFile(variable(name))
		if config.RootCAs = x509.NewCertPool(); err != nil || !config.RootCAs.AppendCertsFromPEM(bundle) {
			return nil, fmt.Errorf("%s must name a readable CA bundle (PEM)", name)
		}
	}
	if name := otlpName("CLIENT_CERTIFICATE"); variable(name) != "" {
		pair, err := tls.LoadX509KeyPair(variable(name), variable(otlpName("CLIENT_KEY")))
		if err != nil {
			return nil, fmt.Errorf("%s and its key: %w", name, err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}
