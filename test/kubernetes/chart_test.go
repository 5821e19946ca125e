package kubernetes

import (
	"fmt"
	"strings"

	"github.com/drossel-dev/drossel/test/release"
)

const (
	chartGuide = "kubernetes.md"

	// small lets many pods fit on one machine.
	small   = " --set image.tag=1.2.3,resources.requests.cpu=10m,resources.requests.memory=64Mi,resources.limits.memory=512Mi "
	install = "helm install drossel cmd/release/chart" + small
	upgrade = "helm upgrade drossel cmd/release/chart --reuse-values "
	inPod   = "kubectl exec statefulset/drossel -- /drossel "

	paidPolicies = `{version: 1, api_keys: {except: [api, prepaid]}, policies: {
  api: {key: [user], limits: [{quota: 100/year}], usage: true},
  prepaid: {key: [account], limits: {requests: {credits: 0}}},
  keyed: {key: [tenant], limits: [{rate: 100/s}]}}}`
)

func testGuide(n *namespace) {
	guide := func(text string) string { return block(n.T, chartGuide, text) }
	write(n.T, n.dir+"/limits.yaml", paidPolicies)
	n.measure("the installation", guide("token new shop"))
	n.want(strings.TrimSpace(guide("port-forward"))+` >/dev/null 2>&1 &
		trap "kill $!" EXIT
		curl -fsSL --retry 30 --retry-delay 1 --retry-connrefused http://127.0.0.1:7080/ui`, "<html")

	n.Log("billing, through scaling and a rollout")
	n.sh(upgrade + "--set replicas=4")
	n.awaitReady(4)
	n.followLogs()
	n.sh(`for i in 0 1 2 3; do kubectl exec drossel-$i -- /drossel check api ann --cost 10; done`)
	n.sh(upgrade + "--set replicas=3; kubectl wait --for=delete pod/drossel-3 --timeout=3m")
	n.sh("kubectl rollout restart statefulset/drossel")
	n.awaitReady(3)
	n.followLogs()
	n.wantNoWarnings()
	n.sh(guide("maintenance={3}"))
	n.want(guide("meter verify"), " 40 ")

	n.Log("backup and restore")
	n.sh(inPod + "credit add prepaid acme 500 --id pay_1;" + inPod + "check prepaid acme --cost 60")
	n.sh(inPod + "api-key new --tenant acme > api.key")
	n.sh(guide("state backup"))
	n.sh(inPod + "check api bob --cost 7") // its event is not written yet
	n.want(guide("last-usage.jsonl")+"cat last-usage.jsonl", `"value":"7"`)
	n.sh("kubectl delete secret drossel-keys")
	n.measure("the restore", guide("state import"))
	n.awaitReady(3)
	n.want(inPod+"usage prepaid acme", "440")
	n.want(inPod+"check api ann", "59 of 100")
	n.want(`curl -sS "$(kubectl get service drossel -o jsonpath={.spec.clusterIP}):7080/v1/check" \
		-H "Authorization: Bearer $(cat shop.token)" --json '{"policy": "keyed", "attributes": {"api_key": "'$(cat api.key)'"}}' | tr -d ' '`,
		`"allowed":true`)
}

// serviceMonitors stands in for the definition that the Prometheus operator installs.
const serviceMonitors = `---
{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: servicemonitors.monitoring.coreos.com},
 spec: {group: monitoring.coreos.com, scope: Namespaced, names: {plural: servicemonitors, kind: ServiceMonitor},
  versions: [{name: v1, served: true, storage: true,
   schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`

func testOwnSecrets(n *namespace) {
	write(n.T, n.dir+"/limits.yaml", paidPolicies)
	write(n.T, n.dir+"/definition.yaml", serviceMonitors)
	n.sh("kubectl create -f definition.yaml")
	n.sh("kubectl create secret generic own --from-literal=secret=$(openssl rand -hex 32) " +
		"--from-literal=admin-token=$(drossel token generate)")
	n.sh(install + "--wait --set-file policies=limits.yaml --set clusterSecret.existingSecret=own,adminToken.existingSecret=own")
	n.sh(block(n.T, chartGuide, "limits-scrape"))
	n.want(`token=$(kubectl get secret limits-scrape -o jsonpath={.data.token} | base64 -d)
		curl -fsS -H "Authorization: Bearer $token" "$(kubectl get service drossel -o jsonpath={.spec.clusterIP}):7080/metrics"`,
		"drossel_detached 0")
}

// testCorrections breaks an installation and then two upgrades, and corrects each with one command.
func testCorrections(n *namespace, kind string) {
	workload := strings.ToLower(kind) + "/drossel"
	rolledOut := "; kubectl rollout status " + workload
	n.sh(install + "--set image.tag=typo,kind=" + kind + quota("quota", 10))
	n.awaitStatus("ImagePull")
	n.measure("a wrong image is corrected", upgrade+"--set image.tag=1.2.3"+rolledOut)
	check := "kubectl exec service/drossel -- /drossel check api ann"
	n.want(check, "9 of 10")

	n.sh(upgrade + "--set 'extraArgs={--typo}'")
	n.awaitStatus("CrashLoop|Error")
	n.measure("a crash loop is corrected", upgrade+"--set-json 'extraArgs=[]'"+rolledOut)
	n.sh(upgrade + "--set resources.requests.cpu=1000")
	n.awaitStatus("Pending")
	n.measure("an unschedulable pod is corrected", upgrade+"--set resources.requests.cpu=10m"+rolledOut)
	n.want(check, "8 of 10")
	if out := n.sh("kubectl logs -l app.kubernetes.io/name=drossel --tail -1 || true"); strings.Contains(out, "roll call is off") {
		n.Error(out)
	}
}

