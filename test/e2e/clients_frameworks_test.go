package e2e

import (
	"os"
	"path/filepath"
	"testing"
)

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
