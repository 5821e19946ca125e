package chart

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drossel-dev/drossel/test/machine"
)

// A kubelet stands in for the scheduler, the kubelet and the DNS of one namespace. It runs each pod as a
// local process with its own loopback address, and reports the result of its readiness probe.
type kubelet struct {
	*controlPlane
	t         *testing.T
	namespace string
	api       string // the path of the namespace
	root      string // holds the volumes, by the name of their pod
	ips       map[string]string
	pods      []corev1.Pod // as of the last sync
	running   map[types.UID]*container
}

type container struct {
	*exec.Cmd
	output bytes.Buffer // read it only after the process has ended
	ended  chan struct{}
	ending bool // it was sent a signal
}

var addressesUsed = 10 // lower numbers belong to other tests

func newKubelet(t *testing.T, c *controlPlane, namespace string) *kubelet {
	c.newNamespace(t, namespace)
	return &kubelet{
		controlPlane: c, t: t, namespace: namespace, api: "/api/v1/namespaces/" + namespace, root: t.TempDir(),
		ips: map[string]string{}, running: map[types.UID]*container{},
	}
}

func (k *kubelet) ip(pod string) string {
	if k.ips[pod] == "" {
		addressesUsed++
		k.ips[pod] = address(k.t, addressesUsed)
	}
	return k.ips[pod]
}

// await runs the pods until a condition holds.
func (k *kubelet) await(what string, holds func() bool) {
	k.t.Helper()
	await(k.t, what, func() bool {
		var list corev1.PodList
		k.call(k.t, "GET", k.api+"/pods", "", &list)
		k.pods = list.Items
		for _, pod := range k.pods {
			k.sync(pod)
		}
		return holds()
	})
}

// sync moves a pod one step on. Its requests fail if the pod has just been deleted, so the next
// call repeats them if necessary.
func (k *kubelet) sync(pod corev1.Pod) {
	path, c := k.api+"/pods/"+pod.Name, k.running[pod.UID]
	report := func(phase corev1.PodPhase, ready bool) {
		if phase != pod.Status.Phase || ready != isReady(pod) {
			k.try("PATCH", path+"/status", fmt.Sprintf(
				`{"metadata": {"uid": %q}, "status": {"phase": %q, "conditions": [{"type": "Ready", "status": %q}]}}`,
				pod.UID, phase, map[bool]string{true: "True", false: "False"}[ready]), nil)
		}
	}
	switch {
	case pod.Spec.NodeName == "":
		k.try("POST", path+"/binding", fmt.Sprintf(`{"metadata": {"name": %q}, "target": {"name": "machine"}}`, pod.Name), nil)
	case pod.DeletionTimestamp != nil && (c == nil || c.hasEnded()):
		k.try("DELETE", path, fmt.Sprintf(`{"gracePeriodSeconds": 0, "preconditions": {"uid": %q}}`, pod.UID), nil)
	case pod.DeletionTimestamp != nil:
		if !c.ending {
			c.ending = true
			c.Process.Signal(syscall.SIGTERM)
		}
	case c == nil || c.ending && c.hasEnded():
		report(corev1.PodRunning, false)
		k.mount(pod)
		k.launch(pod)
	case pod.Spec.RestartPolicy == corev1.RestartPolicyNever:
		if c.hasEnded() {
			report(map[bool]corev1.PodPhase{true: corev1.PodSucceeded, false: corev1.PodFailed}[c.ProcessState.Success()], false)
		}
	case c.refusesSecret(): // a restart would end the same way
		report(corev1.PodRunning, false)
	case c.hasEnded():
		k.t.Fatalf("%s has ended by itself: %v", pod.Name, c.ProcessState)
	default:
		k.mount(pod)
		report(corev1.PodRunning, k.probe(pod.Name, pod.Spec.Containers[0].ReadinessProbe.HTTPGet.Path))
	}
}

