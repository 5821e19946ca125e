package chart

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/authority"
)

// mounted makes the files that a pod has, and returns its arguments as Kubernetes passes them, for that folder.
func mounted(t *testing.T, r *release, folder, ip string) []string {
	t.Helper()
	certificate, key := authority.New(t, "ours").Issue(t, time.Now().Add(time.Hour))
	files := map[string][]byte{"keys/secret": []byte("sixteen bytes or more"), "keys/admin-token": []byte("drossel_abcdefghijklmnop"), "tls/tls.crt": certificate, "tls/tls.key": key}
	if r.Secret != nil {
		files["keys/secret"], files["keys/admin-token"] = r.Secret.Data["secret"], r.Secret.Data["admin-token"]
	}
	for _, source := range r.pod().Spec.Volumes[0].Projected.Sources[2:] { // the credentials of upstreams
		files["keys/"+source.Secret.Items[0].Path] = []byte("sk-of-" + source.Secret.Name + "-" + source.Secret.Items[0].Key)
	}
	write(t, folder, files)
	if r.ConfigMap != nil {
		publish(t, filepath.Join(folder, "policies"), "1", r)
	}
	inPod := strings.NewReplacer("$(POD_NAME)", "drossel-0", "$(POD_NAMESPACE)", "limits", "$(POD_IP)", ip,
		"/etc/drossel", folder, "/var/lib/drossel", folder+"/data")
	var args []string
	for _, arg := range r.pod().Spec.Containers[0].Args {
		args = append(args, inPod.Replace(arg))
	}
	return args
}

// publish changes a mounted ConfigMap as the kubelet does: its files are links into a folder that is replaced as a whole.
func publish(t *testing.T, folder, version string, r *release) {
	t.Helper()
	write(t, filepath.Join(folder, ".."+version), map[string][]byte{"policies.yaml": []byte(r.ConfigMap.Data["policies.yaml"])})
	next, now, file := filepath.Join(folder, "..next"), filepath.Join(folder, "..data"), filepath.Join(folder, "policies.yaml")
	err := errors.Join(os.Symlink(".."+version, next), os.Rename(next, now))
	if _, missing := os.Lstat(file); missing != nil {
		err = errors.Join(err, os.Symlink("..data/policies.yaml", file))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestArguments: the daemon accepts what the chart passes to it, with IPv4 and IPv6.
func TestArguments(t *testing.T) {
	for name, values := range map[string]string{
		"StatefulSet": "", "Deployment": "kind: Deployment", "DaemonSet": "kind: DaemonSet", "least memory": "tableBytes: 16777216", "every value": every(t),
	} {
		for _, ip := range []string{"10.0.0.7", "fd00::7"} {
			t.Run(name+" "+ip, func(t *testing.T) { accepted(t, mounted(t, must(t, values), t.TempDir(), ip)) })
		}
	}
}

// TestPoliciesChange: a node that runs as in the chart applies changed policies without a restart.
func TestPoliciesChange(t *testing.T) {
	const values = "{tableBytes: 16777216, policies: {version: 1, policies: {NAME: {key: [user], limits: [{rate: 10/min}]}}}}"
	folder, at := t.TempDir(), address(t, 0)
	args := mounted(t, must(t, strings.Replace(values, "NAME", "first", 1)), folder, at)
	for i, arg := range args { // loopback only, and no name to look up
		args[i] = strings.NewReplacer("=:", "="+at+":", "dns:///drossel-nodes.limits.svc:", at+":").Replace(arg)
	}
	n := launch(t, args)
	n.ready(t)
	eventually(t, "check", "first", "ann", "--addr", at+":7080")
	if out, code := run(t, "check", "second", "ann", "--addr", at+":7080"); code != 2 {
		t.Errorf("exit code %d before there is such a policy, want 2\n%s", code, out)
	}
	publish(t, filepath.Join(folder, "policies"), "2", must(t, strings.Replace(values, "NAME", "second", 1)))
	eventually(t, "check", "second", "ann", "--addr", at+":7080")
	n.end(t)
}
