package kubernetes

// idle starts no pod.
const idle = "--set replicas=0 "

func (n *namespace) key(name string) string {
	n.Helper()
	return n.sh("kubectl get secret drossel-keys -o jsonpath={.data." + name + "} | base64 -d")
}

// wantKeysKept sets both keys to a value, and runs a script that must not change them.
func (n *namespace) wantKeysKept(value, script string) {
	n.Helper()
	n.sh(`kubectl patch secret drossel-keys -p '{"stringData": {"admin-token": "` + value + `", "secret": "` + value + `"}}'`)
	n.sh(script)
	for _, name := range []string{"admin-token", "secret"} {
		if got := n.key(name); got != value {
			n.Errorf("%s is %q, want %q after:\n%s", name, got, value, script)
		}
	}
}

// testRollbacks: no rollback changes the keys that the user has created, with or without hooks.
func testRollbacks(n *namespace) {
	n.sh("kubectl create secret generic drossel-keys; kubectl create secret generic other --from-literal=admin-token=moved")
	for _, flags := range []string{"", " --no-hooks --server-side=false"} {
		move := upgrade + "--set adminToken.existingSecret=other" + flags
		rollback := "helm rollback drossel 1" + flags
		n.wantKeysKept("first", install+idle+flags+";"+upgrade+"--set zone=a"+flags)
		n.wantKeysKept("edited", rollback)
		n.want("! "+move+" 2>&1", "put the new token into both")
		n.wantKeysKept("moved", move+";"+rollback+"; helm uninstall drossel")
	}
}

// testGeneratedKeys: as in 0.5, generated keys need no hook. The guide's commands take them out of all revisions.
func testGeneratedKeys(n *namespace) {
	n.want(install+"--no-hooks --wait --set replicas=1"+quota("quota", 10), "a rollback to it restores them")
	n.wantAdmitted("ann", 10)
	n.sh(block(n.T, chartGuide, "owner=helm"))
	n.wantAdmitted("ann", 0)
	n.sh("helm upgrade drossel cmd/release/chart" + small + idle + quota("quota", 10))
	n.wantKeysKept("edited", "helm rollback drossel 2")
	n.want("! helm get manifest drossel --revision 1 2>&1", "not found")
	n.wantKeysKept("first", "helm uninstall drossel;"+install+idle+";"+upgrade)
	n.wantKeysKept("edited", "helm rollback drossel 1")
}

// testOneOwnKey: the guide's commands do not change which keys the pods read.
func testOneOwnKey(n *namespace) {
	const volumes = "kubectl get statefulset drossel -o jsonpath={.spec.template.spec.volumes}"
	n.sh("kubectl create secret generic own --from-literal=admin-token=own --from-literal=secret=own")
	for _, value := range []string{"adminToken", "clusterSecret"} {
		n.sh(install + idle + "--set " + value + ".existingSecret=own")
		before := n.sh(volumes)
		n.sh(block(n.T, chartGuide, "owner=helm"))
		n.want(volumes, before)
		n.wantKeysKept("edited", "helm rollback drossel 2; helm uninstall drossel")
		n.sh("kubectl delete secret drossel-keys")
	}
}

// testNarrowRole: as with 0.5, a deployer needs rights only for the kinds of objects that it deploys.
func testNarrowRole(n *namespace) {
	grant := func(role, resources string) {
		n.sh("kubectl create role " + role + " --verb '*' --resource " + resources)
		n.sh("kubectl create rolebinding " + role + " --user deployer --role " + role)
	}
	const flags = idle + "--kube-as-user deployer "
	grant("objects", "configmaps,services,serviceaccounts,statefulsets,networkpolicies,poddisruptionbudgets")
	n.sh("export HELM_DRIVER=configmap;" + install + flags + "--set clusterSecret.existingSecret=a,adminToken.existingSecret=a;" +
		upgrade + flags + "; helm uninstall drossel")
	grant("secrets", "secrets")
	n.want(install+flags+";"+upgrade+flags, "REVISION: 2")
}
