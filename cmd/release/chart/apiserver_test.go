package chart

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// controlPlane is etcd, an API server and a controller manager on loopback.
type controlPlane struct {
	url, token, folder string
	client             *http.Client
}

func freePort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return fmt.Sprint(l.Addr().(*net.TCPAddr).Port)
}

func startControlPlane(t *testing.T) *controlPlane {
	t.Helper()
	for _, name := range []string{"kube-apiserver", "kube-controller-manager", "helm", "etcd"} {
		machine.Program(t, name)
	}
	port, etcd, etcdPeer := freePort(t), "http://127.0.0.1:"+freePort(t), "http://127.0.0.1:"+freePort(t)
	c := &controlPlane{url: "https://127.0.0.1:" + port, token: rand.Text(), folder: t.TempDir()}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	write(t, c.folder, map[string][]byte{
		"signing.key": pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}),
		"tokens.csv":  []byte(c.token + ",admin,admin,system:masters\n"),
		"kubeconfig": fmt.Appendf(nil, `{apiVersion: v1, kind: Config, current-context: test,
  clusters: [{name: test, cluster: {server: %q, certificate-authority: certs/apiserver.crt}}],
  users: [{name: admin, user: {token: %s}}], contexts: [{name: test, context: {cluster: test, user: admin}}]}`,
			c.url, c.token),
	})
	c.start(t, "etcd", "--data-dir=etcd", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+etcdPeer, "--initial-advertise-peer-urls="+etcdPeer, "--initial-cluster=default="+etcdPeer)
	c.start(t, "kube-apiserver", "--etcd-servers="+etcd, "--bind-address=127.0.0.1", "--secure-port="+port,
		"--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--cert-dir=certs",
		"--token-auth-file=tokens.csv", "--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/24",
		"--service-account-issuer="+c.url, "--service-account-key-file=signing.key",
		"--service-account-signing-key-file=signing.key")
	await(t, "the API server", func() bool {
		roots := x509.NewCertPool()
		certificate, _ := os.ReadFile(filepath.Join(c.folder, "certs/apiserver.crt")) // it writes that at its start
		roots.AppendCertsFromPEM(certificate)
		c.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
		return c.try("GET", "/readyz", "", nil) == nil
	})
	c.start(t, "kube-controller-manager", "--kubeconfig=kubeconfig", "--secure-port=0", "--leader-elect=false",
		"--controllers=statefulset,deployment,replicaset,job,disruption,serviceaccount,garbagecollector")
	return c
}

func (c *controlPlane) command(t *testing.T, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Env = []string{"HOME=" + c.folder, "KUBECONFIG=" + filepath.Join(c.folder, "kubeconfig")} // and no other cluster
	machine.EndWithTests(cmd)
	return cmd
}

func (c *controlPlane) start(t *testing.T, name string, args ...string) {
	t.Helper()
	var log bytes.Buffer
	cmd := c.command(t, name, args...)
	cmd.Dir, cmd.Stderr = c.folder, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Wait() // the test's context has killed it
		if t.Failed() {
			t.Logf("%s:\n%s", name, log.Bytes()[max(0, log.Len()-1500):])
		}
	})
}

// try sends a request to the API server, and decodes the answer into out unless that is nil.
func (c *controlPlane) try(method, path, body string, out any) error {
	req, err := http.NewRequest(method, c.url+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Content-Type", "application/json")
	if method == "PATCH" {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	res, err := c.client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode >= 300 {
		return fmt.Errorf("%s %s: %s %s %v", method, path, res.Status, text, err)
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(text, out)
}

func (c *controlPlane) call(t *testing.T, method, path, body string, out any) {
	t.Helper()
	if err := c.try(method, path, body, out); err != nil {
		t.Fatal(err)
	}
}

// newNamespace creates a namespace that enforces the Pod Security Standard "restricted".
func (c *controlPlane) newNamespace(t *testing.T, name string) {
	t.Helper()
	c.call(t, "POST", "/api/v1/namespaces",
		fmt.Sprintf(`{"metadata": {"name": %q, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}`, name), nil)
}

// helm returns a Helm command for a namespace.
func (c *controlPlane) helm(t *testing.T, namespace string, args ...string) *exec.Cmd {
	return c.command(t, "helm", slices.Concat(args, []string{"--namespace", namespace})...)
}

func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for began, again := time.Now(), time.Tick(100*time.Millisecond); !holds(); <-again {
		if time.Since(began) > 2*patience {
			t.Fatalf("waited %v for %s", 2*patience, what)
		}
	}
}