func testOneReplica(n *namespace) {
	n.sh(install + "--set replicas=1" + quota("quota", 10))
	n.awaitReady(1)
	n.killAll()
	n.awaitReady(1)
	n.wantAdmitted("ann", 10)
}

func testPreviousChart(n *namespace) {
	n.sh(`mkdir old; git -C "$ROOT" archive ` + release.Last + ` cmd/release/chart node/metrics | tar -xC old`)
	n.sh("helm install drossel old/cmd/release/chart" + small + quota("quota", 10))
	n.awaitReady(3)
	n.wantAdmitted("ann", 10)
	n.sh(upgrade)
	n.sh("helm upgrade drossel cmd/release/chart" + small + quota("quota", 10))
	n.awaitReady(3)
	n.wantAdmitted("ann", 0)
	n.sh("helm rollback drossel 1")
	n.awaitReady(3)
	n.wantAdmitted("ann", 0)
}

func testOtherForms(n *namespace) {
	for _, verb := range []string{"install", "upgrade"} {
		n.sh("helm " + verb + " daemons cmd/release/chart --wait --set kind=DaemonSet" + small)
		n.sh("helm " + verb + " every cmd/release/chart --values cmd/release/chart/testdata/every.yaml " + // no pod runs
			"--set metrics.serviceMonitor.enabled=false,service.spec=null")
	}
}

func testUpgrades(n *namespace) {
	n.sh(install + quota("quota", 10))
	n.awaitReady(3)
	n.wantAdmitted("ann", 10)

	n.Log("a typo fails the upgrade, and changes nothing")
	if out, err := n.try(upgrade + quota("qouta", 20)); err == nil || !strings.Contains(out, "drossel-validate") {
		n.Fatalf("%v: %s", err, out)
	}
	n.want("kubectl get configmap drossel-policies -o yaml", "quota")

	n.Log("a good rollout keeps the counts")
	n.sh(upgrade + "--set zone=a" + quota("quota", 15))
	n.awaitReady(3)
	n.wantAdmitted("ann", 5)

	n.Log("a rollout with another secret stops at its first pod")
	const others = "kubectl get pods drossel-0 drossel-1 -o jsonpath={.items[*].metadata.uid}"
	before := n.sh(others)
	n.sh("kubectl create secret generic other --from-literal=secret='sixteen bytes or more'")
	n.sh(upgrade + "--set clusterSecret.existingSecret=other")
	n.sh("until kubectl logs drossel-2 | grep -E 'secret differs|with another secret'; do sleep 2; done")
	if _, err := n.try("kubectl wait --for=condition=Ready pod/drossel-2 --timeout=55s"); err == nil || n.sh(others) != before {
		n.Fatal("the rollout continues")
	}
	n.wantAdmitted("bob", 15)
	n.sh("helm rollback drossel")
	n.awaitReady(3)

	n.Log("the whole cluster restarts with a typo that was not validated")
	n.sh(upgrade + "--set validatePolicies=false" + quota("qouta", 20))
	n.sh(`kubectl annotate pods --all refresh=now # has the kubelet update the volumes
		for i in 0 1 2; do until kubectl logs drossel-$i | grep qouta; do sleep 2; done; done`)
	n.killAll()
	n.awaitReady(3)
	n.wantAdmitted("ann", 0)
	n.wantAdmitted("eve", 15)

	n.Log("autoscaling keeps the replicas, with either way of applying")
	for _, serverSide := range []string{"--server-side=true", "--server-side=false"} {
		n.sh(upgrade + serverSide + " --set replicas=5,autoscaling.enabled=false")
		for range 2 {
			n.sh(upgrade + serverSide + " --set replicas=3,autoscaling.enabled=true")
			n.awaitReady(5)
		}
	}
}

// quota returns a flag for Helm with one policy. field is "quota", or a typo.
func quota(field string, count int) string {
	return fmt.Sprintf(" --set-literal 'policies={version: 1, policies: {api: {key: [user], limits: [{%s: %d/year}]}}}'", field, count)
}

// awaitReady waits until the rollout is complete, and its pods form one cluster.
func (n *namespace) awaitReady(replicas int) {
	n.Helper()
	n.want("kubectl get statefulset drossel -o jsonpath={.spec.replicas}", fmt.Sprint(replicas))
	n.sh("until kubectl rollout status statefulset/drossel && " + inPod + "members; do sleep 2; done")
}

// runningContainers is a script that sets $containers.
const runningContainers = `containers=$(kubectl get pods --field-selector status.phase=Running \
	-o jsonpath={.items[*].status.containerStatuses[0].containerID} | sed 's#containerd://##g')
`

// killAll kills the containers of all pods, and waits until the kubelet has restarted them.
func (n *namespace) killAll() {
	n.Helper()
	n.sh(runningContainers + `for id in $containers; do "$KUBE" ctr tasks kill --signal KILL $id & done; wait
		for id in $containers; do
			while kubectl get pods -o jsonpath={.items[*].status.containerStatuses[0].containerID} | grep $id; do sleep 1; done
		done`)
}

// wantAdmitted sends 30 checks of a key to the Service.
func (n *namespace) wantAdmitted(key string, want int) {
	n.Helper()
	out := n.sh(`export DROSSEL_ADDR=$(kubectl get service drossel -o jsonpath={.spec.clusterIP}):7080
		export DROSSEL_TOKEN=$(kubectl get secret drossel-keys -o jsonpath={.data.admin-token} | base64 -d)
		until curl -fs $DROSSEL_ADDR/readyz; do sleep 1; done
		for i in $(seq 30); do drossel check api ` + key + ` || [ $? = 1 ]; done`)
	if admitted := strings.Count(out, "allowed"); admitted != want {
		n.Errorf("%d checks of %s were admitted, want %d:\n%s", admitted, key, want, out)
	}
}
