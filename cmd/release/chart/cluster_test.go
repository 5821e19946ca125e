package chart

import (
	"flag"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

var realCluster = flag.Bool("cluster", false, "install and upgrade the chart on a real Kubernetes API server")

// TestRealCluster uses Helm on a real control plane, with real nodes as its pods.
func TestRealCluster(t *testing.T) {
	if !*realCluster {
		t.Skip("run with -cluster")
	}
	c := startControlPlane(t)
	program(t)
	t.Run("upgrades", func(t *testing.T) { testUpgrades(t, newKubelet(t, c, "upgrades")) })
	t.Run("one replica", func(t *testing.T) {
		k := newKubelet(t, c, "single")
		k.mustHelm("install", "drossel", ".", "--set", "replicas=1", quota("quota", 10))
		k.awaitReady(1)
		k.killAll()
		k.awaitReady(1)
		k.wantAdmitted("ann", 10)
	})
	t.Run("from the previous release", func(t *testing.T) {
		k, old := newKubelet(t, c, "previous"), t.TempDir()
		unpack := exec.CommandContext(t.Context(), "sh", "-c", `git archive f577c682 . | tar -xC "$0"`, old)
		if out, err := unpack.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		k.mustHelm("install", "drossel", old, quota("quota", 10))
		k.awaitReady(3)
		k.wantAdmitted("ann", 10)
		k.mustHelm("upgrade", "drossel", ".", "--reuse-values")
		k.mustHelm("upgrade", "drossel", ".", quota("quota", 10))
		k.awaitReady(3)
		k.wantAdmitted("ann", 0)
	})
	t.Run("other forms", func(t *testing.T) { // the API server accepts them; no pod runs
		for i, args := range [][]string{
			{"--set", "kind=Deployment"}, {"--set", "kind=DaemonSet"},
			{"--values", "testdata/every.yaml", "--set", "metrics.serviceMonitor.enabled=false,service.spec=null"},
		} {
			namespace := fmt.Sprint("form-", i)
			c.newNamespace(t, namespace)
			for _, verb := range []string{"install", "upgrade"} {
				if out, err := c.helm(t, namespace, append([]string{verb, "drossel", "."}, args...)...).CombinedOutput(); err != nil {
					t.Errorf("helm %s %q: %v\n%s", verb, args, err, out)
				}
			}
		}
	})
}

func testUpgrades(t *testing.T, k *kubelet) {
	upgrade := []string{"upgrade", "drossel", ".", "--reuse-values"}
	k.mustHelm("install", "drossel", ".", quota("quota", 10))
	k.awaitReady(3)
	k.wantAdmitted("ann", 10)

	t.Log("a typo fails the upgrade, and changes nothing")
	out, err := k.runHelm(append(upgrade, quota("qouta", 20))...)
	var policies corev1.ConfigMap
	k.call(t, "GET", k.api+"/configmaps/drossel-policies", "", &policies)
	if err == nil || !strings.Contains(out, "drossel-validate") || strings.Contains(policies.Data["policies.yaml"], "qouta") {
		t.Fatalf("%v: %s\nand the pods have %s", err, out, policies.Data)
	}

	t.Log("a good rollout keeps the counts")
	k.mustHelm(append(upgrade, quota("quota", 15), "--set", "zone=a")...)
	k.awaitReady(3)
	k.wantAdmitted("ann", 5)

	t.Log("a rollout with another secret stops at its first pod")
	k.call(t, "POST", k.api+"/secrets", `{"metadata": {"name": "other"}, "stringData": {"secret": "sixteen bytes or more"}}`, nil)
	before := k.uids()
	k.mustHelm(append(upgrade, "--set", "clusterSecret.existingSecret=other")...)
	k.await("the first new pod", func() bool {
		uid := k.uids()["drossel-2"]
		return uid != before["drossel-2"] && k.running[uid] != nil && k.running[uid].refusesSecret()
	})
	before = k.uids()
	watched := time.Now()
	k.await("twice the join timeout", func() bool {
		if !maps.Equal(before, k.uids()) || isReady(k.nodes()[2]) {
			t.Fatalf("the rollout continues: %v, before %v", k.uids(), before)
		}
		return time.Since(watched) > 20*time.Second
	})
	k.wantAdmitted("bob", 15)
	k.mustHelm("rollback", "drossel")
	k.awaitReady(3)

	t.Log("the whole cluster restarts with a typo that was not validated")
	k.mustHelm(append(upgrade, quota("qouta", 20), "--set", "validatePolicies=false")...)
	k.killAll()
	k.awaitReady(3)
	k.wantAdmitted("ann", 0)
	k.wantAdmitted("eve", 15)

	t.Log("autoscaling keeps the replicas, with either way of applying")
	for _, serverSide := range []string{"--server-side=true", "--server-side=false"} {
		k.mustHelm(append(upgrade, serverSide, "--set", "replicas=5,autoscaling.enabled=false")...)
		for range 2 {
			k.mustHelm(append(upgrade, serverSide, "--set", "replicas=3,autoscaling.enabled=true")...)
			k.awaitReady(5)
		}
	}
}

// quota returns a flag for Helm with one policy. field is "quota", or a typo.
func quota(field string, n int) string {
	return fmt.Sprintf("--set-literal=policies={version: 1, policies: {api: {key: [user], limits: [{%s: %d/year}]}}}", field, n)
}

// runHelm runs Helm, and the pods meanwhile.
func (k *kubelet) runHelm(args ...string) (string, error) {
	k.t.Helper()
	var out []byte
	done := make(chan error, 1)
	go func() {
		var err error
		out, err = k.helm(k.t, k.namespace, args...).CombinedOutput()
		done <- err
	}()
	k.await("helm "+args[0], func() bool { return len(done) > 0 })
	err := <-done
	return string(out), err
}

func (k *kubelet) mustHelm(args ...string) {
	k.t.Helper()
	if out, err := k.runHelm(args...); err != nil {
		k.t.Fatalf("helm %q: %v\n%s", args, err, out)
	}
}

func (k *kubelet) uids() map[string]types.UID {
	uids := map[string]types.UID{}
	for _, pod := range k.nodes() {
		uids[pod.Name] = pod.UID
	}
	return uids
}

// awaitReady waits until the rollout is complete, with n pods that are ready and form one cluster.
func (k *kubelet) awaitReady(n int) {
	k.t.Helper()
	k.await(fmt.Sprint(n, " ready pods"), func() bool {
		var set appsv1.StatefulSet
		k.call(k.t, "GET", "/apis/apps/v1/namespaces/"+k.namespace+"/statefulsets/drossel", "", &set)
		if int(*set.Spec.Replicas) != n {
			k.t.Fatalf("the StatefulSet has %d replicas, want %d", *set.Spec.Replicas, n)
		}
		ready := 0
		for _, pod := range k.nodes() {
			if isReady(pod) && pod.Labels[appsv1.StatefulSetRevisionLabel] == set.Status.UpdateRevision {
				ready++
			}
		}
		if set.Status.ObservedGeneration != set.Generation || ready != n {
			return false
		}
		_, code := k.drossel("drossel-0", "members")
		return code == 0
	})
}

// drossel runs a command as kubectl exec does.
func (k *kubelet) drossel(pod string, args ...string) (out string, code int) {
	return run(k.t, append(args, "--addr", k.ip(pod)+":7080", "--token-file", filepath.Join(k.root, pod, "keys/admin-token"))...)
}

// wantAdmitted spreads 30 checks of a key over the ready pods, as a Service does.
func (k *kubelet) wantAdmitted(key string, want int) {
	k.t.Helper()
	var ready []string
	for _, pod := range k.nodes() {
		if isReady(pod) {
			ready = append(ready, pod.Name)
		}
	}
	admitted := 0
	for i := range 30 {
		out, code := k.drossel(ready[i%len(ready)], "check", "api", key)
		if code > 1 {
			k.t.Fatal(out)
		}
		admitted += 1 - code
	}
	if admitted != want {
		k.t.Errorf("%d checks of %s were admitted, want %d", admitted, key, want)
	}
}
