package accesscmd

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
)

const apiKeyPolicies = "{version: 1, api_keys: {}, policies: {api: {key: [user], limits: [{rate: 1000/s}]}}}"

// A column that restricts a key is obeyed, or else the import fails and says why.
func TestAPIKeyImportLeavesNoKeyValidSilently(t *testing.T) {
	run := drossel.LiveNode(t, apiKeyPolicies)
	for cell, c := range map[string]struct {
		code, check int // the exit codes of the import, and of a check with the key
		says        string
	}{
		"revoke=1":                       {0, 1, "1 key is revoked"},
		"revoke=X":                       {0, 1, "1 key is revoked"},
		"Revoked=TRUE":                   {0, 1, "1 key is revoked"},
		"enabled=false":                  {0, 1, "1 key is revoked"},
		"active=0":                       {0, 1, "1 key is revoked"},
		"expires_at=2020-01-01":          {0, 1, "the expiry is in the past"},
		"Valid until=2020-01-01 8:00":    {0, 1, "the expiry is in the past"},
		`FROM="192.0.2.0/24,2001:db8::"`: {0, 1, "1 key is set"},
		"revoke=0":                       {0, 0, "1 line changed nothing"},
		"enabled=yes":                    {0, 0, "1 line changed nothing"},
		"note=revoked":                   {0, 0, `ignored column "note"`},
		"revoke=maybe":                   {1, 0, `line 2: revoke is "maybe"`},
		"enabled=":                       {1, 0, "enabled is empty"},
		"expires_at=01/02/2020":          {1, 0, "with the year first"},
		"revoked_at=2020-01-01":          {1, 0, `did you mean "revoke"`},
		"status=revoked":                 {1, 0, `did you mean "enabled"`},
		"allowed_ips=192.0.2.1":          {1, 0, `did you mean "addresses"`},
		"not_revoked=false":              {1, 0, `did you mean "enabled"`},
		"not_enabled=true":               {1, 0, `did you mean "revoke"`},
		"ttl=60":                         {1, 0, `did you mean "expires_at"`},
		"adresses=192.0.2.1":             {1, 0, `did you mean "addresses"`},
	} {
		hash := policy.HashKey(cell).String()
		run("api-key set "+hash+" --user ann", 0)
		column, value, _ := strings.Cut(cell, "=")
		commandtest.WriteFile(t, "keys.csv", "hash,user,"+column+"\n"+hash+",ann,"+value+"\n")
		run("api-key import keys.csv", c.code, c.says)
		if got := drossel.Run(t, "", "check", "--attr", "api_key="+cell, "--attr", "ip=203.0.113.7"); got.Code != c.check {
			t.Errorf("%s: the check has the exit code %d, want %d: %+v", cell, got.Code, c.check, got)
		}
	}
}

// Release 0.4 documented that it ignores these columns.
func TestAPIKeyImportAcceptsFormerlyIgnoredColumns(t *testing.T) {
	run := drossel.LiveNode(t, apiKeyPolicies)
	hash := policy.HashKey("key").String()
	run("api-key set "+hash+" --tenant acme --tier gold", 0)
	for columns, cells := range map[string]string{
		"customer": "Acme Inc.", "plan": "Gold yearly", "customer,customer_id": "Acme,17", "name,key_name": "Ann,CI", "game": "chess",
	} {
		commandtest.WriteFile(t, "keys.csv", columns+",hash,tenant,tier\n"+cells+","+hash+",acme,gold\n")
		run("api-key import keys.csv", 0, "1 line changed nothing")
	}
}

func TestAPIKeyImportExplainsBadFiles(t *testing.T) {
	run := drossel.LiveNode(t, apiKeyPolicies)
	hash := policy.HashKey("key").String()
	for text, want := range map[string]string{
		"hash;user\r\nHASH;M\xfcller\r\n":               "line 2: user is not UTF-8",
		"hash,user\nHASH,ann\u200b\n":                   "invisible character U+200B",
		"hash,user\nHASH,Smith, Ann\n":                  "3 values, want 2",
		"hash,user,expires_at\nHASH,ann\n":              "2 values, want 3: expires_at is missing",
		"hash,user,User\nHASH,ann,bob\n":                "appears twice",
		"hash,user,revoke,revoked\nHASH,ann,,1\n":       "mean the same",
		"key,user\nsecret-key,ann\n":                    "no column hash",
		"hash,user\nsecret-key,ann\n":                   "want the SHA-256",
		"hash,user,revoke\nHASH,ann,\nHASH,ann,true\n":  "line 3 has the same hash",
		"PK\x03\x04hash,user\n":                         "spreadsheet workbook",
		"hash,user,tenant\nHASH,\"ann,x\nHASH,bob\",\n": "is a closing quote missing?",
	} {
		commandtest.WriteFile(t, "keys.csv", strings.ReplaceAll(text, "HASH", hash))
		if got := run("api-key import keys.csv", 1, want); strings.Contains(got.Stderr, "secret-key") {
			t.Errorf("the message has the key: %s", got.Stderr)
		}
		run("api-key get "+hash, 1)
	}
}

