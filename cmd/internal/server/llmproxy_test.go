package server

import (
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestLLMFlags(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"key": "sk-SECRET\n", "empty": "\n", "env": "export KEY=sk-SECRET\n"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const listen = "--llm-proxy=:0 "
	const valid = listen + "--llm-upstream=ai=https://provider.test "
	for args, want := range map[string]string{
		"":                                     "",
		valid + "--llm-credential-file=ai=key": "",
		valid + "--llm-allow=/ai/v1/files --llm-credential-header=ai=api-key --llm-forward-header=X-Title": "",

		listen: "need each other",
		"--llm-upstream=ai=https://provider.test":                   "need each other",
		valid + "--llm-proxy=7090":                                  "want HOST:PORT",
		listen + "--llm-upstream=https://provider.test?key=SECRET":  "want NAME=URL",
		listen + "--llm-upstream=ai=provider.test":                  "starts with https://",
		listen + "--llm-upstream=ai=https://u:SECRET@provider.test": "a credential belongs in a file",
		listen + "--llm-upstream=ai=https://provider.test?k=SECRET": "a credential belongs in a file",
		listen + "--llm-upstream=ai=https://provider.test/a/../b":   "dot segment",
		valid + "--llm-upstream=ai=https://other.test":              "given twice",
		valid + "--llm-credential-file=sk-SECRET":                   "want the name of an --llm-upstream",
		valid + "--llm-credential-file=ai=sk-SECRET":                "cannot read the file",
		valid + "--llm-credential-file=ai=empty":                    "empty has no credential",
		valid + "--llm-credential-file=ai=env":                      "env has no credential",
		valid + "--llm-credential-file=ai=key,ai=key":               "two files",
		valid + "--llm-credential-header=ai=a:b":                    "want the name of a header",
		valid + "--llm-credential-header=ai=a,ai=b":                 "ai is given twice",
		valid + "--llm-allow=/v1/files":                             "starts with an upstream's name",
		valid + "--llm-allow=/ai/[":                                 "starts with an upstream's name",
		valid + "--llm-forward-header=authorization":                "sets authorization itself",
		valid + "--llm-forward-header=X-*":                          "whole name",
		valid + "--llm-identity-header=tenant=X-Tenant":             "--trusted-networks",
		valid + "--llm-identity-header=model=X-Model":               "want user=HEADER",
		valid + "--llm-identity-header=user=x-api-key":              "carries the keys",
		valid + "--llm-identity-header=tier=X-Tier":                 "identifies nobody",
		valid + "--llm-drain-timeout=-1s":                           "want 0s or more",
		valid + "--llm-idle-timeout=-1s":                            "want 0s or more",
		valid + "--llm-read-on=yes":                                 "want auto or a number",
		valid + "--llm-read-on-timeout=0":                           "set --llm-read-on 0",
		valid + "--llm-cors-origin=app.test":                        "SCHEME://HOST",
		valid + "--llm-cors-origin=https://app.test/chat":           "without path",
		valid + "--llm-cors-origin=https://*.app.test":              "wildcards",
	} {
		var f llmFlags
		flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
		f.addTo(flags)
		if err := flags.Parse(strings.Fields(args)); err != nil {
			t.Fatal(err)
		}
		err := f.prepare(nil, slog.New(slog.DiscardHandler))
		if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET")) {
			t.Errorf("%s: %v, want %q and no secret", args, err, want)
		}
	}
}
