package traces

import (
	"cmp"
	"log/slog"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"go.opentelemetry.io/contrib/propagators/autoprop"
	"go.opentelemetry.io/otel/propagation"
)

// The SDK reads most variables itself. This file handles those that it leaves to the program, or
// interprets differently from the specification.

func variable(name string) string { return strings.TrimSpace(os.Getenv(name)) }

// otlpName returns the variable for an exporter setting: the trace-specific one if it is set,
// otherwise the generic one.
func otlpName(setting string) string {
	if name := "OTEL_EXPORTER_OTLP_TRACES_" + setting; variable(name) != "" {
		return name
	}
	return "OTEL_EXPORTER_OTLP_" + setting
}

func warnIgnored(log *slog.Logger, name, want string) {
	log.Warn("ignoring an invalid value of a tracing variable", "variable", name, "want", want)
}

// listValues returns the distinct known values in a comma-separated variable, and warns about
// unknown ones.
func listValues(log *slog.Logger, name string, known ...string) (found []string) {
	for value := range strings.SplitSeq(strings.ToLower(variable(name)), ",") {
		switch value = strings.TrimSpace(value); {
		case value == "" || slices.Contains(found, value):
		case slices.Contains(known, value):
			found = append(found, value)
		default:
			warnIgnored(log, name, strings.Join(known, " or "))
		}
	}
	return found
}

func isOn(log *slog.Logger) bool {
	if slices.Contains(listValues(log, "OTEL_SDK_DISABLED", "true", "false"), "true") {
		return false
	}
	if exporters := listValues(log, "OTEL_TRACES_EXPORTER", "otlp", "none"); len(exporters) > 0 {
		return !slices.Contains(exporters, "none")
	}
	return variable(otlpName("ENDPOINT")) != ""
}

func usesGRPC(log *slog.Logger) bool {
	return slices.Contains(listValues(log, otlpName("PROTOCOL"), "grpc", "http/protobuf", "http/json"), "grpc")
}

// endpoint returns the collector's URL, or nil if the variable is invalid. The SDK would fall back
// to localhost in that case, and its default endpoint uses TLS.
func endpoint(overGRPC bool) (*url.URL, extras) {
	name := otlpName("ENDPOINT")
	text := cmp.Or(variable(name), "http://localhost:4318")
	if overGRPC {
		text = withScheme(cmp.Or(variable(name), "http://localhost:4317"))
	}
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, extras{}
	}
	to := &url.URL{Scheme: u.Scheme, Host: u.Host} // without a password
	switch {
	case overGRPC:
	case name == "OTEL_EXPORTER_OTLP_ENDPOINT":
		to.Path = strings.TrimSuffix(u.Path, "/") + "/v1/traces"
	default:
		to.Path = cmp.Or(u.Path, "/")
	}
	return to, extrasOf(u)
}

// withScheme turns HOST:PORT into a URL, and returns other targets unchanged.
func withScheme(target string) string {
	if _, _, err := net.SplitHostPort(target); err != nil || strings.Contains(target, "/") {
		return target
	}
	if strings.EqualFold(variable(otlpName("INSECURE")), "true") {
		return "http://" + target
	}
	return "https://" + target
}

func propagator(log *slog.Logger) (propagation.TextMapPropagator, error) {
	names := listValues(log, "OTEL_PROPAGATORS",
		"tracecontext", "baggage", "b3", "b3multi", "jaeger", "xray", "ottrace", "none")
	if len(names) == 0 {
		names = []string{"tracecontext"}
	}
	// A node neither records baggage nor passes it on, so it need not parse it.
	names = slices.DeleteFunc(names, func(name string) bool { return name == "baggage" })
	return autoprop.TextMapPropagator(names...)
}

// positiveInt returns the value of a numeric variable, or defaultValue if it is unset or out of
// range. The SDK would panic on a negative size, and spin on a delay of 0.
func positiveInt(log *slog.Logger, name string, defaultValue int) int {
	n, err := strconv.Atoi(variable(name))
	if err == nil && n >= 1 && n <= 10_000_000 {
		return n
	}
	if variable(name) != "" {
		warnIgnored(log, name, "1 to 10000000")
	}
	return defaultValue
}
