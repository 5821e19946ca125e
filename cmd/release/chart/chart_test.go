package chart

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	podsecurity "k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"
	"sigs.k8s.io/yaml"
)

// must renders values that are right.
func must(t *testing.T, values string) *release {
	t.Helper()
	r, err := render(t, values)
	if err != nil {
		t.Fatalf("%v, with\n%s", err, values)
	}
	return r
}

func every(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("testdata/every.yaml")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestObjectsAreConsistent checks that the objects of a release fit together in every deployment mode.
func TestObjectsAreConsistent(t *testing.T) {
	all := every(t)
	for name, values := range map[string]string{
		"StatefulSet": "", "Deployment": "kind: Deployment", "DaemonSet": "kind: DaemonSet",
		"every value": all, "every value of a Deployment": strings.Replace(all, "kind: StatefulSet", "kind: Deployment", 1),
	} {
		t.Run(name, func(t *testing.T) {
			r := must(t, values)
			whole(t, r)
		})
	}
}

// whole checks what must hold for any values.
func whole(t *testing.T, r *release) {
	t.Helper()
	pod := r.pod()
	c := pod.Spec.Containers[0]
	evaluator, err := policy.NewEvaluator(policy.DefaultChecks(), nil)
	if err != nil {
		t.Fatal(err)
	}
	restricted := podsecurity.LevelVersion{Level: podsecurity.LevelRestricted, Version: podsecurity.LatestVersion()}
	if got := policy.AggregateCheckResults(evaluator.EvaluatePod(restricted, &pod.ObjectMeta, &pod.Spec)); !got.Allowed {
		t.Errorf("the Pod Security Standard restricted refuses the pods: %s", got.ForbiddenDetail())
	}
	if job := r.hooks.Job; job != nil {
		hook := job.Spec.Template
		if got := policy.AggregateCheckResults(evaluator.EvaluatePod(restricted, &hook.ObjectMeta, &hook.Spec)); !got.Allowed {
			t.Errorf("the Pod Security Standard restricted refuses the Job: %s", got.ForbiddenDetail())
		}
		for _, s := range r.Service {
			if labels.SelectorFromSet(s.Spec.Selector).Matches(labels.Set(hook.Labels)) {
				t.Errorf("service %s selects the pod of the Job", s.Name)
			}
		}
	}
	ports := map[string]bool{}
	for _, p := range c.Ports {
		ports[p.Name] = true
	}
	for _, s := range r.Service {
		if !labels.SelectorFromSet(s.Spec.Selector).Matches(labels.Set(pod.Labels)) {
			t.Errorf("service %s selects %v, and pods have %v", s.Name, s.Spec.Selector, pod.Labels)
		}
		for _, p := range s.Spec.Ports {
			if !ports[p.TargetPort.StrVal] {
				t.Errorf("service %s leads to the port %s, which pods do not have", s.Name, p.TargetPort.StrVal)
			}
		}
	}
	seeds, found := "", false
	for _, arg := range c.Args {
		if seeds, found = strings.CutPrefix(arg, "--join=dns:///"); found {
			break
		}
	}
	service, hasNamespace := strings.CutSuffix(seeds, ".$(POD_NAMESPACE).svc:7946")
	if !hasNamespace {
		t.Errorf("seeds are %q, which a copy in another namespace has too", seeds)
	}
	if s := r.Service[service]; s == nil || !s.Spec.PublishNotReadyAddresses || s.Spec.ClusterIP != corev1.ClusterIPNone {
		t.Errorf("seeds are %q, want the headless service that also has nodes which are not ready", seeds)
	}
	volumes := map[string]bool{"data": r.StatefulSet != nil && len(r.StatefulSet.Spec.VolumeClaimTemplates) == 1}
	for _, v := range pod.Spec.Volumes {
		volumes[v.Name] = true
	}
	for _, m := range c.VolumeMounts {
		if !volumes[m.Name] || m.SubPath != "" {
			t.Errorf("mount %+v has no volume, or would not see changes", m)
		}
	}
	if r.ServiceAccount != nil && r.ServiceAccount.Name != pod.Spec.ServiceAccountName {
		t.Errorf("pods have the service account %s, want %s", pod.Spec.ServiceAccountName, r.ServiceAccount.Name)
	}
}

func TestStatefulSet(t *testing.T) {
	r := must(t, "")
	s := r.StatefulSet.Spec
	if *s.Replicas != 3 || r.Service[s.ServiceName] == nil || s.PodManagementPolicy != "Parallel" || s.VolumeClaimTemplates[0].Labels["helm.sh/chart"] != "" {
		t.Errorf("%+v", s)
	}
	pod := s.Template.Spec
	if *pod.TerminationGracePeriodSeconds != 140 || pod.Containers[0].Lifecycle.PreStop.Sleep.Seconds != 5 || !slices.Contains(pod.Containers[0].Args, "--drain-timeout=10s") {
		t.Errorf("a pod has %d s to end, want 5 until nobody asks, 120 to hand over, 10 to drain, and 5 to spare", *pod.TerminationGracePeriodSeconds)
	}
	if pod.Containers[0].Image != "drossel:0.1.0" || *pod.EnableServiceLinks {
		t.Errorf("%+v", pod)
	}
	if got := r.PodDisruptionBudget.Spec.MaxUnavailable.IntValue(); got != 1 {
		t.Errorf("%d nodes may be unavailable, want 1", got)
	}
	if got := *r.PodDisruptionBudget.Spec.UnhealthyPodEvictionPolicy; got != "AlwaysAllow" {
		t.Errorf("with %s, a pod that is not ready can block draining a machine", got)
	}
	between, callers := r.NetworkPolicy.Spec.Ingress[0], r.NetworkPolicy.Spec.Ingress[1]
	if len(between.From) != 1 || !labels.SelectorFromSet(between.From[0].PodSelector.MatchLabels).Matches(labels.Set(s.Template.Labels)) || callers.From != nil {
		t.Errorf("%+v", r.NetworkPolicy.Spec.Ingress)
	}
	if !strings.Contains(r.notes, "kubectl --namespace limits exec statefulset/drossel -- /drossel members") {
		t.Errorf("notes are\n%s", r.notes)
	}
}

// TestReplicas: whoever scales the nodes is not overruled.
func TestReplicas(t *testing.T) {
	for _, values := range []string{"autoscaling: {enabled: true}", "replicas: null"} {
		for _, kind := range []string{"StatefulSet", "Deployment"} {
			r := must(t, values+"\nkind: "+kind)
			if r.StatefulSet != nil && r.StatefulSet.Spec.Replicas != nil || r.Deployment != nil && r.Deployment.Spec.Replicas != nil {
				t.Errorf("%s, %s: the chart sets replicas", kind, values)
			}
			five := must(t, "replicas: 5\nkind: "+kind)
			var running metav1.Object = five.StatefulSet
			if kind == "Deployment" {
				running = five.Deployment
			}
			upgraded, err := texts(t, values+"\nkind: "+kind, running)
			if err != nil || !strings.Contains(upgraded["drossel/templates/nodes.yaml"], "\n  replicas: 5 ") {
				t.Errorf("%s, %s: an upgrade does not keep 5 replicas: %v", kind, values, err)
			}
			if a := r.HorizontalPodAutoscaler; strings.HasPrefix(values, "auto") && (a.Spec.ScaleTargetRef.Kind != kind || *a.Spec.MinReplicas != 3) {
				t.Errorf("%+v", a.Spec)
			}
		}
	}
	if r := must(t, "kind: DaemonSet"); r.PodDisruptionBudget != nil {
		t.Error("a DaemonSet has a disruption budget, which Kubernetes cannot compute")
	}
}

// TestKeys: the chart makes keys once, and takes those that it is given.
func TestKeys(t *testing.T) {
	first, second := must(t, "").Secret, must(t, "").Secret
	for _, name := range []string{"secret", "admin-token"} {
		if len(first.Data[name]) < 43 || string(first.Data[name]) == string(second.Data[name]) {
			t.Errorf("%s is %q, and in another release %q", name, first.Data[name], second.Data[name])
		}
	}
	if first.Annotations["helm.sh/resource-policy"] != "keep" {
		t.Error("helm uninstall removes the secret, without which disks can't be read")
	}
	upgraded, err := render(t, "", first, must(t, "").Service["drossel-nodes"])
	if err != nil {
		t.Fatal(err)
	}
	if !maps.EqualFunc(first.Data, upgraded.Secret.Data, slices.Equal) {
		t.Errorf("an upgrade has changed the keys from %q to %q", first.Data, upgraded.Secret.Data)
	}
	disk := new(corev1.PersistentVolumeClaim)
	disk.Name = "data-drossel-0"
	if _, err := render(t, "", disk); err == nil || !strings.Contains(err.Error(), "drossel-keys is missing") {
		t.Errorf("with a disk whose Secret was deleted: %v", err)
	}
	if _, err := render(t, "", disk, first); err != nil {
		t.Error(err)
	}
	given := must(t, "clusterSecret: {existingSecret: a, key: b}\nadminToken: {existingSecret: c}")
	from := given.pod().Spec.Volumes[0].Projected.Sources
	if given.Secret != nil || from[0].Secret.Name != "a" || from[0].Secret.Items[0].Key != "b" || from[1].Secret.Name != "c" || from[1].Secret.Items[0].Key != "admin-token" {
		t.Errorf("%+v, and a Secret %+v", from, given.Secret)
	}
}

// TestPolicies: a text arrives as it is, and values mean the same.
func TestPolicies(t *testing.T) {
	const text = "version: 1 # of this \"language\"\r\npolicies: {api: {key: [user], limits: [{quota: 1000000/day}]}} # <ä>\n"
	values, err := yaml.Marshal(map[string]string{"policies": text})
	if err != nil {
		t.Fatal(err)
	}
	if got := must(t, string(values)).ConfigMap.Data["policies.yaml"]; got != text {
		t.Errorf("the text is %q, want %q", got, text)
	}
	got := must(t, "policies: {version: 1, policies: {api: {key: [user], limits: [{rate: 1000000}]}}}").ConfigMap.Data["policies.yaml"]
	if want := "policies:\n  api:\n    key:\n    - user\n    limits:\n    - rate: 1000000\nversion: 1"; got != want {
		t.Errorf("the values are\n%s\nwant\n%s", got, want)
	}
}

func TestMemory(t *testing.T) {
	for values, want := range map[string][2]string{ // the request and the limit
		"":                                     {"1Gi", "1Gi"},
		"resources: null":                      {"1Gi", "1Gi"},
		"resources: {limits: {memory: 512Mi}}": {"512Mi", "512Mi"},
		"resources: {requests: {memory: 2Gi}}": {"2Gi", "2Gi"},
		"resources: {requests: {memory: 2Gi}, limits: {memory: 3Gi}}": {"2Gi", "3Gi"},
		"tableBytes: 268435456": {"1209Mi", "0"},
	} {
		c := must(t, values).pod().Spec.Containers[0]
		if got := [2]string{c.Resources.Requests.Memory().String(), c.Resources.Limits.Memory().String()}; got != want {
			t.Errorf("%s: %q, want %q", values, got, want)
		}
		if fixed := strings.Contains(strings.Join(c.Args, " "), "--table-bytes"); fixed != strings.HasPrefix(values, "table") {
			t.Errorf("%s: the arguments are %q", values, c.Args)
		}
	}
}

func TestZone(t *testing.T) {
	for values, want := range map[string]string{
		"":                                      "metadata.labels['topology.kubernetes.io/zone']",
		"zone: eu-1a":                           "eu-1a",
		"zoneFromNode: false":                   "",
		"env: [{name: DROSSEL_ZONE, value: b}]": "b",
	} {
		c, got := must(t, values).pod().Spec.Containers[0], ""
		for _, arg := range c.Args {
			if zone, found := strings.CutPrefix(arg, "--zone="); found {
				got += zone
			}
		}
		for _, v := range c.Env {
			if v.Name != "DROSSEL_ZONE" {
				continue
			}
			if got += v.Value; v.ValueFrom != nil {
				got += v.ValueFrom.FieldRef.FieldPath
			}
		}
		if got != want {
			t.Errorf("%s: the zone is %q, want %q", values, got, want)
		}
	}
}

// TestValidation: an upgrade validates the policies unless they and the image are unchanged.
func TestValidation(t *testing.T) {
	const good = "policies: {version: 1, policies: {api: {key: [user], limits: [{rate: 10/min}]}}}\n"
	running := must(t, good)
	if _, err := render(t, "", running.StatefulSet); err == nil || !strings.Contains(err.Error(), "turn off the limits") {
		t.Errorf("an upgrade that omits the policies: %v", err)
	}
	strict := strings.Replace(good, "key:", "consistency: strict, key:", 1)
	if _, err := render(t, strict); err == nil || !strings.Contains(err.Error(), "needs Redis") {
		t.Errorf("a strict policy without Redis: %v", err)
	}
	must(t, strict+"extraArgs: ['--redis=redis://redis:6379']")
	for values, want := range map[string]int{ // the Job's exit code, or -1 without a Job
		"validatePolicies: false":                                      -1,
		good + "replicas: 5":                                           -1,
		good + "image: {tag: newer}":                                   0,
		strings.Replace(good, "10/min", "20/min", 1):                   0,
		strings.Replace(good, "limits", "limts", 1):                    1,
		strings.Replace(good, "api:", "public:", 1):                    1,
		strings.Replace(good, "api: {", "public: {formerly: api, ", 1): 0,
		"policies: {version: 1, policies: {}}":                         0,
		"policies: 'version: [1'":                                      1,
		"policiesFrom: {configMap: drossel-policies}":                  0,
		"policiesFrom: {configMap: missing}":                           -1,
	} {
		r, err := render(t, values, running.StatefulSet, running.ConfigMap)
		if err != nil {
			t.Fatal(err)
		}
		out, code := "", -1
		if job := r.hooks.Job; job != nil {
			pod, folder := job.Spec.Template.Spec, t.TempDir()
			for _, volume := range pod.Volumes {
				for _, m := range []*corev1.ConfigMap{r.hooks.ConfigMap, running.ConfigMap} {
					if m != nil && m.Name == volume.ConfigMap.Name {
						write(t, folder, map[string][]byte{volume.Name + "/policies.yaml": []byte(m.Data["policies.yaml"])})
					}
				}
			}
			args := pod.Containers[0].Args
			for i := range args {
				args[i] = strings.Replace(args[i], "/etc/drossel", folder, 1)
			}
			out, code = run(t, args...)
		}
		if code != want {
			t.Errorf("%s: exit code %d, want %d\n%s", values, code, want, out)
		}
	}
}

func TestUpgradeKeepsItsKind(t *testing.T) {
	for from, running := range map[string]metav1.Object{
		"StatefulSet": must(t, "").StatefulSet,
		"Deployment":  must(t, "kind: Deployment").Deployment,
		"DaemonSet":   must(t, "kind: DaemonSet").DaemonSet,
	} {
		for _, to := range []string{"StatefulSet", "Deployment", "DaemonSet"} {
			_, err := render(t, "kind: "+to, running)
			if isRefused := err != nil && strings.Contains(err.Error(), "--set kind="+from); isRefused != (from != to) {
				t.Errorf("from %s to %s: %v", from, to, err)
			}
		}
	}
}

func TestRefused(t *testing.T) {
	for values, want := range map[string]string{
		"replcas: 3":                     "additional properties 'replcas' not allowed",
		"kind: Statefulset":              "at '/kind': value must be one of 'StatefulSet', 'Deployment', 'DaemonSet'",
		"replicas: three":                "at '/replicas': got string",
		"tableBytes: 1Gi":                "at '/tableBytes': got string, want null or integer",
		"tableBytes: 4096":               "at '/tableBytes': minimum",
		"persistence: {size: 10 GB}":     "at '/persistence/size'",
		"extraArgs: --log-json":          "at '/extraArgs': got string, want array",
		"noTokenFor: [admin]":            "value must be one of 'check', 'read'",
		"service: {spec: {ports: []}}":   "at '/service/spec/ports'",
		"labels: {a: 1}":                 "at '/labels/a': got number, want string",
		"podAnnotations: {scrape: true}": "at '/podAnnotations/scrape': got boolean, want string",

		"llmProxy: {upstreams: [{name: a, url: 'https://key@provider.test'}]}": "at '/llmProxy/upstreams/0/url'",

		"policies: {exempt: [{id: 1234567890123456789}]}":  "rounded a long number",
		"{kind: DaemonSet, autoscaling: {enabled: true}}":  "a DaemonSet has one node on each machine",
		"autoscaling: {enabled: true, maxReplicas: 2}":     "minReplicas is more than maxReplicas",
		"{policies: a, policiesFrom: {configMap: limits}}": "want one of them",
		"metrics: {annotations: true}":                     "Set noTokenFor to [read]",
		"metrics: {serviceMonitor: {enabled: true}}":       "metrics.serviceMonitor.tokenSecret.name",
	} {
		if _, err := render(t, values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", values, err, want)
		}
	}
}

// more are values that those of testdata/every.yaml hide.
var more = []string{
	"{kind: Deployment, replicas: 4, serviceAccount: {create: false}, networkPolicy: {enabled: false}, podDisruptionBudget: {enabled: false}}",
	"{policies: a, validatePolicies: false, zoneFromNode: false}",
	"{image: {digest: 'sha256:" + strings.Repeat("ab", 32) + "'}, persistence: {enabled: false}, policiesFrom: {configMap: limits, key: limits.yaml}}",
	"maintenance: [3]",
}

// passed are values that Kubernetes gets as they are.
var passed = []string{"podSecurityContext", "securityContext", "resources"}

// TestEveryValue: each value changes something. To see that, one after the other gets its default back.
func TestEveryValue(t *testing.T) {
	defaults, err := os.ReadFile("values.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var tree map[string]any
	if err := yaml.Unmarshal(defaults, &tree); err != nil {
		t.Fatal(err)
	}
	some := &corev1.Secret{Data: map[string][]byte{"secret": []byte("s"), "admin-token": []byte("t")}} // else it is another each time
	some.Name = "drossel-keys"
	bases := map[string]map[string]string{}
	for _, values := range append(more, every(t), withMonitoring) {
		if bases[values], err = texts(t, values, some); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range leaves(tree, nil) {
		counts := slices.ContainsFunc(slices.Collect(maps.Keys(bases)), func(values string) bool {
			less, given := without(t, values, path)
			if !given {
				return false
			}
			got, err := texts(t, less, some)
			return err != nil || !maps.Equal(got, bases[values])
		})
		if !counts {
			t.Errorf("%s changes nothing, or is not in testdata/every.yaml", strings.Join(path, "."))
		}
	}
}

// leaves returns the paths of all values in a tree.
func leaves(tree map[string]any, at []string) (paths [][]string) {
	for _, name := range slices.Sorted(maps.Keys(tree)) {
		path := append(slices.Clone(at), name)
		if below, ok := tree[name].(map[string]any); ok && len(below) > 0 && !slices.Contains(passed, name) {
			paths = append(paths, leaves(below, path)...)
		} else {
			paths = append(paths, path)
		}
	}
	return paths
}

// without returns values without one of them, and whether it was there.
func without(t *testing.T, values string, path []string) (less string, given bool) {
	t.Helper()
	var tree map[string]any
	if err := yaml.Unmarshal([]byte(values), &tree); err != nil {
		t.Fatal(err)
	}
	at := tree
	for _, name := range path[:len(path)-1] {
		if at, given = at[name].(map[string]any); !given {
			return "", false
		}
	}
	last := path[len(path)-1]
	if _, given = at[last]; !given {
		return "", false
	}
	delete(at, last)
	text, err := yaml.Marshal(tree)
	if err != nil {
		t.Fatal(err)
	}
	return string(text), true
}
