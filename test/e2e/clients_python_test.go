package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

func TestPythonClient(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	pythonEnv(t)
	t.Run("unit tests", func(t *testing.T) {
		t.Parallel()
		if out, err := pythonTool(t, "-m", "pytest", "-q", "-p", "no:cacheprovider").CombinedOutput(); err != nil {
			t.Fatalf("pytest: %v\n%s", err, out)
		}
	})
	t.Run("cases", func(t *testing.T) {
		t.Parallel()
		blocking := startDriver(t, pythonTool(t, "tests/driver.py", "sync"))
		async := startDriver(t, pythonTool(t, "tests/driver.py", "async"))
		c := newClientCluster(t, 3)
		c.lean = newLineCounter(t, c.nodes)
		for _, framework := range []string{"flask", "flask decorator", "django", "rest_framework", "rest_framework on ASGI"} {
			c.runMiddlewareCases(t, blocking, framework)
		}
		c.runMiddlewareCases(t, async, "fastapi")
		c.runMiddlewareCases(t, async, fastAPIDependency)
		c.runClientCases(t, map[string]driver{"sync": blocking, "async": async})
	})
}

// TestPythonQuickStart installs the package into an empty project, and follows the quick start there.
// It also runs a Flask app, and the example of the testing guide.
func TestPythonQuickStart(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	// There is no network, so pip finds the dependencies and the build backend in the test environment.
	// It takes PIP_NO_BUILD_ISOLATION for the value of its option "build isolation".
	setup := fmt.Sprintf(`PATH='%s/bin':$PATH
		PYTHONPATH=$(python3 -c 'import sysconfig; print(sysconfig.get_path("purelib"))')
		export PYTHONPATH PIP_NO_INDEX=1 PIP_NO_BUILD_ISOLATION=false PIP_QUIET=1
		`, pythonEnv(t))
	start := readQuickStart(t, "python.md")
	// On a busy machine, the client must not fail open.
	patiently := strings.NewReplacer(`:7080"]`, `:7080"], timeout=30`).Replace
	start.commands = patiently(start.commands)

	start.files["site_app.py"] = patiently(`
from drossel import Drossel
from drossel.wsgi import Limit
from flask import Flask

app = Flask(__name__)
app.wsgi_app = Limit(app.wsgi_app, Drossel(["http://127.0.0.1:7080"]), policy="api")
app.get("/")(lambda: "hello")
`)
	examples := blocksOf(t, "python", "cmd/drossel/docs/guides/testing.md")
	start.files["test_app.py"] = examples[0].text
	start.files["test_unlimited.py"] = examples[1].text + `
def test_unlimited():
    from app import app
    from fastapi.testclient import TestClient
    assert {TestClient(app).get("/").status_code for _ in range(9)} == {200}
`
	start.commands += `mv app.py.bak app.py
		.venv/bin/python -m pytest -q test_app.py test_unlimited.py
		echo '{version: 1, policies: {api: {key: [client], limits: [{rate: 3/min}]}}}' > limits.yaml
		drossel serve --policy limits.yaml 2> drossel.log &
		.venv/bin/python -m flask --app site_app run --port 8080 &> flask.log &
		until curl -sf 127.0.0.1:7080/readyz && : < /dev/tcp/127.0.0.1/8080; do sleep 0.05; done &> /dev/null
		for i in 1 2 3 4; do curl -s -o /dev/null -w 'flask %{http_code}\n' 127.0.0.1:8080; done
		ls .venv/lib/*/site-packages/drossel`
	start.output = append(start.output, "4 passed…", "flask 200", "flask 429", "py.typed")
	if line, ok := firstMissing(start.follow(t, setup), start.output); ok {
		t.Errorf("the commands do not print %q", line)
	}
}