func TestAPIKeyImportDryRun(t *testing.T) {
	run := drossel.LiveNode(t, apiKeyPolicies)
	a, b, c := policy.HashKey("a").String(), policy.HashKey("b").String(), policy.HashKey("c").String()
	const header = "hash,user,from,expires_at,revoke\n"
	lineA := strings.ToUpper(a) + ",Jose\u0301,192.0.2.1,2200-01-01,\n"
	commandtest.WriteFile(t, "keys.csv", header+lineA+lineA+b+",bob,,,\n")
	run("api-key import keys.csv", 0, "2 keys are set", "line 3: duplicate", "normalized to NFC")
	commandtest.WriteFile(t, "keys.csv", header+lineA+b+",bob,,,true\n"+c+",eve,,,\n")
	run("api-key import keys.csv --dry-run", 0, "1 new, 1 changed, 1 unchanged, 0 refused", "line 3: removed: ")
	run("api-key get "+a, 0, "Jos\u00e9")
	run("api-key get "+b, 0)
	run("api-key get "+c, 1)
}

func TestAPIKeyImportReadsNameCustomerAndPlan(t *testing.T) {
	for _, attribute := range []string{"tenant", "user"} {
		run := drossel.LiveNode(t, strings.Replace(apiKeyPolicies, "api_keys",
			"customers: {attribute: "+attribute+"}, api_keys", 1))
		hash := policy.HashKey("key").String()
		commandtest.WriteFile(t, "keys.csv", "Hash;Name;Customer;Plan\r\n"+hash+";production;acme;pro\r\n")
		run("api-key import keys.csv", 0, "1 key is set")
		run("api-key get --json "+hash, 0, `"`+attribute+`":"acme"`, `"tier":"pro"`, `"name":"production"`)
		for name, want := range map[string]string{"": "1 unchanged", "production": "1 unchanged", "staging": "1 changed"} {
			commandtest.WriteFile(t, "keys.csv", "hash,name,customer,plan\n"+hash+","+name+",acme,pro\n")
			run("api-key import keys.csv --dry-run", 0, want)
		}
	}
}

func TestAPIKeyImportReadsNonBreakingSpaceInName(t *testing.T) {
	run, hash := drossel.LiveNode(t, apiKeyPolicies), policy.HashKey("key").String()
	commandtest.WriteFile(t, "keys.csv", "hash,name,user\n"+hash+",CI\u00a0key\u202f2,ann\n")
	run("api-key import keys.csv", 0, "1 key is set")
	run("api-key get --json "+hash, 0, `"name":"CI key 2"`)
}

func TestAPIKeyImportDryRunKnowsListedKeys(t *testing.T) {
	hash := policy.HashKey("key").String()
	run := drossel.LiveNode(t, strings.Replace(apiKeyPolicies, "{}", "{keys: [{hash: "+hash+", user: ann}]}", 1))
	for i, cells := range []string{",ann,", ",bob,", ",ann,true"} {
		code := min(i, 1)
		commandtest.WriteFile(t, "keys.csv", "hash,user,revoke\n"+hash+cells+"\n")
		run("api-key import keys.csv --dry-run", code)
		run("api-key import keys.csv", code)
	}
}

func TestAPIKeyHashReadsWindowsFiles(t *testing.T) {
	for _, text := range []string{"\ufeffkey\r\n", "\rkey\r \r", "\xff\xfek\x00e\x00y\x00\r\x00\n\x00"} {
		if got := drossel.Run(t, text, "api-key", "hash"); got.Stdout != policy.HashKey("key").String()+"\n" {
			t.Errorf("%q: %+v", text, got)
		}
	}
	for text, want := range map[string]string{"k\xfcy": "not UTF-8", "key\u200b": "U+200B"} {
		if got := drossel.Run(t, text, "api-key", "hash"); got.Code != 1 || !strings.Contains(got.Stderr, want) {
			t.Errorf("%q: %+v, want %q", text, got, want)
		}
	}
}
