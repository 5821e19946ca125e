package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

const goExamplesDir = "node/limit/examples"

// frameworks says where the web frameworks are installed. The zero value has the pinned versions.
type frameworks struct{ nodeDir, pythonEnv, goModule string }

func (f frameworks) node(t *testing.T, args ...string) *exec.Cmd {
	if f.nodeDir == "" {
		f.nodeDir = nodeClient(t)
	}
	return nodeTool(t, f.nodeDir, append([]string{"node"}, args...)...)
}

func (f frameworks) python(t *testing.T, args ...string) *exec.Cmd {
	cmd := pythonTool(t, args...)
	if f.pythonEnv != "" {
		cmd.Path = filepath.Join(f.pythonEnv, "bin", "python")
		cmd.Args[0] = cmd.Path
	}
	return cmd
}

// buildGo builds a program of the examples' module, with the tag that test/run uses for it.
func (f frameworks) buildGo(t *testing.T, pkg string) string {
	t.Helper()
	if f.goModule == "" {
		f.goModule = filepath.Join(repo(t), goExamplesDir)
	}
	program := filepath.Join(t.TempDir(), "program")
	runNodeTool(t, f.goModule, "go", "build", "-tags", "nomsgpack", "-buildvcs=false", "-ldflags=-s", "-o", program, pkg)
	return program
}

// TestNewestFrameworks runs both tables with the versions that a new user installs.
func TestNewestFrameworks(t *testing.T) {
	takesLong(t)
	f := frameworks{t.TempDir(), t.TempDir(), t.TempDir()}
	runNodeTool(t, f.nodeDir, "bash", "-ec", `tar -C "$0" -c package.json dist test | tar -x
		npm pkg delete devDependencies
		npm install --ignore-scripts --prefer-online express@latest fastify@latest hono@latest @hono/node-server@latest`,
		nodeClient(t))
	runNodeTool(t, f.pythonEnv, "bash", "-ec", "python3 -m venv . && bin/pip install -q httptools fastapi uvicorn flask django")
	if err := os.CopyFS(f.goModule, os.DirFS(filepath.Join(repo(t), goExamplesDir))); err != nil {
		t.Fatal(err)
	}
	runNodeTool(t, f.goModule, "bash", "-ec", `go mod edit -replace "github.com/drossel-dev/drossel=$0"
		go get github.com/go-chi/chi/v5@latest github.com/gin-gonic/gin@latest github.com/labstack/echo/v4@latest`, repo(t))
	t.Run("routes", f.runRouteTable)
	t.Run("integrations", func(t *testing.T) { f.runIntegrationTable(t, startPaidCluster) })
}