// refusesSecret reports whether the node has exited because its data belongs to another secret.
func (c *container) refusesSecret() bool {
	return c.hasEnded() && bytes.Contains(c.output.Bytes(), []byte("has data of a cluster with another secret"))
}

func (k *kubelet) probe(pod, path string) bool {
	res, err := http.Get("http://" + k.ip(pod) + ":7080" + path)
	if err != nil {
		return false
	}
	res.Body.Close()
	return res.StatusCode == http.StatusOK
}

// mount writes the pod's Secrets and ConfigMaps into files, if they have changed.
func (k *kubelet) mount(pod corev1.Pod) {
	put := func(volume string, item corev1.KeyToPath, text []byte) {
		name := filepath.Join(k.root, pod.Name, volume, item.Path)
		if old, err := os.ReadFile(name); err != nil || !bytes.Equal(old, text) {
			write(k.t, filepath.Dir(name), map[string][]byte{"next": text})
			if err := os.Rename(filepath.Join(filepath.Dir(name), "next"), name); err != nil {
				k.t.Fatal(err)
			}
		}
	}
	for _, v := range pod.Spec.Volumes {
		if v.ConfigMap != nil {
			var m corev1.ConfigMap
			k.call(k.t, "GET", k.api+"/configmaps/"+v.ConfigMap.Name, "", &m)
			put(v.Name, v.ConfigMap.Items[0], []byte(m.Data[v.ConfigMap.Items[0].Key]))
		} else if v.Projected != nil {
			for _, source := range v.Projected.Sources {
				var s corev1.Secret
				k.call(k.t, "GET", k.api+"/secrets/"+source.Secret.Name, "", &s)
				put(v.Name, source.Secret.Items[0], s.Data[source.Secret.Items[0].Key])
			}
		}
	}
}

func (k *kubelet) launch(pod corev1.Pod) {
	var seeds, args []string
	for _, other := range k.nodes() {
		seeds = append(seeds, k.ip(other.Name)+":7946")
	}
	ip, folder := k.ip(pod.Name), filepath.Join(k.root, pod.Name)
	local := strings.NewReplacer("$(POD_NAME)", pod.Name, "$(POD_IP)", ip, "=:", "="+ip+":", "/etc/drossel", folder,
		"/var/lib/drossel", folder+"/data", "dns:///drossel-nodes:7946", strings.Join(seeds, ","))
	for _, arg := range pod.Spec.Containers[0].Args {
		args = append(args, local.Replace(arg))
	}
	c := &container{Cmd: command(k.t, args...), ended: make(chan struct{})}
	c.Stdout, c.Stderr = &c.output, &c.output
	machine.EndWithTests(c.Cmd)
	if err := c.Start(); err != nil {
		k.t.Fatal(err)
	}
	go func() {
		c.Wait()
		close(c.ended)
	}()
	k.running[pod.UID] = c
	k.t.Cleanup(func() {
		<-c.ended // the test's context has killed it
		if k.t.Failed() {
			k.t.Logf("%s:\n%s", pod.Name, c.output.Bytes()[max(0, c.output.Len()-1500):])
		}
	})
}

// nodes returns the pods that are not those of a Job.
func (k *kubelet) nodes() (pods []corev1.Pod) {
	for _, pod := range k.pods {
		if pod.Spec.RestartPolicy != corev1.RestartPolicyNever {
			pods = append(pods, pod)
		}
	}
	return pods
}

// killAll kills every node at once, as a power failure does. The next sync restarts them.
func (k *kubelet) killAll() {
	for _, pod := range k.nodes() {
		c := k.running[pod.UID]
		c.ending = true
		c.Process.Kill()
		<-c.ended
	}
	k.await("the restart", func() bool { return true })
}

func (c *container) hasEnded() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}

func isReady(pod corev1.Pod) bool {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady {
			return c.Status == corev1.ConditionTrue
		}
	}
	return false
}
