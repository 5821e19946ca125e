package policycmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
)

const lostQuota = `takes the name and the usage and overrides of the quota "api"`

var editedFiles = map[string]string{
	"old": withLimits("{quota: 5/day}"), "raised": withLimits("{quota: 9/day}"),
	"moved": withLimits("{rate: 9/s}, {quota: 5/day}"), "named": withLimits("{quota: 5/day, name: day}"),
	"bad": "version: 1\npolicies: [",
}

func withLimits(limits string) string {
	return "version: 1\npolicies:\n  api: {key: [user], limits: [" + limits + "]}\n"
}

func TestCommandsReportLosses(t *testing.T) {
	run := drossel.LiveNode(t, editedFiles["old"])
	commandtest.Chdir(t, editedFiles)
	run("policy diff old raised", cli.ExitYes, "+  api")
	run("policy diff old moved --json", cli.ExitNo, lostQuota, `"losses":["moved:3:`)
	run("policy diff old bad", cli.ExitNo, "bad:")
	run("policy diff missing old", cli.ExitUnknown)
	run("policy diff moved", cli.ExitNo, lostQuota)
	run("policy apply moved", cli.ExitYes, lostQuota)
	run("policy withdraw", cli.ExitYes, "write name: api-2 on the quota")

	run("check api ann", cli.ExitYes)
	run("policy apply moved --dry-run", cli.ExitYes, lostQuota)
	run("policy apply moved --force", cli.ExitNo, lostQuota, "--accept-loss")
	run("policy apply moved --accept-loss", cli.ExitYes, lostQuota)
	run("policy rollback", cli.ExitYes, "write name: api-2 on the quota")
	run("check api ann", cli.ExitYes, "3 of 5 left")
	run("policy apply named", cli.ExitNo, "is no longer enforced", "formerly: api", "discard: [api/api]")
}

func TestWithdrawalKeepsAPIKeys(t *testing.T) {
	run := drossel.LiveNode(t, editedFiles["old"])
	commandtest.Chdir(t, map[string]string{"keys": editedFiles["old"] + "api_keys: {required: true}\n"})
	run("policy apply keys", cli.ExitYes)
	run("policy withdraw", cli.ExitNo, "no longer verified", "discard: [api_keys]", "--accept-loss")
	run("policy withdraw --accept-loss", cli.ExitYes, "use their own policies")
}

func TestValidateComparesWithPreviousFile(t *testing.T) {
	run := drossel.LiveNode(t, "")
	commandtest.Chdir(t, map[string]string{
		"old": editedFiles["old"], "named": editedFiles["named"], "bad": editedFiles["bad"],
		"discarded": editedFiles["named"] + "discard: [api/api]\n", "removed": "{version: 1, policies: {}}",
	})
	run("policy validate named --previous old", cli.ExitNo, "formerly: api", `add "api/api" to discard`)
	run("policy validate discarded removed --previous old", cli.ExitYes)
	run("policy validate named --previous bad", cli.ExitYes, "not checked")
}

func TestScriptRestoresFormerFile(t *testing.T) {
	run := drossel.LiveNode(t, editedFiles["old"])
	commandtest.Chdir(t, editedFiles)
	run("check api ann --cost 3", cli.ExitYes)
	run("policy apply moved --accept-loss", cli.ExitYes, lostQuota)
	run("check api bob", cli.ExitYes)
	run("policy apply old", cli.ExitYes)
	run("check api ann", cli.ExitYes, "1 of 5 left")
	run("policy apply moved", cli.ExitNo, lostQuota)
}

func TestRefusalDoesNotBlameTheVersion(t *testing.T) {
	const start = "version: 1\npolicies:\n  api: {key: [user], limits: ["
	run := drossel.LiveNode(t, start+"{quota: 5/month, starts: 3}]}")
	commandtest.Chdir(t, map[string]string{"moved": start + "{rate: 1/s}, {quota: 5/month, starts: 3}]}"})
	run("check api ann", cli.ExitYes)
	if s := run("policy apply moved", cli.ExitNo, "--accept-loss"); strings.Contains(s.Stderr, "older version") {
		t.Error(s.Stderr)
	}
}

func TestOnlyLossesFailDiff(t *testing.T) {
	const file = "{version: 1, policies: {api: {when: {route: %s}, key: [user], limits: [{credits: %d}]}}}"
	files := map[string]string{
		"old": fmt.Sprintf(file, "/v1", 0), "trial": fmt.Sprintf(file, "/v1", 100), "v2": fmt.Sprintf(file, "/v2", 0),
	}
	run := drossel.LiveNode(t, files["old"])
	commandtest.Chdir(t, files)
	run("policy diff old trial", cli.ExitYes, "note: trial:1:", "gains 100")
	run("policy diff old trial --json", cli.ExitYes, `"notes":["trial:1:`)
	run("policy diff old v2", cli.ExitNo, "no longer counts or bills")
	run("check api ann", cli.ExitNo)
	run("policy apply trial", cli.ExitYes, "gains 100")
	run("check api ann", cli.ExitYes)
	run("policy rollback", cli.ExitYes)
	run("policy apply v2", cli.ExitYes, "no longer counts or bills")
}
