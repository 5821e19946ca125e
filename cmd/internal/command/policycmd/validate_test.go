package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

func TestPolicyValidateFor(t *testing.T) {
	folder(t, map[string]string{
		"old.yaml": goodPolicies, "bad.yaml": badPolicies,
		"new.yaml": "version: 1\napi_keys: {required: true}\npolicies:\n  api: {key: [user], limits: [{rate: 10 per minute}]}\n",
	})
	const good = "old.yaml: 2 policies, 5 limits, 2 tiers, 1 override\n"
	const found = "new.yaml: 1 policy, 1 limit, 0 tiers, 0 overrides\n"
	const keys = "new.yaml:2:1: api_keys is not supported before policy language level 3\n"
	const minute = "new.yaml:4:38: 10 per minute is not supported before policy language level 2\n"
	validate := func(version, file string) said { return drossel(t, "", "policy", "validate", "--for", version, file) }
	validate("5ffbfd2", "old.yaml").wants(t, said{cli.ExitYes, good + "old.yaml: works with policy language level 1\n", ""})
	validate("5ffbfd2", "new.yaml").wants(t, said{cli.ExitNo, found + keys + minute, ""})
	validate("2", "new.yaml").wants(t, said{cli.ExitNo, found + keys, ""})
	validate(version(), "new.yaml").wants(t, said{cli.ExitYes, found + fmt.Sprintf("new.yaml: works with policy language level %d\n", policy.LanguageLevel()), ""})
	if s := validate("5ffbfd2", "bad.yaml"); s.code != cli.ExitNo || strings.Contains(s.out, "works") {
		t.Errorf("%+v", s)
	}
	if s := validate("v9.9.9", "old.yaml"); s.code != cli.ExitUnknown || !strings.Contains(s.errors, "give the full output of that release") || s.out != "" {
		t.Errorf("%+v", s)
	}
}

func TestLevelFor(t *testing.T) {
	own := policy.LanguageLevel()
	for version, want := range map[string]int{
		"1": 1, " 2\n": 2, fmt.Sprint(own): own, fmt.Sprint(own + 1): 0, "0": 0, "-1": 0, "": 0,
		"d8053e0": 7, "4d5d42a2": 12, "80c86c54": 13, "0.1": 1, "0.3": 12, "0.4": 13, "0.5": 14, "0.99": 0,
		"0.6": 14, "33727ffa": 14, "0.7": 14, "ce21265d": 14, currentRelease: own,
		"5ffbfd2": 1, "5ffbfd239d846ebf582f450855fddf8381942eda": 1, "5ffbfd": 0, "5ffbfd3": 0, "1234567": 0,
		"v0.0.0-20261201120000-5ffbfd239d84": 1, "v0.0.0-20261201120000-0123456789ab": 0, "v1.2.0": 0,
		"drossel (devel) go1.26.4, frames 8 to 10":                                                         1,
		"drossel v0.0.0-20261224120000-0123456789ab+dirty go1.26.4, frames 10 to 10":                       1,
		"drossel v0.0.0-20270101120000-0123456789ab go1.27, frames 10 to 10, policy language level 2":      2,
		"drossel v0.0.0-20270101120000-0123456789ab go1.27, frames 10 to 12, policy language level 999999": 0,
		"policy language level 99999999999999999999":                                                       0,
	} {
		if got, err := levelFor(version); got != want || (err == nil) != (want > 0) {
			t.Errorf("%q: %d, %v, want %d", version, got, err, want)
		}
	}
}
